// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leasewatch

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestIsSame checks which changes of a problem are worth a write of its entry.
func TestIsSame(t *testing.T) {
	granted := time.Unix(1e9, 0)
	recorded := entryproblem.Problem{Reason: podevent.DHCPRenewalUnanswered, DHCP: entryproblem.DHCPHistory{Granted: granted, Since: granted}}
	for name, test := range map[string]struct {
		change func(*entryproblem.Problem)
		want   bool
	}{
		"a later start":   {func(p *entryproblem.Problem) { p.DHCP.Since = granted.Add(time.Hour) }, true},
		"a rounded grant": {func(p *entryproblem.Problem) { p.DHCP.Granted = granted.Add(time.Second) }, true},
		"a new term":      {func(p *entryproblem.Problem) { p.DHCP.Granted = granted.Add(time.Minute) }, false},
		"now only a note": {func(p *entryproblem.Problem) { p.Advisory = true }, false},
	} {
		p := recorded
		test.change(&p)
		if got := isSame(recorded, p); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
