// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Leases returns, by MAC address, the states of the stations whose leases the node may renew. The caller may apply
// guestlease.Planned to them, and then has to report with FinishRenewal.
func (n *NIC) Leases() map[string]*watcher.State {
	leases := map[string]*watcher.State{}
	for _, s := range n.stations {
		if s.Admitted && !s.conflicts {
			leases[s.MAC] = &s.Port
		} else {
			s.Port, _ = guestlease.Next(time.Time{}, s.Port, guestlease.Planned{HasCheck: false})
		}
	}
	return leases
}

// FinishRenewal applies the result of the node's attempt to keep a station's lease. Unlike a frame, that is no sign of life.
func (n *NIC) FinishRenewal(now time.Time, mac string, result watcher.Sighting) {
	s := n.find(mac)
	if s == nil {
		return
	}
	ended, ok := result.(watcher.RenewalEnded)
	if ended.Why == watcher.EndedByGuest && s.Port.Renewal.Released && s.hasLease() {
		n.retire(s, "it has released its lease, and has stopped using the address")
		return
	}
	addr := s.Port.Lease.Addr
	before := s.Port.Renewal.Why
	n.apply(now, s, result)
	if !ok || ended.Why == before || !addr.IsValid() {
		return
	}
	n.changed = true // Otherwise a restart would forget the cause, and report it again.
	message := fmt.Sprintf("nested DHCP client %s: the node keeps no lease of %s, because %s", mac, addr.Addr(), ended.Cause)
	if ended.Why == watcher.EndedByGuest {
		n.events = append(n.events, Event{watcher.Event{Reason: podevent.DHCPLeaseGivenUp, Message: message}, mac})
		return
	}
	n.warn(now, mac, watcher.Event{Warning: true, Reason: podevent.DHCPRenewalEnded, Message: message})
}
