// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// CheckCarrier returns an error if the pod's end of a veth pair is down, whatever its name is now.
func CheckCarrier(a state.Attachment) error {
	if a.HasVF() {
		return nil
	}
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	if err != nil || link == nil || link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 {
		return err
	}
	return fmt.Errorf("the pod's end of interface %s is down", a.IfName)
}

// CheckAddressInPod is the part of CheckInPod without which no traffic passes: the interface is up, and has its MAC
// address and its IP address.
func CheckAddressInPod(a state.Attachment, lease dhcp.Lease) error {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil {
		return err
	}
	if err := cnierr.Expect("interface "+a.IfName, "up", linkState(link)); err != nil {
		return err
	}
	if err := cnierr.Expect("MAC address of interface "+a.IfName, a.MAC, link.Attrs().HardwareAddr.String()); err != nil {
		return err
	}
	if !a.HasIPv4() {
		return netns.checkIPv6(a, link)
	}
	addrs, err := Addresses(a)
	if err != nil {
		return err
	}
	return cnierr.Expect("address of interface "+a.IfName, lease.Addr.String(), podnet.Texts(addrs)...)
}
