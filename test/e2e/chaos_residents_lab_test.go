//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// residents are attachments of the kinds that need a network of their own. They live through all faults of a run, and no
// operation concerns them. Only their pings, and what status and trace report about them, are checked.
type residents struct {
	attachments []pingSource
	// facts has the names of the facts that belong to the residents and their networks.
	facts []string
}

// startResidents starts the residents of the run's topology. No other pod may exist yet.
func (c *chaosRun) startResidents() {
	c.t.Helper()
	for _, start := range c.topology.residents {
		c.residents.attachments = append(c.residents.attachments, start(c)...)
	}
	if len(c.residents.attachments) == 0 {
		return
	}
	c.must(c.waitForTrueReports(c.t.Context(), chaos.NoDefect, nil))
	want, got, err := c.facts(c.t.Context())
	c.must(err)
	for name := range want {
		delete(got, name)
	}
	c.residents.facts = slices.Collect(maps.Keys(got))
}

// startAnsweredGuest starts a VM whose lease the node keeps, and whose guest gets it from OVN.
func (c *chaosRun) startAnsweredGuest() []pingSource {
	c.t.Helper()
	network := c.putAnsweredNetwork()
	const node = 0
	machine := kubevirt.New("default", "answered", "default/answered")
	v := c.prepareSandbox(machine, c.putLauncher(machine, node), node)
	v.call = c.Attach("ADD", v.pod, network, v.netns)
	result := c.callCNI(node, v.call)
	v.mac, v.addr = resultAddresses(c.t, result)
	guest := c.startGuest(v)
	c.waitForDHCPEvent(guest, v.addr, "bound", 1)
	return []pingSource{{
		pod: v.pod.Name, nadKey: "default/answered", node: node, host: result.Interfaces[0].Name,
		netns: guest.Netns, device: "eth0", target: c.Lab.Phys.Gateway,
	}}
}

// startIPv6OnlyPod starts a pod on a network without IPv4.
func (c *chaosRun) startIPv6OnlyPod() []pingSource {
	c.t.Helper()
	const node = 1
	network := c.putFurtherNAD("default", "six", map[string]any{"name": "six", "netAttachDefName": "default/six", "ipam": ipv6OnlyIPAM(podnet.IPv6DHCP)})
	pod := c.Pod("default", "six", node, "uid-six")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "six"}
	c.must(c.PutPod(pod))
	netns := c.addNetns("six")
	result := c.callCNI(node, c.Attach("ADD", pod, network, netns))
	return []pingSource{{
		pod: pod.Name, nadKey: "default/six", node: node, host: result.Interfaces[0].Name,
		netns: netns, device: "net1", target: c.topology.router6.Addr(),
	}}
}

// startTrunkGuest starts a VM that pings untagged and on a VLAN. Its NIC is on the network of startAnsweredGuest.
func (c *chaosRun) startTrunkGuest() []pingSource {
	c.t.Helper()
	const node = 1
	on := c.addSiteVLAN(10)
	own := *c.world
	own.lan = c.putAnsweredNetwork()
	v := own.startVM(own.machineWithTrunk("trunk", on.network.Name), node)
	guest := c.bootGuestOnline(v)
	c.leaseOnVLAN(guest, v, on)
	source := func(nadKey, device string, target netip.Addr) pingSource {
		host := c.vsctl(node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+podnet.PortName(nadKey, "default", v.pod.Name))
		return pingSource{pod: v.pod.Name, nadKey: nadKey, node: node, host: host, netns: guest.Netns, device: device, target: target}
	}
	untagged := source("default/answered", "eth0", c.Lab.Phys.Gateway)
	tagged := source(on.key(), on.device(), on.gateway)
	tagged.parentHost = untagged.host
	return []pingSource{untagged, tagged}
}

func (c *chaosRun) putAnsweredNetwork() site.Network {
	return c.putFurtherNAD("default", "answered", map[string]any{
		"name": "answered", "netAttachDefName": "default/answered", "ipam": map[string]any{"type": "dhcp", "answer": podnet.AnswerOVN},
	})
}
