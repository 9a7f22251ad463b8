// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// On a localnet network, no row says where a guest is while its memory is copied, so the switchover changes no row. The
// ports of the source and the target both have the guest's port security, and unknownAddress in place of its addresses.
// OVN then gives a frame for the guest to those of the two that are on the same node, and to the localnet port. The
// physical network carries it to the node that has last sent from the MAC address. OVN answers no ARP for such ports.
//
// The target's port is on standby. It only mirrors the source's, so it counts as disabled wherever ports compete for an
// address.
//
// If the guest comes from another plugin's network, or goes to one, only one of the two ports is ours. That port has
// unknownAddress in the same way, with its own port security.

const (
	// unlistedKey is the key of external_ids that holds the port's own element of the column addresses during a migration.
	unlistedKey = "ovn-dhcp-ipam/unlisted-addresses"
	// standbyKey is the key of external_ids that marks a port on standby.
	standbyKey = "ovn-dhcp-ipam/standby"
)

// IsOnStandby reports whether a port is enabled for a guest that has yet to migrate to it.
func IsOnStandby(p nbdb.Port) bool { return p.ExternalIDs[standbyKey] != "" }

// AddressesOf returns a port's column addresses, or its own element if that is unlisted during a migration.
func AddressesOf(p nbdb.Port) []string {
	if own := p.ExternalIDs[unlistedKey]; own != "" {
		return []string{own}
	}
	return p.Addresses
}

// mayStandBy reports whether the port of a migration's target may be enabled before the guest arrives.
//
// On a layer2 network it may not. No switch learns the guest's location there, so OVN would copy all its traffic to each
// node that takes part in any migration.
//
// OVN's activation-strategy is no alternative, because it works only within one zone. It also sends the port's traffic
// through tunnels, which nodes may lack, and which have a smaller MTU.
func (mig *migrations) mayStandBy(e annotationEntry) bool {
	return e.standby && mig.networks.layoutOfPort(e.key).learnsLocations()
}

// hasStandbyTarget reports whether a port in any zone is on standby for the guest of a port.
func (mig *migrations) hasStandbyTarget(port admittedPort) bool {
	return port.layout.learnsLocations() && mig.networks.anyOtherPodOfNIC(port.pod, port.entry, func(other *pod, theirs annotationEntry) bool {
		return other.namespace == port.pod.namespace && other.launcher.Awaited() && mig.mayStandBy(theirs)
	})
}

// hasTargetWithoutNIC reports whether the guest of a port is to migrate to a pod that has no port for the same NIC, or none
// yet. Another plugin may serve the NIC there, and then nothing announces the guest's departure in time.
func (mig *migrations) hasTargetWithoutNIC(port admittedPort) bool {
	if !port.layout.learnsLocations() || port.pod.launcher.Awaited() {
		return false
	}
	return slices.ContainsFunc(mig.objects.podsOfGuest(port.pod), func(name string) bool {
		other := mig.objects.pods.Get(name)
		if !other.active || !other.launcher.Awaited() || other.namespace != port.pod.namespace {
			return false
		}
		_, hasNIC := mig.networks.sameNICIn(port.entry, other)
		return !hasNIC && !slices.ContainsFunc(other.entries, other.isOVNKubeTarget) // its MAC address may yet be replaced
	})
}

// isUnannounced reports whether a guest has arrived at a port that was on standby, and its node daemon has not noticed. That
// daemon may be down, and port security drops QEMU's RARP. So OVN has to announce the guest, if its address is certain.
func (mig *migrations) isUnannounced(port admittedPort) bool {
	e := port.entry
	return port.pod.launcher.Arrived && mig.mayStandBy(e) && !e.heard && len(port.addrs) > 0 && !e.hasUnconfirmedGuestAddress()
}

