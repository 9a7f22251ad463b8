// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// ForgetLearnedMACs removes MAC addresses from the table of the bridge between a guest and its pod's interface. KubeVirt turns
// learning off on that interface, so the bridge doesn't notice when an address moves away. It would drop the guest's frames
// to the address for five minutes.
func ForgetLearnedMACs(a state.Attachment, macs []string) error {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer netns.Close()
	entries, err := netns.NeighList(0, unix.AF_BRIDGE)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		isLearned := entry.State&(netlink.NUD_PERMANENT|netlink.NUD_NOARP) == 0
		if isLearned && slices.Contains(macs, entry.HardwareAddr.String()) {
			entry.Flags = netlink.NTF_MASTER
			err = errors.Join(err, netns.NeighDel(&entry))
		}
	}
	return err
}

// IsMACOfBridge reports whether a bridge in an attachment's pod, such as KubeVirt's, or one of its ports has a MAC address.
func IsMACOfBridge(a state.Attachment, mac string) bool {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	links, _ := netns.LinkList() // an interrupted list has some of them
	return slices.ContainsFunc(links, func(link netlink.Link) bool {
		isBridged := link.Type() == "bridge" || link.Attrs().MasterIndex != 0
		return isBridged && link.Attrs().HardwareAddr.String() == mac
	})
}
