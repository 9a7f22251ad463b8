// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package hostaddr

import (
	"fmt"
	"net"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

func TestInterfaces(t *testing.T) {
	h := host{links: map[int]netlink.Link{}, placements: map[string]vswitch.Placement{
		"br-ex":       {PhysicalNetworks: []string{"lan"}},
		"storage":     {PhysicalNetworks: []string{"lan"}, VLAN: 9},
		"ovn-k8s-mp0": {OffSite: true},
	}}
	names := map[string]string{}
	add := func(name string, link netlink.Link, parent, master int) int {
		index := len(h.links) + 1
		mac := net.HardwareAddr{2, 5: byte(index)}
		*link.Attrs() = netlink.LinkAttrs{Name: name, Index: index, HardwareAddr: mac, ParentIndex: parent, MasterIndex: master, NetNsID: -1}
		h.links[index] = link
		names[mac.String()] = name
		return index
	}
	tagged := add("br-ex.7", &netlink.Vlan{VlanId: 7}, add("br-ex", &netlink.Tuntap{}, 0, 0), 0)
	add("vrrp", &netlink.Macvlan{}, tagged, 0)
	add("storage", &netlink.Tuntap{}, 0, 0)
	add("ovn-k8s-mp0", &netlink.Tuntap{}, 0, 0)
	add("kube-ipvs0", &netlink.Dummy{}, 0, 0)
	add("veth1234", &netlink.Veth{}, 0, add("docker0", &netlink.Bridge{}, 0, 0))
	add("bond0.8", &netlink.Vlan{VlanId: 8}, add("bond0", &netlink.Bond{}, 0, 0), add("br0", &netlink.Bridge{}, 0, 0))
	add("wan.sec", &netlink.GenericLink{LinkType: "macsec"}, add("wan", &netlink.GenericLink{LinkType: "dsa"}, 0, 0), 0)
	var got []string
	for _, i := range h.interfaces() {
		got = append(got, fmt.Sprintf("%s %d %v", names[i.MAC], i.VLAN, i.PhysicalNetworks))
	}
	want := []string{"bond0 0 []", "bond0.8 8 []", "br-ex 0 [lan]", "br-ex.7 7 [lan]", "br0 8 []", "storage 9 [lan]", "vrrp 7 [lan]", "wan 0 []", "wan.sec 0 []"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("interfaces (-want +got):\n%s", diff)
	}
}
