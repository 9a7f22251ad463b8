// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// internalPort is a port through which the daemon sends its own frames.
type internalPort struct {
	mac net.HardwareAddr
	// vlan is its tag on a physical bridge, and logical its logical switch port on the integration bridge.
	vlan    int
	logical string
}

// withInternalPortLink sets up the interface of an internal port, which must be isolated, and calls do with its link.
func withInternalPortLink(name string, do func(*dhcp.Link) error) error {
	if err := netdev.SetUp(&netlink.Handle{}, name); err != nil {
		return err
	}
	link, err := netdev.OpenIsolated(name)
	if err != nil {
		return err
	}
	defer link.Close()
	return do(link)
}

// isolateFromIPStack keeps the node's IP stack away from an interface. On a kernel without nftables it relies on
// sysctls alone, because leases must be released there too.
func (v *Switch) isolateFromIPStack(name string) error {
	err := netdev.Isolate(name)
	if !errors.Is(err, netdev.ErrNoNftables) {
		return err
	}
	v.noNftables.Do(func() {
		v.cfg.Log.Warn("only sysctls keep the node's IP stack away from its own ports on DHCP networks; load the kernel module nf_tables", "err", err)
	})
	return nil
}

const (
	// createTimeout is how long ovs-vswitchd may take to create an internal port. On a busy node it stalls for seconds.
	createTimeout = 8 * time.Second
	// deleteTimeout is how long it may take to delete the port's device.
	deleteTimeout  = 2 * time.Second
	deviceInterval = 5 * time.Millisecond
)

// idPurpose marks the interfaces of internal ports in external_ids, with the value purposeDHCP.
const (
	idPurpose   = "ovn-dhcp-ipam/purpose"
	purposeDHCP = "dhcp"
)

// removeInternalPorts removes the internal ports that a daemon left behind when it was killed.
func removeInternalPorts(ctx context.Context, s *ovsdb.Session) error {
	_, err := removePorts(ctx, s, func(_ string, ids map[string]string) bool { return ids[idPurpose] == purposeDHCP })
	return err
}

// removeLeftoverDevices removes the devices of leftover internal ports that ovs-vswitchd has not deleted, and their nftables
// rules. An error is logged.
func (v *Switch) removeLeftoverDevices(ctx context.Context, s *ovsdb.Session) {
	links, err := nldump.Retry(netlink.LinkList)
	removeUnused := func(name string, remove func(context.Context, *ovsdb.Session, string) error) {
		if unlock, locked := v.internalPorts.TryLock(name); locked {
			defer unlock()
			err = errors.Join(err, remove(ctx, s, name))
		}
	}
	for _, link := range links {
		if isInternalPort(link) {
			removeUnused(link.Attrs().Name, removeInternalPort)
		}
	}
	for _, name := range netdev.IsolatedInterfaces() {
		removeUnused(name, removeIsolatedPort)
	}
	if err != nil && ctx.Err() == nil {
		v.cfg.Log.Warn("can't remove all temporary interfaces that were created to send a RELEASE", "err", err)
	}
}

// setLeftoverDevicesDown sets down the internal ports that a killed daemon has left behind. Removing them has to wait
// for Open vSwitch, and older versions didn't isolate those on physical bridges. An error is logged.
func (v *Switch) setLeftoverDevicesDown() {
	links, err := nldump.Retry(netlink.LinkList)
	for _, link := range links {
		if isInternalPort(link) {
			err = errors.Join(err, setDown(link))
		}
	}
	if err != nil {
		v.cfg.Log.Warn("can't bring down all internal ports that a previous node daemon left behind", "err", err)
	}
}

func setDown(link netlink.Link) error {
	if err := netlink.LinkSetDown(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("set down interface %s: %w", link.Attrs().Name, err)
	}
	return nil
}

func isInternalPort(link netlink.Link) bool {
	mac := link.Attrs().HardwareAddr
	return len(mac) == 6 && link.Attrs().Name == internalPortName(mac)
}

// internalPortName derives the name of an internal port from
// its MAC address. An interface name has at most 15 characters.
func internalPortName(own net.HardwareAddr) string { return "dhcp" + hex.EncodeToString(own[1:]) }

func addInternalPort(ctx context.Context, s *ovsdb.Session, bridge *ovs.Bridge, p internalPort) error {
	name := internalPortName(p.mac)
	if err := removeInternalPort(ctx, s, name); err != nil {
		return err
	}
	ids := map[string]string{idPurpose: purposeDHCP}
	if p.logical != "" {
		ids[idIface] = p.logical
	}
	iface := libovsdb.Row{"name": name, "type": "internal", "mac": p.mac.String(), "external_ids": ovsMap(ids)}
	port := libovsdb.Row{}
	if p.vlan != 0 {
		port["tag"] = p.vlan
	}
	if err := s.Commit(ctx, append(insertPort(port, iface), mutatePorts(bridge, libovsdb.MutateOperationInsert, newPort))...); err != nil {
		return fmt.Errorf("add internal port %s: %w", name, err)
	}
	return nil
}

func removeInternalPort(ctx context.Context, s *ovsdb.Session, name string) error {
	if _, err := removePorts(ctx, s, func(port string, _ map[string]string) bool { return port == name }); err != nil {
		return err
	}
	return awaitDeviceRemoval(ctx, name)
}

// removeIsolatedPort removes an internal port, and then the rules of netdev.Isolate.
func removeIsolatedPort(ctx context.Context, s *ovsdb.Session, name string) error {
	if err := removeInternalPort(ctx, s, name); err != nil {
		return err
	}
	return netdev.EndIsolation(name)
}

// awaitDeviceRemoval waits until ovs-vswitchd has deleted the device of an internal port that the database no
// longer has. In the userspace datapath the device is a tap. If ovs-vswitchd ended before it could delete
// the tap, it doesn't do so later either. awaitDeviceRemoval deletes such a tap itself.
func awaitDeviceRemoval(ctx context.Context, name string) error {
	var link netlink.Link
	err := wait.PollUntilContextTimeout(ctx, deviceInterval, deleteTimeout, true, func(context.Context) (gone bool, err error) {
		link, err = netdev.FindLink(netlink.LinkByName, name)
		return link == nil, err
	})
	if link == nil {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("wait until interface %s is gone: %w", name, ctx.Err())
	}
	if _, tap := link.(*netlink.Tuntap); !tap {
		return setDown(link) // ovs-vswitchd deletes it from the kernel's datapath when it starts
	}
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete interface %s: %w", name, err)
	}
	return nil
}
