// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A port in audit mode has no port security, so it may send from any address. It receives for the further MAC addresses
// that its node has seen, because the column addresses lists them. With nbrows.UnknownAddress it would need no such list,
// but OVN would copy to it all that the node's pods send to the physical network.
//
// A port needs nbrows.UnknownAddress all the same while one of its MAC addresses has several ports, as in a bond or during a
// migration. Port security then lists its MAC addresses, without IP addresses. Otherwise OVN would learn them in its table
// FDB, and would keep sending to this port after an address has moved to another zone or to an outside host.

// applyAuditMode changes the outcome of a port that is in audit mode, or is entering or leaving it.
func (pp *Ports) applyAuditMode(out *derived.Outcome, port admittedPort) {
	grant := pp.auditGrantOf(port)
	if !grant.Equal(port.entry.Audit.Grant) {
		out.Audit = &derived.AuditEdit{Grant: grant}
	}
	row := &out.Rows.Ports[0]
	isDisabled := row.Enabled != nil && !*row.Enabled
	if grant == nil || !port.entry.Audit.IsActive() || isDisabled {
		return
	}

	granted := podnet.Texts(securedMACs(*row))
	further := slices.DeleteFunc(slices.Clone(port.entry.Audit.MACs()), func(mac string) bool {
		return slices.Contains(granted, mac) || !pp.mayReceiveFor(port, mac)
	})
	nbrows.SuspendPortSecurity(row)
	row.ExternalIDs[nbrows.OwnMACKey] = port.entry.MAC
	row.Options[nbrows.OptionNoARPResponder] = "true" // The workload may have its address on another MAC address.
	pp.adaptACLs(&out.Rows, port)

	isShared := func(mac string) bool { return pp.hasOtherPort(port, mac) }
	// The DHCP relay of a layer2 network serves only the first element of the column addresses.
	needsUnknown := func(mac string) bool { return isShared(mac) || !port.layout.LearnsLocations() }
	switch {
	case slices.ContainsFunc(granted, isShared):
		row.PortSecurity = macOnlySecurity(port.entry.MAC, slices.Concat(granted, further))
		pp.unlistAddresses(&out.Rows, port)
	case slices.Contains(row.Addresses, nbrows.UnknownAddress) || slices.ContainsFunc(further, needsUnknown):
		row.PortSecurity = macOnlySecurity(port.entry.MAC, slices.Concat(granted, further))
		pp.addUnknownAddress(&out.Rows, port)
	default:
		row.Addresses = slices.Sorted(slices.Values(slices.Concat(row.Addresses, further)))
	}
}

// adaptACLs changes the ACLs of a port that assume port security.
func (pp *Ports) adaptACLs(rows *nbdb.Rows, port admittedPort) {
	if port.entry.Answer != nil {
		putACL(rows, pp.furtherClientsACL(port))
	}
	// A port on standby has the ACLs of its source, which lacks a NIC that the migration adds.
	own := pp.arbiter.AllowedOnPort(port.pod, port.entry, port.network)
	ofSiblings := pp.addressesOfSiblings(port)
	ipv4 := ofSiblings.SharedWith(own).IPv4().Addrs()
	if len(ipv4) == 0 {
		return
	}
	guards := pp.networks.PolicyNetwork(port.network)
	putACL(rows, guards.SiblingARPGuard(rows.Ports[0].Switch, port.key.PortName(), ipv4))
	putACL(rows, guards.BondARP(rows.Ports[0].Switch, port.key.PortName(), macsOf(ofSiblings)))
}

// macsOf returns the distinct MAC addresses that own some addresses.
func macsOf(list portaddr.List) (macs []string) {
	for _, a := range list {
		macs = append(macs, a.MAC)
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

// auditGrantOf returns the grant that a port's entry should have, or nil if port security is enforced.
func (pp *Ports) auditGrantOf(port admittedPort) *audit.Grant {
	present := port.entry.Audit.Grant
	source, isTarget := pp.networks.MigrationSource(port.pod, port.entry)
	if !pp.ranges.Audits(port.network, port.pod, present != nil || source.Audit.Grant != nil) {
		return nil
	}
	grant := *cmp.Or(present, &audit.Grant{})
	if isTarget && source.Audit.IsActive() {
		grant.Source = *source.Audit.Report
	}
	awaitsGuest := func(other *input.Pod, _ input.Entry) bool { return other.Launcher.Awaited() }
	grant.Departing = !isTarget && pp.networks.AnyOtherPodOfNIC(port.pod, port.entry, awaitsGuest)
	hasSiblings := len(port.pod.SiblingsOf(port.key)) > 0
	grant.Untracked = hasSiblings && port.entry.Audit.IsActive() && !pp.policies.Isolates(port.network, port.pod)
	return &grant
}

// mayReceiveFor reports whether a port gets the frames for a further MAC address that it has sent from. It gets those for
// another port only if that is in audit mode too and in the same namespace, like the other NIC of a bond.
func (pp *Ports) mayReceiveFor(port admittedPort, mac string) bool {
	if port.layout.CheckMAC(mac) != nil {
		return false
	}
	for _, owner := range pp.otherPortsWith(port, mac, pp.ports.ByMAC, pp.ports.ByVirtualMAC) {
		_, e, _ := pp.objects.EntryOf(owner)
		if !e.Audit.IsActive() || owner.Namespace() != port.key.Namespace() {
			return false
		}
	}
	return true
}

// hasOtherPort reports whether another port also gets the frames for one of a port's MAC addresses.
func (pp *Ports) hasOtherPort(port admittedPort, mac string) bool {
	others := pp.otherPortsWith(port, mac, pp.ports.ByMAC, pp.ports.ByVirtualMAC, pp.ports.ByAuditedMAC)
	if mac != port.entry.MAC {
		return len(others) > 0
	}
	return slices.ContainsFunc(others, func(k rowgroup.Key) bool { return k.Namespace() == port.key.Namespace() })
}

// otherPortsWith returns the other ports on a port's segment that some indexes list for a MAC address. It leaves out those of
// the same guest in other pods, which the rules for migrations cover.
func (pp *Ports) otherPortsWith(port admittedPort, mac string, indexes ...derivation.Index[rowgroup.Key]) (others []rowgroup.Key) {
	for _, index := range indexes {
		for k := range index.Get(mac) {
			if k == port.key || !pp.networks.IsOnSegmentOf(k, port.network) {
				continue
			}
			if k.PodName() == port.key.PodName() || !slices.Contains(pp.objects.PodsOfGuest(port.pod), k.PodName()) {
				others = append(others, k)
			}
		}
	}
	return others
}

// macOnlySecurity returns the column port_security that allows all IP addresses and protocols from some MAC addresses, which
// include the port's own.
func macOnlySecurity(own string, macs []string) []string {
	security := slices.Sorted(slices.Values(macs))
	virtual := slices.DeleteFunc(slices.Clone(security), func(text string) bool {
		mac, _ := net.ParseMAC(text) // input.ParsePod has checked it
		return text == own || !podnet.IsVirtualMAC(mac)
	})
	if len(virtual) > 0 {
		security = append(security, strings.Join(append([]string{vrrpElement, own}, virtual...), " "))
		slices.Sort(security)
	}
	return security
}