// prepareSwitchover changes the outcome of a port if it is the source or the target of a migration whose switchover needs
// no controller.
func (pp *podPorts) prepareSwitchover(out *Outcome, port admittedPort, migration migrationState) {
	if migration.newToNetwork {
		// OVN answers DHCP only for a listed address, which OVN 23.03 would announce from the guest's MAC address.
		out.Rows.Ports[0].DHCPv4Options = ""
		pp.unlistAddresses(&out.Rows, port)
		return
	}
	if !migration.disabled && pp.migrations.isUnannounced(port) {
		out.Rows.Ports[0].Options[optionNoAnnouncement] = "false"
	}
	if !migration.disabled && (pp.migrations.hasStandbyTarget(port) || pp.migrations.hasTargetWithoutNIC(port)) {
		pp.unlistAddresses(&out.Rows, port)
		return
	}
	// A target in another namespace must not use the source's grants and its place in address sets under other policies.
	source, ok := pp.networks.migrationSource(port.pod, port.entry)
	if ok && source.key.Namespace() == port.key.Namespace() && pp.migrations.mayStandBy(port.entry) {
		pp.putOnStandby(out, port, source)
	}
}

// putOnStandby enables the disabled port of a target, for all that the source's port allows. It doesn't use the target's own
// entry, which has no addresses yet when its ADD waits for the port.
func (pp *podPorts) putOnStandby(out *Outcome, target admittedPort, source annotationEntry) {
	mirror := pp.mirrorOf(target, source)
	row, mirrored := &out.Rows.Ports[0], mirror.Rows.Ports[0]
	row.Enabled = nil
	row.Addresses = mirrored.Addresses
	row.PortSecurity = mirrored.PortSecurity
	row.ExternalIDs = mirrored.ExternalIDs
	row.ExternalIDs[standbyKey] = "true"
	out.Rows.ACLs = mirror.Rows.ACLs
	out.addrs = mirror.addrs
	pp.unlistAddresses(&out.Rows, target)
}

// mirrorOf returns the outcome that a port would have with the pod and the entry of its migration's source.
func (pp *podPorts) mirrorOf(port admittedPort, source annotationEntry) Outcome {
	port.pod = pp.objects.pods.Get(source.key.PodName())
	port.entry = source
	allowed := pp.arbiter.allowedOnPort(port.pod, source, pp.networks.networkOfPort(source.key)).OfMAC(source.mac)
	port.addrs = allowed.Own().Addrs()
	port.virtual = allowed.Where(portaddr.Address.IsShared).Addrs()
	out := Outcome{Rows: pp.portRows(port.key, port.pod, source, port.addrs, port.virtual, port.network)}
	out.addrs = pp.addExtensions(&out, port)
	return out
}

// unlistAddresses makes OVN treat the MAC addresses of an enabled port like those of hosts on the physical network.
//
// ovn-northd recomputes all flows for this change, at the start and at the end of a migration.
func (pp *podPorts) unlistAddresses(rows *nbdb.Rows, port admittedPort) {
	row := &rows.Ports[0]
	own := ownElements(*row, row.Addresses)[0]
	row.ExternalIDs[unlistedKey] = own
	row.Addresses = []string{unknownAddress}
	if row.DHCPv4Options != "" {
		// OVN answers DHCP only for a listed address. Where it doesn't know the option, it sends this zone's frames to the
		// source until the arrival is recorded.
		row.Addresses = []string{own, unknownAddress}
		row.Options[optionNoUnicastLookup] = "true"
	}
	rows.ACLs = append(rows.ACLs, pp.networks.policyNetwork(port.network).OtherHostsGuard(row.Switch, row.Name, securedMACs(*row)))
}

// securedMACs returns the MAC addresses that have an element in a port's port_security.
func securedMACs(p nbdb.Port) (macs []net.HardwareAddr) {
	for _, element := range p.PortSecurity {
		first, _, _ := strings.Cut(element, " ")
		if mac, err := net.ParseMAC(first); err == nil { // the word can also be vrrpElement
			macs = append(macs, mac)
		}
	}
	return macs
}

// standbySummary holds the fields of a rowSummary that a port on standby only mirrors.
type standbySummary struct {
	isSet           bool
	addrs, stations string
}

// onStandby returns the summary of a port that has no claim to the addresses in h.
func (h rowSummary) onStandby() rowSummary {
	h.standby = standbySummary{isSet: true, addrs: h.addrs, stations: h.stations}
	h.disabled = true
	h.addrs, h.virtual, h.stations = "", "", ""
	return h
}

// asForwarded returns the summary for the guards against spoofing, to which a port on standby is enabled.
func (h rowSummary) asForwarded() rowSummary {
	if h.standby.isSet {
		h.disabled = false
		h.addrs, h.stations = h.standby.addrs, h.standby.stations
	}
	return h
}
