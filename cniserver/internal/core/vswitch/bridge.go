// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// localnetAccess is the node's own connection to a VLAN of a physical network.
type localnetAccess struct {
	v  *Switch
	on state.Segment
}

// Check looks for the bridge that is mapped to the physical network.
func (b localnetAccess) Check(ctx context.Context) error {
	_, err := b.v.PhysicalBridge(ctx, b.on.PhysicalNetwork)
	return err
}

// Release implements NodeAccess.
func (b localnetAccess) Release(ctx context.Context, own net.HardwareAddr, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error {
	return b.WithLink(ctx, own, func(link *dhcp.Link) error { return dhcp.ReleaseUnlessTaken(ctx, link, lease, successors) })
}

// WithLink adds an internal port with the VLAN's tag to the network's bridge, until do returns.
func (b localnetAccess) WithLink(ctx context.Context, own net.HardwareAddr, do func(*dhcp.Link) error) (err error) {
	session, err := b.v.session(ctx)
	if err != nil {
		return err
	}
	name, err := b.v.PhysicalBridge(ctx, b.on.PhysicalNetwork)
	if err != nil {
		return err
	}
	bridge, err := findBridge(session, name)
	if err != nil {
		return err
	}
	port := internalPortName(own)
	unlock, err := b.v.internalPorts.Lock(ctx, port, nil)
	if err != nil {
		return fmt.Errorf("wait for internal port %s: %w", port, err)
	}
	remove := func() error {
		defer unlock()
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), state.UndoTimeout)
		defer cancel()
		return removeIsolatedPort(undo, session, port)
	}
	if err := addInternalPort(ctx, session, bridge, internalPort{mac: own, vlan: b.on.VLAN}); err != nil {
		go remove() // the database may add the port after ctx has ended
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	ready, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if err := session.Await(ready, func() (bool, error) {
		i := findInterface(session, port)
		return i != nil && hasOpenFlowPort(i), nil
	}); err != nil {
		return fmt.Errorf("wait for internal port %s on bridge %s: %w", port, name, err)
	}
	if err := b.v.isolateFromIPStack(port); err != nil {
		return err
	}
	return withInternalPortLink(port, do)
}
