// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames that port security drops for their tag, MAC address or protocol.

// auditMode returns the last resort, if the port can have it. condition begins its text.
func (c Case) auditMode(condition string) []finding.Remedy {
	text := condition + "grant portSecurity: Audit, with which the workload can pose as any host on the network (docs/guides/audit-mode.md)"
	labels := c.LastingLabels()
	switch {
	case c.HasVF:
		return nil
	case c.IsAudited:
		return []finding.Remedy{propose.Step(condition + "keep the workload in audit mode")}
	case len(labels) == 0: // A grant would be for the whole namespace.
		return []finding.Remedy{propose.Step(text)}
	}
	return []finding.Remedy{c.Grant(propose.GrantAuditMode, text+"; that holds for all pods with these labels", granttext.Proposal{AuditedLabels: labels})}
}

// NeighborProtocol names the protocol that resolves the sample's addresses.
func (c Case) NeighborProtocol() string {
	if c.Addr.Is6() {
		return "neighbor discovery"
	}
	return "ARP"
}

func explainVLANTag(c Case) Explanation {
	tag := c.Sample.VLAN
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
	return ExplainedBy(fmt.Sprintf("OVN drops the frames with the tag of VLAN %d", tag), step)
}

// FurtherStation returns the grant of one more station, if the port can have it.
func (c Case) FurtherStation() []finding.Remedy {
	if !c.IsWatched || c.HasVF || c.IsRouted || !c.HasDHCP || c.Granted.Stations >= podnet.MaxStations {
		return nil
	}
	const text = "only for a nested VM or container that uses DHCP, allow one more DHCP client behind the VM's NIC"
	return []finding.Remedy{c.GrantPrivileges(propose.GrantStations, text, podnet.Privileges{Stations: c.Granted.Stations + 1})}
}

func explainForeignMAC(c Case) Explanation {
	cause := fmt.Sprintf("port security drops the frames from %s, which is not the interface's MAC address", c.Sample.SourceMAC)
	return ExplainedBy(cause, "send from "+c.MAC, append(c.FurtherStation(), c.auditMode("")...)...)
}

func explainUnknownStation(c Case) Explanation {
	const askForLease = "let the nested VM or container ask for a lease by DHCP, with a MAC address that no other host has"
	cause := fmt.Sprintf("port security drops the guest's frames from %s, which is not one of its nested DHCP clients", c.Sample.SourceMAC)
	if len(c.Stations) < c.Granted.Stations {
		return ExplainedBy(cause, askForLease, c.auditMode("")...)
	}
	return ExplainedBy(cause, "stop another DHCP client behind the NIC; then "+askForLease, append(c.FurtherStation(), c.auditMode("")...)...)
}

// VirtualMAC returns the virtual MAC address that the sample is from, or that it names.
func (c Case) VirtualMAC() string {
	if slices.Contains(slices.Concat([]string{c.MAC}, c.Granted.VirtualMACs, c.Stations), c.Sample.SourceMAC) {
		return c.Sample.ARPSenderMAC
	}
	return c.Sample.SourceMAC
}

func explainVirtualMAC(c Case) Explanation {
	return ExplainedBy(fmt.Sprintf("port security drops the frames from %s, a virtual MAC address of VRRP", c.VirtualMAC()),
		"remove use_vmac, use_vmac_addr and vmac_xmit_base from keepalived.conf", c.RemedyForVirtualMAC())
}

// RemedyForVirtualMAC returns what to do about frames from a virtual MAC address.
func (c Case) RemedyForVirtualMAC() finding.Remedy {
	mac := c.VirtualMAC()
	gatewayMAC, wasAsked := c.Owners.Holders[c.Gateway]
	switch {
	case gatewayMAC == mac && !slices.Contains(c.VirtualIPs, c.Gateway):
		return propose.Step("choose another virtual router ID, because the gateway has this MAC address")
	case len(c.VirtualIPs) == 0:
		return propose.Step("give the workload a virtual IP, and grant it virtualMACs (docs/guides/virtual-ips.md)")
	case c.IsRefused():
		return propose.Step(refusedGrant(*c.Review.Refusal))
	case c.Gateway.IsValid() && !wasAsked:
		return propose.Step(UncheckedOnSegment)
	case c.Review.Refusal == nil:
		return propose.Step(UncheckedWithController)
	}
	const text = "if no other group on the network has this virtual router ID, grant the MAC address"
	return c.GrantPrivileges(propose.GrantVirtualMAC, text, podnet.Privileges{VirtualMACs: []string{mac}})
}

// IsMulticastCluster reports whether the workload maps an address to a multicast MAC address.
func (c Case) IsMulticastCluster() bool {
	mac, err := net.ParseMAC(c.Sample.ARPSenderMAC)
	return c.Reason == dropreason.ForeignMACInARP && err == nil && mac[0]&1 == 1 && !c.Addr.IsLinkLocalUnicast()
}

func explainForeignMACInARP(c Case) Explanation {
	protocol := c.NeighborProtocol()
	cause := fmt.Sprintf("port security drops %s that maps %s to %s, but is sent from %s", protocol, c.Addr, c.Sample.ARPSenderMAC, c.Sample.SourceMAC)
	if !c.IsMulticastCluster() {
		return ExplainedBy(cause, "name the sending interface's own MAC address in "+protocol, c.auditMode("")...)
	}
	step := fmt.Sprintf("no privilege allows a multicast MAC address in %[1]s, as Windows NLB uses it: give the routers and the clients on the network a static %[1]s entry", protocol)
	if slices.Contains(c.Addrs, c.Addr) {
		return ExplainedBy(cause, step, c.auditMode("")...)
	}
	return c.withGrants(Explanation{Cause: cause}, func(free []netip.Addr) []finding.Remedy {
		return append([]finding.Remedy{c.virtualIPs(step+", ", free)}, c.auditMode("")...)
	})
}

func explainVirtualMACInARP(c Case) Explanation {
	return ExplainedBy(
		fmt.Sprintf("the node's version of OVN drops %s that names the virtual MAC address %s, but is sent from %s", c.NeighborProtocol(), c.Sample.ARPSenderMAC, c.Sample.SourceMAC),
		fmt.Sprintf("upgrade OVN (%s allow it), or send %s from the virtual MAC address", ovnversion.VirtualARP, c.NeighborProtocol()),
	)
}

func explainOtherProtocol(c Case) Explanation {
	return ExplainedBy("port security drops the frames that are neither IP nor ARP", "carry them in an IP tunnel", c.auditMode("")...)
}
