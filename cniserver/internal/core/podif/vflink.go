// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"slices"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/linkchange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// NewDevice returns the record of a virtual function.
func NewDevice(vf *vfio.Device) *state.Device {
	return &state.Device{PCI: vf.Address, PF: vf.PFNetdev, Index: vf.VFIndex, Passed: vf.Driver == vfio.DriverVFIO, Netdev: vf.Netdev}
}

// recordAdminMAC records the MAC address that was set through the physical function, if that is on the node.
func recordAdminMAC(d *state.Device) error {
	if d.PF == "" {
		return nil
	}
	mac, err := vfio.Kernel{}.VFMAC(d.PF, d.Index)
	if err == nil {
		d.AdminMAC = mac.String()
	}
	return err
}

// setAdminMAC sets the device's MAC address through its physical function, if that is on the node.
// Most devices then allow no other address on the interface.
func setAdminMAC(d *state.Device, mac net.HardwareAddr) error {
	if d.PF == "" {
		return nil
	}
	return vfio.Kernel{}.SetVFMAC(d.PF, d.Index, mac)
}

// findDeviceLink returns the device's interface from a list, or nil if it isn't there. It matches the parent device
// that the kernel reports for each interface. If the kernel reports none, it tries the given names in order.
func findDeviceLink(d *state.Device, list func() ([]netlink.Link, error), names ...string) (netlink.Link, error) {
	links, err := nldump.Retry(list)
	if err != nil {
		return nil, err
	}
	parent := cmp.Or(d.Parent, d.PCI)
	if i := slices.IndexFunc(links, func(link netlink.Link) bool { return link.Attrs().ParentDev == parent }); i >= 0 && parent != "" {
		return links[i], nil
	}
	links = slices.DeleteFunc(links, func(link netlink.Link) bool { return link.Attrs().ParentDev != d.Parent })
	for _, name := range names {
		if i := slices.IndexFunc(links, func(link netlink.Link) bool { return link.Attrs().Name == name }); i >= 0 {
			return links[i], nil
		}
	}
	return nil, nil
}

// resetAdminMAC restores the previous MAC address of a device that still has the attachment's. Otherwise the address
// would be on the network twice when the guest runs elsewhere.
func resetAdminMAC(a state.Attachment) error {
	if a.Device.AdminMAC == "" || a.Device.AdminMAC == a.MAC {
		return nil
	}
	previous, err := net.ParseMAC(a.Device.AdminMAC)
	if err != nil {
		return err
	}
	now, err := vfio.Kernel{}.VFMAC(a.Device.PF, a.Device.Index)
	if err != nil || now.String() != a.MAC {
		return err
	}
	return setAdminMAC(a.Device, previous)
}

// restoreLink gives an interface of the attachment's device its previous settings, as far as the drivers allow that.
// The name comes last, and shows that all is done.
func restoreLink(a state.Attachment, link netlink.Link, log *slog.Logger) error {
	d := a.Device
	mac, err := net.ParseMAC(d.MAC)
	if err != nil {
		return err
	}
	return runInOrder(
		func() error { return netlink.LinkSetDown(link) },
		func() error {
			// Many drivers reject an all-zero address. The next user of the device sets its own.
			if err := errors.Join(resetAdminMAC(a), setMAC(link, mac)); err != nil {
				log.Warn("can't restore a device's previous MAC address", "pci", d.PCI, "mac", mac, "err", err)
			}
			return nil
		},
		func() error { return linkchange.SetMTU(&netlink.Handle{}, link, d.MTU) },
		func() error { return netlink.LinkSetName(link, d.Netdev) },
	)
}

// moveIntoPod moves an interface into the pod, with the attachment's name, MAC address and MTU. The MTU changes only
// in the pod: the SR-IOV Network Operator drains a node on which it sees an interface with another MTU than its policy's.
func moveIntoPod(link netlink.Link, a *state.Add, netns *Netns) error {
	name := temporaryLinkName(a.Device.PCI)
	return runInOrder(
		func() error { return netlink.LinkSetDown(link) },
		func() error { return netlink.LinkSetName(link, name) },
		func() error { return setAdminMAC(a.Device, a.HWAddr) },
		func() error { return setMAC(link, a.HWAddr) },
		func() error { return netlink.LinkSetNsFd(link, int(netns.Fd())) },
		func() (err error) {
			link, err = netns.LinkByName(name)
			if err != nil {
				return err
			}
			return netns.LinkSetName(link, a.IfName)
		},
		func() error { return linkchange.SetMTU(netns, link, a.MTU) },
		func() error { return netns.setUpInterface(a) },
	)
}

