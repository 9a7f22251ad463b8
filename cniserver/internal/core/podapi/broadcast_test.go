// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFirstEntrySaysBroadcast checks the field without which the controller would open the port in each ADD.
func TestFirstEntrySaysBroadcast(t *testing.T) {
	for phase, want := range map[string]bool{"": true, podnet.StateOpen: false, podnet.StateBound: false} {
		if got := EntryWithoutLease(state.Attachment{}, phase).DHCP.Broadcast; got != want {
			t.Errorf("state %q: Broadcast = %v, want %v", phase, got, want)
		}
	}
}
