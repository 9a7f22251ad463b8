// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

type siteInjection func(*labBed) (undo func())

var siteFaults = map[oracle.Fault]siteInjection{
	oracle.VLANRemoved:          (*labBed).removeVLAN,
	oracle.PortDeaf:             atSwitch("prerouting", ""),
	oracle.PortMute:             atSwitch("postrouting", ""),
	oracle.UnicastFiltered:      (*labBed).filterUnicast,
	oracle.SourcesFiltered:      (*labBed).filterSources,
	oracle.OneMACBlocked:        atSwitch("prerouting", "ether saddr VICTIM"),
	oracle.OneMACAllowed:        atSwitch("prerouting", "ether saddr != VICTIM"),
	oracle.BindingsLost:         atSwitch("prerouting", "meta protocol arp arp saddr ip 10.0.0.0/8"),
	oracle.LargeFromNodeDropped: atSwitch("prerouting", "meta length > 1400"),
	oracle.LargeToNodeDropped:   atSwitch("postrouting", "meta length > 1400"),
	oracle.CablePulled:          (*labBed).pullCable,
	oracle.UplinkSetDown:        onNode("ip link set phys0 down", "ip link set phys0 up"),
	oracle.UplinkShrunk:         onNode("ip link set phys0 mtu 1400", "ip link set phys0 mtu 1500"),
	oracle.UplinkRemoved:        onNode("ovs-vsctl del-port phys0", "ovs-vsctl add-port br-ex phys0"),
	oracle.UplinkTrunksOthers:   onNode("ovs-vsctl set Port phys0 trunks=7", "ovs-vsctl clear Port phys0 trunks"),
	oracle.FlowDropsArrivals:    droppingFlow("in_port=phys0"),
	oracle.FlowDropsAll:         droppingFlow("table=0"),
	oracle.FlowDropsOne:         droppingFlow("dl_src=VICTIM"),
	oracle.GatewayDown:          (*labBed).muteGateway,
	oracle.PingsIgnored:         func(b *labBed) func() { return b.ignorePings(b.site.Victim.Subnet, 0) },
	oracle.LargePingsIgnored:    func(b *labBed) func() { return b.ignorePings(b.site.Victim.Subnet, 1024) },
	oracle.ServerDown:           atSwitch("input", ""),
}

// furtherFaults come after siteFaults in the order of the seeds.
var furtherFaults = map[oracle.Fault]siteInjection{
	oracle.GatewayReturns:        (*labBed).replaceGateway,
	oracle.ControllerPaused:      func(b *labBed) func() { return b.interruptStarts(b.pauseController) },
	oracle.NorthdDies:            func(b *labBed) func() { return b.interruptStarts(b.killNorthd) },
	oracle.NorthdDead:            (*labBed).startWithoutNorthd,
	oracle.ClientIDCloned:        (*labBed).cloneClientID,
	oracle.MACCloned:             (*labBed).cloneMAC,
	oracle.ServerReplaced:        (*labBed).replaceServer,
	oracle.RouterReturns:         func(b *labBed) func() { return b.bringHomeRouterBack(oracle.HomeSubnet) },
	oracle.RouterReturnsInSubnet: func(b *labBed) func() { return b.bringHomeRouterBack(b.site.Victim.Subnet) },
}

func (b *labBed) injectFault() (undo func()) {
	if inject, ok := furtherFaults[b.site.Fault]; ok {
		return inject(b)
	}
	return siteFaults[b.site.Fault](b)
}

// withVictim replaces the word VICTIM with the victim's MAC address.
func (b *labBed) withVictim(text string) string {
	return strings.ReplaceAll(text, "VICTIM", b.site.Victim.Hosts[0].MAC.String())
}

func atSwitch(hook, match string) siteInjection {
	return func(b *labBed) func() { return b.filterAtSwitch(hook, b.withVictim(match)) }
}

func onNode(script, undo string) siteInjection {
	return func(b *labBed) func() {
		b.runOnNode(b.node, "sh", "-ec", b.withVictim(script))
		return func() { b.runOnNode(b.node, "sh", "-ec", undo) }
	}
}

func droppingFlow(match string) siteInjection {
	return onNode("ovs-ofctl add-flow br-ex cookie=7,"+match+",actions=drop", "ovs-ofctl del-flows br-ex cookie=7/-1")
}

func (b *labBed) pullCable() (undo func()) {
	b.must(b.Lab.Nodes[b.node].SetCable(b.t.Context(), "down"))
	return func() { b.must(b.Lab.Nodes[b.node].SetCable(b.t.Context(), "up")) }
}

func (b *labBed) muteGateway() (undo func()) {
	subnet := b.site.Victim.Subnet
	return b.dropAtSite(fmt.Sprintf("ether saddr { %s, %s }", subnet.Host(oracle.GatewayHost).MAC, subnet.Host(oracle.LeafHost).MAC))
}

// replaceGateway mutes the gateway. It returns as a spare router would, which announces nothing.
func (b *labBed) replaceGateway() (undo func()) {
	unmute := b.muteGateway()
	return func() {
		subnet := b.site.Victim.Subnet
		b.runScript(gatewayNetns(subnet), "ip link set eth0 address %s", subnet.Host(oracle.SpareGatewayHost).MAC)
		unmute()
	}
}
