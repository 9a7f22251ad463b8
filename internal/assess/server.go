// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// lookAtServers looks at which DHCP servers answer on the network, no matter who asks.
func lookAtServers(a *attachment) Result {
	if a.isStatic() {
		return ok("none is asked")
	}
	if a.isIPv6Only() {
		return ok("the network has no IPv4, so no DHCPv4 server is asked")
	}
	if a.isStaticOnly() {
		return ok("the network has none: ipam.ipv4 is static")
	}
	if a.isAdopted() {
		return ok(adoptedNeedsNone)
	}
	return a.unlessGuestIsStatic(a.afterLoss(a.servers()))
}

// afterLoss adds to a failure at the DHCP server that the lease is lost, if it is.
func (a *attachment) afterLoss(f Result) Result {
	if f.Verdict == Failed && a.entry.DHCP.State == podnet.StateLost && !a.awaitsFirstLease() {
		f.Observations[0].Text = "the lease is lost: " + f.Observations[0].Text
	}
	return f
}

func (a *attachment) servers() Result {
	if a.Node == nil {
		return unknown(notAsked)
	}
	if a.conf == nil || a.Node.MappingError != "" || a.Node.VSwitchError != "" {
		return pending("the network can't be reached")
	}
	servers := a.Node.Servers
	if servers.Error != "" {
		return unknown("can't look for DHCP servers: %s", servers.Error)
	}
	where := segment(a.conf.PhysicalNetworkName, a.conf.VLANID)
	var offering, others []string
	subnets := map[netip.Prefix]bool{}
	for _, s := range servers.Servers {
		if !s.Offer.IsValid() {
			others = append(others, s.Address.String())
			continue
		}
		offering = append(offering, fmt.Sprintf("%s offers an address in %s", s.Address, s.Offer.Masked()))
		subnets[s.Offer.Masked()] = true
	}
	all := strings.Join(offering, "; ")
	isCutOff := a.measured().Reason == podevent.SiteUnreachable
	switch {
	case len(subnets) > 1:
		return failed("find the server that doesn't belong there by its address, and take it off the network",
			"%d DHCP servers with different subnets answer on %s: %s", len(offering), where, all)
	case len(offering) > 1:
		return warning("check that their address ranges don't overlap, or that they share their leases; otherwise two clients can get the same address", "%d DHCP servers answer on %s: %s", len(offering), where, all)
	case len(offering) == 1:
		return ok("%s", all)
	case a.hasAddress() && len(others) > 0:
		return ok("%s answers, but offers no address to unknown clients", strings.Join(others, ", "))
	case a.hasAddress() && isCutOff:
		return unknown("not checked: the node doesn't reach the site")
	case a.hasAddress():
		return warning("nothing if it ignores unknown clients; otherwise check that the DHCP server is running; "+a.outcomeOfExpiry(), "no DHCP server answers on %s now", where)
	case len(others) > 0:
		return failed("enlarge its address range, or shorten its leases; if it serves only known clients, add "+a.macText()+" to them",
			"DHCP server %s answers on %s, but offers no address: its pool is full, or it serves only known clients", strings.Join(others, ", "), where)
	case isCutOff:
		return failedBy(a.measured())
	case len(a.Node.Elsewhere) > 0 && a.Node.LeaseHolder == nil && !a.siteAnswers():
		var found []string
		for _, vlan := range slices.Sorted(maps.Keys(a.Node.Elsewhere)) {
			for _, s := range a.Node.Elsewhere[vlan].Servers {
				found = append(found, fmt.Sprintf("%s on %s", s.Address, segment(a.conf.PhysicalNetworkName, vlan)))
			}
		}
		remedy := "add the VLAN to the node's switch port, or " + a.changeNetwork("vlanID")
		if trunk.IsVLAN(a.Interface) {
			remedy = "check the VLAN's DHCP server, or set ipam.ipv4 to static if it has none; otherwise " + remedy
		}
		return failed(remedy, "wrong VLAN? No DHCP server answers on %s, but one does elsewhere: %s", where, strings.Join(found, "; "))
	}
	return a.silentServer(where)
}

// outcomeOfExpiry says what happens to the address if no server renews its lease.
func (a *attachment) outcomeOfExpiry() string {
	switch d := a.entry.DHCP; {
	case d.Answer != nil:
		return "the guest keeps its address while no server answers"
	case d.Renewal.Identity != "":
		return "a guest that uses its address keeps it while no server answers, but its own DHCP client may remove it when the lease ends"
	}
	return "the pod loses its address when its lease ends"
}

// siteAnswers reports whether the node has just had a reply from a host on the attachment's VLAN.
func (a *attachment) siteAnswers() bool {
	return a.measured().Verdict == sitereport.Reachable || a.measured().Reason == podevent.LargePacketsLost
}

// silentServer narrows down why no DHCP server answers a new client, by what other workloads on the node can do.
func (a *attachment) silentServer(where string) Result {
	j := SiteJudgement{Evidence: "no DHCP server answers on " + where}
	unknownClient := UnknownClient
	unknownClient.Remedy = "register " + a.macText() + " with the server"
	switch holder := a.Node.LeaseHolder; {
	case holder != nil && len(holder.From) > 0:
		j.Evidence = fmt.Sprintf("DHCP server %s answers another pod on the node, but ignores %s", holder.From[0], a.macText())
		j.Causes = []Cause{unknownClient, MACFilter}
	case a.siteAnswers():
		j.Evidence += " to a new client, although the site answers other workloads on the node"
		j.Causes = []Cause{unknownClient, ServerDown, MACFilter}
	default:
		server := ServerDown
		server.Text += ", or serves only known MAC addresses"
		server.Remedy += ", or " + unknownClient.Remedy
		j.Causes = []Cause{server, SwitchPort, MACFilter}
	}
	return failed("", "%s", j.Evidence).causedBy(j.Causes...)
}

// macText names the attachment's MAC address, which a failed ADD has taken out of the annotation again.
func (a *attachment) macText() string {
	mac := a.entry.MAC.String()
	if mac == "" && a.add != nil {
		mac = a.add.MAC
	}
	return strings.TrimSpace("the pod's MAC address " + mac)
}
