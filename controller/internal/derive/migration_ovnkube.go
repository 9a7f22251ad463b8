// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ovnkube-node treats a migration's target like the pod of a VM that starts (cmdAdd in OVN-Kubernetes' pkg/cni). So the
// controller does three things that are otherwise our node daemon's job:
//
//   - The ADD fails unless a DHCP exchange through the target's port succeeds. That must not reach the physical network,
//     whose switches would learn the guest's MAC address on the wrong node. So the port is isolated and not yet
//     disabled, and OVN answers with the guest's address.
//   - The target gets a random MAC address unless the VM's spec has one. The controller replaces it after the ADD.
//   - The port is enabled when KubeVirt reports the guest's arrival, which is after QEMU has announced the guest. So OVN
//     announces it again.

// isolatedKey is the key of external_ids that marks a port that is enabled only for OVN's DHCP answers. In all other
// respects, such a port counts as disabled.
const isolatedKey = "ovn-dhcp-ipam/isolated"

// targetLeaseTime is the lease time of OVN's answer to a target, in seconds. OVN requires one; ovnkube-node ignores it.
const targetLeaseTime = 60

// mayBeFromOVNKubeNode reports whether a VM's entry lacks all that our node daemon writes about a NIC and its DHCP
// server.
func (e annotationEntry) mayBeFromOVNKubeNode() bool {
	return e.err == nil && e.vm == nil && !e.Server.IsValid() && e.static == nil && e.Answer == nil && e.leasesIPv4()
}

// isOVNKubeTarget reports whether ovnkube-node has attached a pod that is, or was, the target of a migration.
func (p *pod) isOVNKubeTarget(e annotationEntry) bool {
	return p.launcher.Target && e.State == "" && e.mayBeFromOVNKubeNode()
}

// stateOfOVNKubeTarget returns the state of the port of a target that ovnkube-node attaches, and that awaits the guest
// of the pod source. ok is false for all other ports, and for a NIC that is new to its link.
func (mig *migrations) stateOfOVNKubeTarget(p *pod, e annotationEntry, source *pod) (out migrationState, ok bool) {
	if !p.launcher.Awaited() || !p.isOVNKubeTarget(e) {
		return migrationState{}, false
	}
	inherited := mig.inheritedMAC(p, e, source)
	if inherited != nil {
		e.mac = inherited.String()
	}
	theirs, ok := mig.networks.sameNICIn(e, source)
	if !ok || !theirs.mayBeFromOVNKubeNode() || !theirs.ipv4Prefix().IsValid() {
		return migrationState{}, false
	}
	out.disabled = true
	if len(e.addrs) == 0 {
		out.answerWith = &theirs
	} else if inherited != nil {
		out.edit = replaceMACEdit(inherited)
	}
	return out, true
}

// inheritedMAC returns the MAC address with which the guest will arrive, if ovnkube-node has given the target's NIC a
// random one. Otherwise it returns nil. A virtual function keeps the random address, because the guest gets it as a new
// device.
func (mig *migrations) inheritedMAC(p *pod, e annotationEntry, source *pod) net.HardwareAddr {
	n := mig.objects.nads.Get(e.key.NAD())
	if n == nil || n.hasDevices || p.nics == nil || source.nics == nil {
		return nil
	}
	selections := p.nics.Selections()
	i := slices.IndexFunc(selections, func(s podnet.Selection) bool { return s.NADKey == e.key.NADKey() })
	if i < 0 || selections[i].MAC != "" || selections[i].Interface == "" {
		return nil
	}
	nic, ok := p.nics.Counterpart(*source.nics, selections[i].Interface, podnet.Request{NADKey: e.key.NADKey()})
	if !ok || p.nics.UsesMAC(nic.Entry.MAC, "") {
		return nil
	}
	return nic.Entry.MAC
}

// replaceMACEdit returns the edit that sets an entry's MAC address. It leaves an entry without an IP address alone,
// because ovnkube-node cancels an ADD whose MAC address changes.
func replaceMACEdit(mac net.HardwareAddr) EntryEdit {
	return func(e *podnet.Entry) {
		if len(e.Addrs) > 0 {
			e.MAC = mac
		}
	}
}

// adaptToOVNKubeTarget changes the rows of a port for which isOVNKubeTarget is true.
func (pp *podPorts) adaptToOVNKubeTarget(rows *nbdb.Rows, port admittedPort, migration migrationState) {
	row := &rows.Ports[0]
	switch {
	case migration.answerWith != nil:
		rows.ACLs = append(rows.ACLs, pp.networks.policyNetwork(port.network).IsolatedPort(row.Switch, row.Name)...)
		answerTarget(rows, port, *migration.answerWith)
	case !migration.disabled && len(port.addrs) > 0:
		// OVN then sends gratuitous ARP. RARP would claim no IP address, but port security drops it.
		row.Options[optionNoAnnouncement] = "false"
	}
}

// answerTarget has OVN answer the DHCP requests of a port with the IPv4 address and gateway of the entry source.
func answerTarget(rows *nbdb.Rows, port admittedPort, source annotationEntry) {
	row := &rows.Ports[0]
	source.Answer = &podnet.Answer{LeaseTime: targetLeaseTime}
	options := source.dhcpOptions(port.network)
	// The row is the port's own, so one transaction creates both. ovnkube-node repeats a request only after 10 seconds.
	id := nbdb.HashedName(port.key.String())
	options.ExternalIDs[nbdb.OwnIDKey] = id
	rows.DHCPOptions = []nbdb.DHCPOptions{options}
	row.DHCPv4Options = nbdb.DHCPOptionsUUID(id)

	// OVN answers only an enabled port that has the address. With unknownAddress, it answers no ARP for the port. With
	// optionNoUnicastLookup, it still sends the frames of this zone's pods to the running guest.
	address := port.entry.mac + " " + source.ipv4Prefix().Addr().String()
	row.Enabled = nil
	row.Addresses = []string{address, unknownAddress}
	row.PortSecurity = []string{address}
	row.Options[optionNoUnicastLookup] = "true"
	row.ExternalIDs[ownMACKey] = port.entry.mac
	row.ExternalIDs[isolatedKey] = "true"
}
