// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestStoredLeaseMustHaveRequiredAddress(t *testing.T) {
	a := &state.Add{RequiredPrefix: netip.MustParsePrefix("192.0.2.9/24")}
	a.RequiredAddr = a.RequiredPrefix.Addr()
	for _, stored := range []string{"192.0.2.8/24", "192.0.2.9/25"} {
		err := new(Manager).checkStoredLease(t.Context(), a, dhcp.Lease{Addr: netip.MustParsePrefix(stored)}, time.Minute, &dhcp.SilenceError{})
		if err == nil || !strings.Contains(err.Error(), "ips") {
			t.Errorf("checkStoredLease(%s) = %v, want an error about ips", stored, err)
		}
	}
}
