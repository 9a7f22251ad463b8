// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// After the ADD, KubeVirt's bindings bridge and managedTap rename the pod's interface, and give its name and MAC
// address to a dummy. So in a virtual machine's pod neither identifies the interface.

const bridgedSuffix = "-nic"

// PodEndNames returns the names that an attachment's interface gets in its pod, the later one first.
func PodEndNames(a state.Attachment) []string {
	bridged := strings.TrimPrefix(a.IfName, "pod") + bridgedSuffix
	if !a.IsVM() || len(bridged) >= unix.IFNAMSIZ {
		return []string{a.IfName}
	}
	return []string{bridged, a.IfName}
}

// PodEnd returns an attachment's interface in the pod, whatever its name is by now.
func (p *Netns) PodEnd(a state.Attachment) (netlink.Link, error) {
	if a.HasVF() {
		link, err := findDeviceLink(a.Device, p.links, PodEndNames(a)...)
		if err == nil && link == nil {
			err = fmt.Errorf("device %s has no interface in the pod", a.Device.PCI)
		}
		return link, err
	}
	host, err := netlink.LinkByName(a.HostIfName)
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", a.HostIfName, err)
	}
	link, err := p.LinkByIndex(host.Attrs().ParentIndex)
	if err != nil {
		return nil, fmt.Errorf("find the other end of interface %s: %w", a.HostIfName, err)
	}
	return link, nil
}

func findPodEnd(a state.Attachment) (netlink.Link, error) { return findLink(a, (*Netns).PodEnd) }

func findLink(a state.Attachment, find func(*Netns, state.Attachment) (netlink.Link, error)) (netlink.Link, error) {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return nil, err
	}
	defer netns.Close()
	return find(netns, a)
}

// OpenPodEnd opens the pod's end of an attachment's veth pair, to send frames on behalf of the guest.
func OpenPodEnd(a state.Attachment) (*dhcp.Link, error) {
	link, err := findPodEnd(a)
	if err != nil {
		return nil, err
	}
	return dhcp.OpenLink(a.Netns, link.Attrs().Name)
}

// OpenPodEndWith is like OpenPodEnd with options, and also returns the interface's MTU.
func OpenPodEndWith(a state.Attachment, opts rawlink.Options) (link *rawlink.Link, mtu int, err error) {
	device, err := findPodEnd(a)
	if err != nil {
		return nil, 0, err
	}
	link, err = rawlink.Open(a.Netns, device.Attrs().Name, opts)
	return link, device.Attrs().MTU, err
}

// WasBridged reports whether a KubeVirt network binding has put the pod's interface on a bridge. The interface of an
// unplugged NIC has left the bridge, but keeps its new name.
func WasBridged(a state.Attachment) (bool, error) {
	link, err := findPodEnd(a)
	if err != nil {
		return false, err
	}
	return link.Attrs().MasterIndex != 0 || link.Attrs().Name != a.IfName, nil
}

// ErrNoGuest reports that no guest runs in a pod.
var ErrNoGuest = errors.New("no guest is attached to the pod's bridge")

// ErrUnplugged is an ErrNoGuest for an interface whose bridge KubeVirt has removed. Some versions send no DEL afterwards.
var ErrUnplugged = fmt.Errorf("the NIC has been unplugged from the guest, so %w", ErrNoGuest)

// CheckGuestAttached returns ErrNoGuest if the pod's interface is on a bridge that has no other port with a carrier. The guest's
// tap device has one only while QEMU runs.
func CheckGuestAttached(a state.Attachment) error {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer netns.Close()
	_, err = netns.GuestEnd(a)
	return err
}

// GuestEnd returns the port of the pod's bridge that leads to the guest, or nil if the pod's interface has never been on a bridge.
func (p *Netns) GuestEnd(a state.Attachment) (netlink.Link, error) {
	own, err := p.nicEnd(a)
	if err != nil {
		return nil, err
	}
	if nic := own.Attrs(); nic.MasterIndex == 0 {
		if strings.HasSuffix(nic.Name, bridgedSuffix) && nic.Name != a.IfName {
			return nil, ErrUnplugged
		}
		return nil, nil
	}
	links, err := p.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the pod's interfaces: %w", err)
	}
	for _, link := range links {
		port := link.Attrs()
		if port.MasterIndex == own.Attrs().MasterIndex && port.Index != own.Attrs().Index && port.RawFlags&unix.IFF_LOWER_UP != 0 {
			return link, nil
		}
	}
	return nil, ErrNoGuest
}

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
