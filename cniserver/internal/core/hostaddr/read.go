// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package hostaddr

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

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
