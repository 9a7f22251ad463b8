// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// HiddenLeaseAdvice names the server setting with which an ADD finds the lease of any guest.
const HiddenLeaseAdvice = `ISC dhcpd finds a guest's earlier lease by MAC address only if "ignore-client-uids true;" was set when the guest last got or renewed it`

var dhcpFilter = finding.Candidate{Name: "dhcp-filter", Text: "DHCP is dropped between this node and the server",
	Remedy: "check DHCP snooping, the filters and the relay of the node's switch; " +
		"if the server runs on this node, move it off the interface of OVN-Kubernetes' gateway bridge"}

var lostOffer = finding.Candidate{Name: dhcpFilter.Name, Text: "the server's offers are dropped on their way to the pod",
	Remedy: "if the server's log has offers for the pod, find out where they end with kubectl ovn-dhcp capture"}

// deleteFormerLease is for a reservation that was moved to a new MAC address. dnsmasq offers nothing while the old one has its lease.
const deleteFormerLease = "delete a former client's lease of the reserved address"

func (f serverFacts) serverDown() finding.Candidate {
	cause := finding.ServerDown
	if f.hasSurveyed && f.leaseNode == "" && !f.hasLeases && !f.client.wasServed {
		cause.Remedy += "; if the VLAN is meant to have no server, set ipam.ipv4 to static"
	}
	return cause
}

// noAddress is one cause, since a client can't tell a full pool from a server that doesn't know it.
func (f serverFacts) noAddress() finding.Candidate {
	cause := finding.NoAddress
	searchLog := "look for " + f.client.macText + " in the server's log, which says why; then "
	if !f.client.wasServed {
		cause.Remedy = searchLog + "register the MAC address, enlarge the pool, or " + deleteFormerLease
		cause.Text += f.classClause()
		return cause
	}
	cause.Text = "the DHCP server's pool is full, or this workload's reservation is gone or still leased to another client"
	cause.Remedy = searchLog + "enlarge the pool, restore the reservation, or " + deleteFormerLease
	if f.client.isVM {
		cause.Remedy += "; " + HiddenLeaseAdvice
	}
	return cause
}

// classClause continues a cause for a VM's first start, at which the node doesn't know the guest's classes yet.
func (f serverFacts) classClause() string {
	if !f.client.isVM || !f.client.isStarting || f.client.wasServed || f.conf.ProvidesOptions {
		return ""
	}
	return ", or it needs the guest's vendor or user class, which ipam.provide can send"
}

func (f serverFacts) switchPort() finding.Candidate { return missingVLAN(f.conf.VLANID) }

// missingVLAN is the cause for a node that gets no reply on a VLAN, although others do.
func missingVLAN(vlan int) finding.Candidate {
	cause := finding.SwitchPort
	cause.Remedy = fmt.Sprintf("add VLAN %d to the node's switch port, and check that the bridge has the right uplink", vlan)
	if vlan == 0 {
		cause.Remedy = "check the native VLAN of the node's switch port, and that the bridge has the right uplink"
	}
	return cause
}

func (f serverFacts) wrongVLAN() finding.Candidate {
	return finding.Candidate{Name: "wrong-vlan", Text: "vlanID doesn't match the node's switch port, which lacks that VLAN or tags it differently",
		Remedy: "add the VLAN to the node's switch port, or " + ChangeNetwork(*f.network, "vlanID")}
}

// withVLANPatch adds the remedy that moves the network to a VLAN on which a server answers. Only a person knows whether the
// workloads belong there. Running workloads would follow the edit, so there must be none.
func (f serverFacts) withVLANPatch(r Result, vlan int) Result {
	var value any = vlan
	text := fmt.Sprintf("set vlanID to %d, if the workloads belong there", vlan)
	if vlan == 0 {
		value = nil
		text = fmt.Sprintf("remove vlanID, but only if %d is the switch ports' native VLAN", f.conf.VLANID)
	}
	patches := propose.NetworkPatches(*f.network, map[string]any{"vlanID": value})
	if len(patches) == 0 || f.client.isOnTrunk || !f.isUnused {
		return r
	}
	if f.network.NADResource != "" { // The patch alone would leave new workloads with a request that no node can meet.
		text += "; also change the VLAN in the annotation " + noderesource.NADAnnotation + ", and in the workloads that request this resource"
		patches = nil
	}
	remedy := propose.ChangeVLAN.With(text, patches...)
	remedy.Cause = f.wrongVLAN().Name
	return r.withRemedies(remedy)
}

// causesWithoutHistory are for a VLAN on which nothing is known to have answered this node. If that holds for all nodes, a
// mistyped vlanID is likelier than a server that has just failed.
func (f serverFacts) causesWithoutHistory() []finding.Candidate {
	switch {
	case f.workingNode != "":
		return []finding.Candidate{f.serverDown(), f.switchPort(), f.noAddress()}
	case f.client.wasServed, f.conf.VLANID == 0:
		return []finding.Candidate{f.serverDown(), noVLAN, f.noAddress()}
	}
	return []finding.Candidate{noVLAN, f.serverDown(), f.noAddress()}
}

var (
	noVLAN = finding.Candidate{Name: "wrong-vlan", Text: "vlanID is wrong, or the node's switch port lacks that VLAN or filters MAC addresses",
		Remedy: "check vlanID, that the node's switch port has the VLAN, and that there is no " + finding.MACFilter.Text}
	wayToRelayedServer = finding.Candidate{Name: finding.Tunnel.Name, Text: "the tunnel to the active gateway node is broken, or that node doesn't reach the physical network",
		Remedy: finding.Tunnel.Remedy + "; then " + finding.GatewayUplink.Remedy}
)

func (f serverFacts) checkScope() string {
	router, _ := f.relay()
	return fmt.Sprintf("check that it has a scope for %s with free addresses, and with %s as server identifier", router.Subnet(), router.Server)
}

func checkRelayedServer(r topology.Router) string {
	return fmt.Sprintf("look for requests from relay %s in the server's log. If there are none, check that it is running, its address (ipam.relay.server), and the way to UDP port 67. "+
		"If there are, check its scope for %s, its route there through %s, and that it replies from %s, with that server identifier",
		r.Gateway.Addr(), r.Subnet(), r.Uplink.Addr(), r.Server)
}
