// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestSiblingsLeaseMoves checks that the use of a sibling's lease is reported once, and only if the sibling is silent.
func TestSiblingsLeaseMoves(t *testing.T) {
	var nic state.Attachment
	nic.Namespace, nic.Pod, nic.State = "ns", "vm", state.Live
	owner := nic
	owner.NADKey, owner.IfName, owner.MAC = "ns/lan", "net1", "02:00:00:00:00:01"
	nic.NADKey, nic.IfName, nic.MAC = "ns/lan/1", "net2", "02:00:00:00:00:02"
	leases := map[string]dhcp.Lease{owner.MAC: cnitest.Lease("192.0.2.20"), nic.MAC: cnitest.Lease("192.0.2.10")}
	for ownerAnswers, want := range map[bool]int{true: 0, false: 1} {
		runPorts(t, func(p *guestPort) { p.record = nic }, func(f *followed) {
			f.keepsAddress = ownerAnswers
			f.leaseOf = func(a state.Attachment) (dhcp.Lease, bool) { return leases[a.MAC], true }
			for key, a := range map[string]state.Attachment{"vm": nic, owner.Key(): owner} {
				if err := f.attachments.Put(key, a); err != nil {
					t.Error(err)
				}
			}
			for range 20 {
				f.handleSighting(arpOf("192.0.2.20"))
				time.Sleep(time.Second)
			}
			if got := strings.Count(strings.Join(f.tasks(), " "), podevent.PortSecurityDropped); got != want {
				t.Errorf("the owner answers: %t; got %d Events, want %d", ownerAnswers, got, want)
			}
		})
	}
}
