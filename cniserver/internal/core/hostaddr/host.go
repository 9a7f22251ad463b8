// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package hostaddr

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

// host holds the devices of the node that may be on the site's networks.
type host struct {
	links      map[int]netlink.Link         // by index
	addrs      map[int][]netip.Prefix       // by the device's index
	placements map[string]vswitch.Placement // by the device's name
}

// interfaces returns the node's interfaces on the site's networks, in an order that a reboot doesn't change.
func (h host) interfaces() (all []nodeaddr.Interface) {
	for _, link := range h.sortedLinks() {
		attrs := link.Attrs()
		place := h.placeOf(link)
		if place.OffSite || len(attrs.HardwareAddr) != 6 {
			continue
		}
		all = append(all, nodeaddr.Interface{
			MAC:              attrs.HardwareAddr.String(),
			IPs:              slices.SortedFunc(slices.Values(h.addrs[attrs.Index]), netip.Prefix.Compare),
			VLAN:             place.VLAN,
			PhysicalNetworks: place.PhysicalNetworks,
		})
	}
	return all
}

func (h host) sortedLinks() []netlink.Link {
	return slices.SortedFunc(maps.Values(h.links), func(a, b netlink.Link) int { return cmp.Compare(a.Attrs().Name, b.Attrs().Name) })
}

// placeOf follows a device down to Open vSwitch or to a NIC.
func (h host) placeOf(link netlink.Link) vswitch.Placement {
	attrs := link.Attrs()
	// The NIC of a node that is a container is a veth pair, too. Only the name tells it from that of a pod.
	if link.Type() == "veth" && strings.HasPrefix(attrs.Name, "veth") {
		return vswitch.Placement{OffSite: true}
	}
	if place, ok := h.placements[attrs.Name]; ok {
		return place
	}
	switch link.Type() {
	case "device", "dsa", "bond", "team", "veth":
		return vswitch.Placement{}
	case "vlan", "macvlan", "ipvlan", "macsec":
		return h.placeOfStacked(link)
	case "bridge":
		return h.placeOfBridge(link)
	}
	return vswitch.Placement{OffSite: true}
}

// placeOfStacked returns the place of a device that sends through another one. Of two tags, the outer one counts.
func (h host) placeOfStacked(link netlink.Link) (place vswitch.Placement) {
	if parent := h.links[parentOf(link)]; parent != nil {
		place = h.placeOf(parent)
	}
	if vlan, ok := link.(*netlink.Vlan); ok {
		place.VLAN = cmp.Or(place.VLAN, vlan.VlanId)
	}
	return place
}

// placeOfBridge returns the place of a Linux bridge's uplink. A bridge that has only containers and VMs has none.
func (h host) placeOfBridge(bridge netlink.Link) vswitch.Placement {
	for _, port := range h.sortedLinks() {
		if port.Attrs().MasterIndex != bridge.Attrs().Index {
			continue
		}
		if place := h.placeOf(port); !place.OffSite {
			return place
		}
	}
	return vswitch.Placement{OffSite: true}
}

// parentOf returns the index of the device through which a device sends, or 0 if this network namespace has none.
func parentOf(link netlink.Link) int {
	if link.Type() == "veth" || link.Attrs().NetNsID >= 0 {
		return 0
	}
	return link.Attrs().ParentIndex
}

// readHost reads the devices that have a global address or are on a mapped bridge, and the devices below them. It doesn't
// list all devices, because most are those of pods.
func readHost(placements map[string]vswitch.Placement) (host, error) {
	h := host{placements: placements, links: map[int]netlink.Link{}, addrs: map[int][]netip.Prefix{}}
	addrs, err := nldump.Retry(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return host{}, fmt.Errorf("list the node's addresses: %w", err)
	}
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		bits, _ := a.Mask.Size()
		h.addrs[a.LinkIndex] = append(h.addrs[a.LinkIndex], netip.PrefixFrom(ip.Unmap(), bits))
		if ip.IsGlobalUnicast() && h.links[a.LinkIndex] == nil {
			err = errors.Join(err, h.add(netlink.LinkByIndex(a.LinkIndex)))
		}
	}
	for name, place := range placements {
		if !place.OffSite && len(place.PhysicalNetworks) > 0 && len(name) < unix.IFNAMSIZ {
			err = errors.Join(err, h.add(netlink.LinkByName(name)))
		}
	}
	return h, err
}

// add stores the result of a look-up, and reads the device below it. A patch port has no device, which is no error.
func (h host) add(link netlink.Link, err error) error {
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read a device of the node: %w", err)
	}
	h.links[link.Attrs().Index] = link
	if parent := parentOf(link); parent != 0 && h.links[parent] == nil {
		return h.add(netlink.LinkByIndex(parent))
	}
	if link.Type() == "bridge" {
		return h.addBridgePorts(link)
	}
	return nil
}

// addBridgePorts reads the ports of a Linux bridge. The kernel filters the list.
func (h host) addBridgePorts(bridge netlink.Link) error {
	messages, err := nldump.Retry(func() ([][]byte, error) {
		request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
		request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
		request.AddData(nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(bridge.Attrs().Index))))
		return request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	})
	if err != nil {
		return fmt.Errorf("list the ports of bridge %s: %w", bridge.Attrs().Name, err)
	}
	for _, message := range messages {
		err = errors.Join(err, h.add(netlink.LinkDeserialize(nil, message)))
	}
	return err
}
