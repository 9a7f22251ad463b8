// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
)

// On a localnet network, no row says where a guest is while its memory is copied, so the switchover changes no row. The
// ports of the source and the target both have the guest's port security, and nbrows.UnknownAddress in place of its addresses.
// OVN then gives a frame for the guest to those of the two that are on the same node, and to the localnet port. The
// physical network carries it to the node that has last sent from the MAC address. OVN answers no ARP for such ports.
//
// The target's port is on standby. It only mirrors the source's, so it counts as disabled wherever ports compete for an
// address.
//
// If the guest comes from another plugin's network, or goes to one, only one of the two ports is ours. That port has
// nbrows.UnknownAddress in the same way, with its own port security.

// MayStandBy reports whether the port of a migration's target may be enabled before the guest arrives.
//
// On a layer2 network it may not. No switch learns the guest's location there, so OVN would copy all its traffic to each
// node that takes part in any migration.
//
// OVN's activation-strategy is no alternative, because it works only within one zone. It also sends the port's traffic
// through tunnels, which nodes may lack, and which have a smaller MTU.
func (mig *Migrations) MayStandBy(e input.Entry) bool {
	return e.Standby && mig.networks.LayoutOfPort(e.Key).LearnsLocations()
}

// HasStandbyTarget reports whether a port in any zone is on standby for the guest of a port.
func (mig *Migrations) HasStandbyTarget(p *input.Pod, e input.Entry, layout netdef.Layout) bool {
	return layout.LearnsLocations() && mig.networks.AnyOtherPodOfNIC(p, e, func(other *input.Pod, theirs input.Entry) bool {
		return other.Namespace == p.Namespace && other.Launcher.Awaited() && mig.MayStandBy(theirs)
	})
}

// HasTargetWithoutNIC reports whether the guest of a port is to migrate to a pod that has no port for the same NIC, or none
// yet. Another plugin may serve the NIC there, and then nothing announces the guest's departure in time.
func (mig *Migrations) HasTargetWithoutNIC(p *input.Pod, e input.Entry, layout netdef.Layout) bool {
	if !layout.LearnsLocations() || p.Launcher.Awaited() {
		return false
	}
	return slices.ContainsFunc(mig.objects.PodsOfGuest(p), func(name string) bool {
		other := mig.objects.Pods.Get(name)
		if !other.Active || !other.Launcher.Awaited() || other.Namespace != p.Namespace {
			return false
		}
		_, hasNIC := mig.networks.SameNICIn(e, other)
		return !hasNIC && !slices.ContainsFunc(other.Entries, other.IsOVNKubeTarget) // its MAC address may yet be replaced
	})
}

// IsUnannounced reports whether a guest has arrived at a port that was on standby, and its node daemon has not noticed. That
// daemon may be down, and port security drops QEMU's RARP. So OVN has to announce the guest, if its address is certain.
func (mig *Migrations) IsUnannounced(p *input.Pod, e input.Entry, addrs []netip.Addr) bool {
	return p.Launcher.Arrived && mig.MayStandBy(e) && !e.Heard && len(addrs) > 0 && !e.HasUnconfirmedGuestAddress()
}
