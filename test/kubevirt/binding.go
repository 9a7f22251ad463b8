// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubevirt

import (
	"errors"
	"fmt"
	"strings"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Links are the names of a NIC's links in a pod, with the bindings bridge and managedTap (network/link/names.go).
type Links struct {
	Bridge string
	// Port is the new name of the pod's interface.
	Port string
	Tap  string
	// Dummy is the former name of the pod's interface.
	Dummy string
}

// LinksOf returns the names of the links for a pod's interface.
func LinksOf(ifname string) Links {
	hash := strings.TrimPrefix(ifname, "pod")
	return Links{Bridge: "k6t-" + hash, Port: hash + "-nic", Tap: "tap" + ifname[3:], Dummy: ifname}
}

// Bridge does to an interface in the network namespace at a path what the bindings bridge and managedTap do after
// the ADD (network/setup/netpod/netpod.go). The caller adds the tap, whose kind depends on the guest. As with
// KubeVirt, IPv6 stays on, so the bridge and the tap get link-local addresses.
func Bridge(netns, ifname string) error {
	err := ns.WithNetNSPath(netns, func(ns.NetNS) error { return bridge(LinksOf(ifname)) })
	if err != nil {
		return fmt.Errorf("bridge %s in %s: %w", ifname, netns, err)
	}
	return nil
}

func bridge(names Links) error {
	port, err := netlink.LinkByName(names.Dummy)
	if err != nil {
		return err
	}
	addrs, err := netlink.AddrList(port, netlink.FAMILY_V4)
	if err != nil {
		return err
	}
	if len(addrs) > 0 {
		return fmt.Errorf("it has address %s, so KubeVirt's own DHCP server would answer the guest", addrs[0].IPNet)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = names.Bridge
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
		return err
	}
	master, err := netlink.LinkByName(names.Bridge)
	if err != nil {
		return err
	}
	former := *port.Attrs()
	return errors.Join(
		netlink.LinkSetUp(master),
		netlink.LinkSetDown(port),
		netlink.LinkSetName(port, names.Port),
		netlink.LinkSetHardwareAddr(port, master.Attrs().HardwareAddr),
		netlink.LinkSetMaster(port, master),
		netlink.LinkSetLearning(port, false),
		netlink.LinkSetUp(port),
		addDummy(former),
	)
}

// addDummy adds a link that stays down, with the name, MAC address and MTU that the pod's interface had.
func addDummy(former netlink.LinkAttrs) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = former.Name
	attrs.HardwareAddr = former.HardwareAddr
	attrs.MTU = former.MTU
	err := netlink.LinkAdd(&netlink.Dummy{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) { // no CONFIG_DUMMY; a bridge without ports leads nowhere either
		return netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs})
	}
	return err
}

// Unbridge deletes tap, bridge and dummy of a NIC with state: absent. The pod's interface keeps its new name.
func Unbridge(netns, ifname string) error {
	names := LinksOf(ifname)
	return ns.WithNetNSPath(netns, func(ns.NetNS) error {
		for _, name := range []string{names.Tap, names.Bridge, names.Dummy} {
			link, err := netlink.LinkByName(name)
			if err == nil {
				err = netlink.LinkDel(link)
			}
			if err != nil {
				return fmt.Errorf("delete %s in %s: %w", name, netns, err)
			}
		}
		return nil
	})
}
