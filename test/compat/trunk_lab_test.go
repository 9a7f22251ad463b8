// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const trunkVLAN = 20

// taggedVLAN is what the kernel and the guest knew of a trunk's VLAN at the time of the recording, except for the tc filters.
type taggedVLAN struct {
	// PodEnd and HostEnd are the VLAN's veth pair, and Macvlan is the device on top of PodEnd.
	PodEnd, HostEnd, Macvlan link
	Leased                   netip.Prefix
}

// link is an interface, as "ip -json link" prints it.
type link struct {
	Index int    `json:"ifindex"`
	Name  string `json:"ifname"`
	MAC   string `json:"address"`
	// The peer or lower device has a name if it is in the same network namespace, and otherwise an index.
	LinkName  string `json:"link,omitempty"`
	LinkIndex int    `json:"link_index,omitempty"`
}

// addSiteVLAN adds trunkVLAN to the site, with leases of 12 hours, and returns the network namespace of its gateway.
func (s testSite) addSiteVLAN() string {
	gateway, _, err := s.Lab.AddSiteVLAN(s.t.Context(), trunkVLAN, "--dhcp-host=*:*:*:*:*:*,12h")
	must(s.t, err)
	// Leases name the server's MAC address, so it is the same in each run.
	s.inPod(gateway, "ip", "link", "set", fmt.Sprint("eth0.", trunkVLAN), "address", "02:00:00:00:00:02")
	return gateway
}

// bootTrunkVM starts a VM, and waits until its guest has leases on the NIC's own network and on trunkVLAN.
func (s testSite) bootTrunkVM() (sandbox, taggedVLAN) {
	gateway := s.addSiteVLAN()
	network := s.network("dmz")
	network.Config["vlanID"] = trunkVLAN
	must(s.t, s.PutNetwork(network))
	vm := kubevirt.New("default", trunkVM, "default/lan")
	vm.Annotations = map[string]string{"ovn-dhcp-ipam/trunks": `{"nic1": ["dmz"]}`}
	box, guest := s.bootVM(vm, trunkVM)
	leased, err := guest.LeaseOnVLAN(s.t.Context(), trunkVLAN)
	must(s.t, err)
	poll.Eventually(s.t, poll.True("a bound lease on the VLAN", func() bool {
		return slices.Contains(s.annotationFacts([]sandbox{box}), "annotation of "+trunkVM+" .default/dmz.dhcp.state: bound")
	}))
	poll.Eventually(s.t, func() error { return s.ping(gateway, leased.Addr().String()) })
	poll.Eventually(s.t, func() error { return s.call("CHECK", box) })

	vlan := taggedVLAN{Leased: leased}
	inPod := s.inPod(box.Call.ContainerID, "ip", "-json", "link", "show", "type", "macvlan")
	vlan.Macvlan = s.findLink(inPod, func(l link) bool { return l.LinkName != "" })
	vlan.PodEnd = s.findLink(s.inPod(box.Call.ContainerID, "ip", "-json", "link"), func(l link) bool { return l.Name == vlan.Macvlan.LinkName })
	vlan.HostEnd = s.findLink(s.onNode("ip", "-json", "link"), func(l link) bool { return l.Index == vlan.PodEnd.LinkIndex })
	return box, vlan
}

func (s testSite) findLink(listing []byte, matches func(link) bool) link {
	s.t.Helper()
	links := decodeAll[[]link](s.t, listing)[0]
	i := slices.IndexFunc(links, matches)
	if i < 0 {
		s.t.Fatalf("no interface matches in %s", listing)
	}
	return links[i]
}

// restoreVLAN creates a recorded VLAN's devices at the site, in the pod and in the guest. It returns the network namespace of the
// VLAN's gateway. The node daemon has to add the tc filters.
func (s testSite) restoreVLAN(vlan taggedVLAN, box sandbox, guest *lab.Guest) string {
	pair := sandbox{Node: box.Node, Call: box.Call, HostIfName: vlan.HostEnd.Name, HostMAC: vlan.HostEnd.MAC, MAC: vlan.PodEnd.MAC}
	pair.Call.IfName = vlan.PodEnd.Name
	s.inPod(box.Call.ContainerID, "sysctl", "-qw", "net.ipv6.conf.default.disable_ipv6=1")
	s.addVeth(pair)
	s.configureInterface(pair.Call, podInterface{})
	s.inPod(box.Call.ContainerID, "ip", "link", "add", "name", vlan.Macvlan.Name, "link", vlan.PodEnd.Name, "up", "type", "macvlan", "mode", "passthru")
	device, err := s.Lab.AddVLAN(s.t.Context(), guest.Netns, "eth0", trunkVLAN)
	must(s.t, err)
	s.inPod(guest.Netns, "ip", "addr", "add", vlan.Leased.String(), "dev", device)
	return s.addSiteVLAN()
}