// moveOutOfPod moves the device's interface from the pod to the node, with its previous MTU for the reason given at
// moveIntoPod. If the pod is gone, the kernel has moved the interface.
func moveOutOfPod(a state.Attachment) error {
	pod, err := OpenNetns(a.Netns)
	if IsNetnsGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer pod.Close()
	link, err := findDeviceLink(a.Device, pod.links, append([]string{temporaryLinkName(a.Device.PCI)}, PodEndNames(a)...)...)
	if err != nil || link == nil {
		return err
	}
	node, err := ns.GetCurrentNS()
	if err != nil {
		return err
	}
	defer node.Close()
	return runInOrder(
		func() error { return pod.LinkSetDown(link) },
		func() error { return pod.LinkSetName(link, temporaryLinkName(a.Device.PCI)) },
		func() error {
			_ = pod.LinkSetMTU(link, a.Device.MTU) // the node must get the interface in any case; restoreLink tries again
			return nil
		},
		func() error { return pod.LinkSetNsFd(link, int(node.Fd())) },
	)
}

// setMAC sets the MAC address of a device's interface.
func setMAC(link netlink.Link, mac net.HardwareAddr) error {
	err := linkchange.SetMAC(&netlink.Handle{}, link, mac)
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		// With igb, a virtual function can't set any address after its physical function has set
		// one, not even the same.
		err = adoptAdminMAC(link, mac)
	}
	return err
}

// adoptAdminMAC makes an interface that is down take the MAC address that was set through its physical
// function. The interface asks for that address when it is reset, as when it goes down.
func adoptAdminMAC(link netlink.Link, mac net.HardwareAddr) error {
	err := runInOrder(
		func() error { return linkchange.SetUp(&netlink.Handle{}, link) },
		func() error { return netlink.LinkSetDown(link) },
	)
	if err != nil {
		return err
	}
	now, err := netlink.LinkByIndex(link.Attrs().Index)
	if err == nil && now.Attrs().HardwareAddr.String() != mac.String() {
		err = fmt.Errorf("can't change MAC address %s to %s", now.Attrs().HardwareAddr, mac)
	}
	return err
}

// temporaryLinkName returns the name that a device's interface has while it is changed. No other
// interface has that name, on the node or in the pod.
func temporaryLinkName(pci string) string {
	h := fnv.New32a()
	h.Write([]byte(pci))
	return fmt.Sprintf("vf%08x", h.Sum32())
}

// runInOrder calls functions one after another until one fails.
func runInOrder(things ...func() error) error {
	for _, do := range things {
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

// A virtual function's interface is found by its parent device, since it has an unknown name when the kernel has moved
// it back from a deleted pod. Netlink names that device only since Linux 5.14. Before that, ethtool does.

// nodeLinks lists the node's interfaces with their parent devices.
func nodeLinks() ([]netlink.Link, error) {
	links, err := netlink.LinkList()
	fillParentDevices(links, busAddress)
	return links, err
}

// links lists the pod's interfaces with their parent devices.
func (p *Netns) links() (links []netlink.Link, err error) {
	err = p.Do(func(ns.NetNS) error {
		links, err = p.LinkList()
		fillParentDevices(links, busAddress)
		return err
	})
	return links, err
}

// fillParentDevices sets the parent devices of hardware interfaces, unless the kernel names such devices itself.
func fillParentDevices(links []netlink.Link, busAddress func(ifname string) string) {
	if slices.ContainsFunc(links, func(link netlink.Link) bool { return link.Attrs().ParentDev != "" }) {
		return
	}
	for _, link := range links {
		if _, hardware := link.(*netlink.Device); hardware {
			link.Attrs().ParentDev = busAddress(link.Attrs().Name)
		}
	}
}

// busAddress returns the address of an interface's device in the calling thread's network namespace, or "" if it has
// none.
func busAddress(ifname string) string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	driver, err := unix.IoctlGetEthtoolDrvinfo(fd, ifname)
	if err != nil {
		return "" // The interface has no driver, like the loopback.
	}
	return unix.ByteSliceToString(driver.Bus_info[:])
}
