// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames that port security drops for their tag, MAC address or protocol.

// FirstOVNWithVirtualARP is the first version of OVN whose port security lets ARP from a port's own MAC address name its
// virtual one. Versions begin with two digits for the year.
const FirstOVNWithVirtualARP = "26.03"

// auditMode returns the last resort, if the port can have it. condition begins its text.
func (c dropCase) auditMode(condition string) []finding.Remedy {
	text := condition + "grant portSecurity: Audit, with which the workload can pose as any host on the network (docs/guides/audit-mode.md)"
	labels := c.lastingLabels()
	switch {
	case c.HasVF:
		return nil
	case c.IsAudited:
		return []finding.Remedy{manualStep(condition + "keep the workload in audit mode")}
	case len(labels) == 0: // A grant would be for the whole namespace.
		return []finding.Remedy{manualStep(text)}
	}
	return []finding.Remedy{c.grant(grantAuditMode, text+"; that holds for all pods with these labels", granttext.Proposal{AuditedLabels: labels})}
}

// neighborProtocol names the protocol that resolves the sample's addresses.
func (c dropCase) neighborProtocol() string {
	if c.addr.Is6() {
		return "neighbor discovery"
	}
	return "ARP"
}

func explainVLANTag(c dropCase) dropExplanation {
	tag := c.sample.VLAN
	step := "send untagged frames"
	switch {
	case c.GuestTag != 0:
		step = fmt.Sprintf("don't put a second tag inside that of VLAN %d", c.GuestTag)
	case tag == 0 || tag == c.VLAN:
	case c.IsVM && !c.HasVF && !c.IsRouted:
		step = fmt.Sprintf(`name a localnet network with "vlanID": %d for this NIC in the VM's annotation %s, and restart the VM (docs/guides/trunks.md)`, tag, trunk.Annotation)
	default:
		step += fmt.Sprintf(`, through a further interface on a localnet network with "vlanID": %d`, tag)
	}
	return explainedBy(fmt.Sprintf("OVN drops the frames with the tag of VLAN %d", tag), step)
}

// furtherStation returns the grant of one more station, if the port can have it.
func (c dropCase) furtherStation() []finding.Remedy {
	if !c.IsWatched || c.HasVF || c.IsRouted || !c.HasDHCP || c.Granted.Stations >= podnet.MaxStations {
		return nil
	}
	const text = "only for a nested VM or container that uses DHCP, grant a further station"
	return []finding.Remedy{c.grantPrivileges(grantStations, text, podnet.Privileges{Stations: c.Granted.Stations + 1})}
}

func explainForeignMAC(c dropCase) dropExplanation {
	cause := fmt.Sprintf("port security drops the frames from %s, which is not the interface's MAC address", c.sample.SourceMAC)
	return explainedBy(cause, "send from "+c.MAC, append(c.furtherStation(), c.auditMode("")...)...)
}

func explainUnknownStation(c dropCase) dropExplanation {
	const askForLease = "let the station ask for a lease by DHCP, with a MAC address that no other host has"
	cause := fmt.Sprintf("port security drops the guest's frames from %s, which is not one of its stations", c.sample.SourceMAC)
	if len(c.Stations) < c.Granted.Stations {
		return explainedBy(cause, askForLease, c.auditMode("")...)
	}
	return explainedBy(cause, "stop another station; then "+askForLease, append(c.furtherStation(), c.auditMode("")...)...)
}

// virtualMAC returns the virtual MAC address that the sample is from, or that it names.
func (c dropCase) virtualMAC() string {
	if slices.Contains(slices.Concat([]string{c.MAC}, c.Granted.VirtualMACs, c.Stations), c.sample.SourceMAC) {
		return c.sample.ARPSenderMAC
	}
	return c.sample.SourceMAC
}

func explainVirtualMAC(c dropCase) dropExplanation {
	return explainedBy(fmt.Sprintf("port security drops the frames from %s, a virtual MAC address of VRRP", c.virtualMAC()),
		"remove use_vmac, use_vmac_addr and vmac_xmit_base from keepalived.conf", c.remedyForVirtualMAC())
}

func (c dropCase) remedyForVirtualMAC() finding.Remedy {
	mac := c.virtualMAC()
	gatewayMAC, wasAsked := c.owners.holders[c.Gateway]
	switch {
	case gatewayMAC == mac && !slices.Contains(c.VirtualIPs, c.Gateway):
		return manualStep("choose another virtual router ID, because the gateway has this MAC address")
	case len(c.VirtualIPs) == 0:
		return manualStep("give the workload a virtual IP, and grant it virtualMACs (docs/guides/virtual-ips.md)")
	case c.isRefused():
		return manualStep(refusedGrant(*c.review.Refusal))
	case c.Gateway.IsValid() && !wasAsked:
		return manualStep(uncheckedOnSegment)
	case c.review.Refusal == nil:
		return manualStep(uncheckedWithController)
	}
	const text = "if no other group on the network has this virtual router ID, grant the MAC address"
	return c.grantPrivileges(grantVirtualMAC, text, podnet.Privileges{VirtualMACs: []string{mac}})
}

// isMulticastCluster reports whether the workload maps an address to a multicast MAC address.
func (c dropCase) isMulticastCluster() bool {
	mac, err := net.ParseMAC(c.sample.ARPSenderMAC)
	return c.reason == DropForeignMACInARP && err == nil && mac[0]&1 == 1 && !c.addr.IsLinkLocalUnicast()
}

func explainForeignMACInARP(c dropCase) dropExplanation {
	protocol := c.neighborProtocol()
	cause := fmt.Sprintf("port security drops %s that maps %s to %s, but is sent from %s", protocol, c.addr, c.sample.ARPSenderMAC, c.sample.SourceMAC)
	if !c.isMulticastCluster() {
		return explainedBy(cause, "name the sending interface's own MAC address in "+protocol, c.auditMode("")...)
	}
	step := fmt.Sprintf("no privilege allows a multicast MAC address in %[1]s, as Windows NLB uses it: give the routers and the clients on the network a static %[1]s entry", protocol)
	if slices.Contains(c.Addrs, c.addr) {
		return explainedBy(cause, step, c.auditMode("")...)
	}
	return c.withGrants(dropExplanation{cause: cause}, func(free []netip.Addr) []finding.Remedy {
		return append([]finding.Remedy{c.grantVirtualIPs(step+", grant a virtual IP", c.VirtualIPs, free)}, c.auditMode("")...)
	})
}

func explainVirtualMACInARP(c dropCase) dropExplanation {
	return explainedBy(
		fmt.Sprintf("OVN before %s drops %s that names the virtual MAC address %s, but is sent from %s", FirstOVNWithVirtualARP, c.neighborProtocol(), c.sample.ARPSenderMAC, c.sample.SourceMAC),
		fmt.Sprintf("upgrade OVN, or send %s from the virtual MAC address", c.neighborProtocol()),
	)
}

func explainOtherProtocol(c dropCase) dropExplanation {
	return explainedBy("port security drops the frames that are neither IP nor ARP", "carry them in an IP tunnel", c.auditMode("")...)
}
