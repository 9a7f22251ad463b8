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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// WithInternalPort calls do with a link to a physical network. For that time it adds an
// internal port to the network's bridge, with the VLAN's tag and the MAC address own.
// Calls with one MAC address wait for each other.
func (v *Switch) WithInternalPort(ctx context.Context, on state.Segment, own net.HardwareAddr, do func(*dhcp.Link) error) (err error) {
	session, err := v.session(ctx)
	if err != nil {
		return err
	}
	name, err := v.PhysicalBridge(ctx, on.PhysicalNetwork)
	if err != nil {
		return err
	}
	bridge, err := findBridge(session, name)
	if err != nil {
		return err
	}
	port := internalPortName(own)
	unlock, err := v.internalPorts.Lock(ctx, port, nil)
	if err != nil {
		return fmt.Errorf("wait for internal port %s: %w", port, err)
	}
	remove := func() error {
		defer unlock()
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), state.UndoTimeout)
		defer cancel()
		return removeInternalPort(undo, session, port)
	}
	if err := addInternalPort(ctx, session, bridge, port, on.VLAN, own.String()); err != nil {
		go remove() // the database may add the port after ctx has ended
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	ready, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	if err := session.Await(ready, func() (bool, error) {
		i := findInterface(session, port)
		return i != nil && i.Ofport != nil && *i.Ofport > 0, nil
	}); err != nil {
		return fmt.Errorf("wait for internal port %s on bridge %s: %w", port, name, err)
	}
	netdev.IgnoreRouters(port)
	if err := netdev.SetUp(&netlink.Handle{}, port); err != nil {
		return fmt.Errorf("internal port on bridge %s: %w", name, err)
	}
	speaker, err := dhcp.OpenLink("", port)
	if err != nil {
		return err
	}
	defer speaker.Close()
	return do(speaker)
}

const (
	portTimeout    = 2 * time.Second // for ovs-vswitchd to create or delete an internal port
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

// removeDevices removes the devices of such ports, as far as ovs-vswitchd has left them. An error is logged.
func (v *Switch) removeDevices(ctx context.Context, s *ovsdb.Session) {
	links, err := netdev.Dump(netlink.LinkList)
	for _, link := range links {
		name, mac := link.Attrs().Name, link.Attrs().HardwareAddr
		if len(mac) != 6 || name != internalPortName(mac) {
			continue
		}
		unlock, locked := v.internalPorts.TryLock(name)
		if !locked {
			continue // it is in use
		}
		err = errors.Join(err, removeInternalPort(ctx, s, name))
		unlock()
	}
	if err != nil && ctx.Err() == nil {
		v.cfg.Log.Warn("can't remove all devices that were made for a RELEASE", "err", err)
	}
}

// internalPortName derives the name of an internal port from
// its MAC address. An interface name has at most 15 characters.
func internalPortName(own net.HardwareAddr) string { return "dhcp" + hex.EncodeToString(own[1:]) }

func addInternalPort(ctx context.Context, s *ovsdb.Session, bridge *ovs.Bridge, name string, vlan int, mac string) error {
	if err := removeInternalPort(ctx, s, name); err != nil {
		return err
	}
	iface := libovsdb.Row{"name": name, "type": "internal", "mac": mac, "external_ids": ovsMap(map[string]string{idPurpose: purposeDHCP})}
	port := libovsdb.Row{}
	if vlan != 0 {
		port["tag"] = vlan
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
	return awaitNoDevice(ctx, name)
}

// awaitNoDevice waits until ovs-vswitchd has deleted the device of an internal port that the database no
// longer has. In the userspace datapath the device is a tap. If ovs-vswitchd ended before it could delete
// the tap, it doesn't do so later either. awaitNoDevice deletes such a tap itself.
func awaitNoDevice(ctx context.Context, name string) error {
	var link netlink.Link
	err := wait.PollUntilContextTimeout(ctx, deviceInterval, portTimeout, true, func(context.Context) (gone bool, err error) {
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
		return nil // ovs-vswitchd deletes it from the kernel's datapath when it starts
	}
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete interface %s: %w", name, err)
	}
	return nil
}
