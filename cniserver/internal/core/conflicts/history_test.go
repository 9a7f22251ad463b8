// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestDeclinesAreLimited(t *testing.T) {
	var h History
	var a state.Attachment
	for i, step := range []struct {
		addr    string
		granted int64
		want    bool
	}{
		{"192.0.2.1/24", 1, true},
		{"192.0.2.1/24", 1, false},
		{"192.0.2.1/24", 2, true},
		{"192.0.2.1/24", 3, false},
		{"192.0.2.2/24", 4, true},
	} {
		lease := dhcp.Lease{Addr: netip.MustParsePrefix(step.addr), Acquired: time.Unix(step.granted, 0)}
		if got := h.Allows(a, lease); got != step.want {
			t.Fatalf("step %d: allowed: %v, want %v", i, got, step.want)
		}
		if step.want {
			h.Add(a, lease, &Error{})
		}
	}
}

func TestDeclineExplainsSilenceUntilNextLease(t *testing.T) {
	var h History
	own := &state.Add{}
	stranger := &state.Add{Attachment: state.Attachment{Namespace: "other"}}
	isExplained := func(a *state.Add) bool { return errors.Is(h.Explain(a, &dhcp.SilenceError{}), errNoLeaseAfterDecline) }
	h.Add(own.Attachment, dhcp.Lease{}, &Error{})
	if !isExplained(own) || isExplained(stranger) {
		t.Error("the conflict must be named to its own client, and to no other namespace")
	}
	if h.Explain(own, nil) != nil || isExplained(own) {
		t.Error("the conflict is still named after a lease")
	}
}
