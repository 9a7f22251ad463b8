// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// NodeAccess is the node's own connection to a layer 2 segment (a VLAN or an overlay) and its DHCP server, independent
// of any pod.
type NodeAccess interface {
	// Check returns an error if the node's configuration lacks something for attachments on the VLAN or overlay, such
	// as a bridge mapping.
	Check(ctx context.Context) error
	// WithLink calls do with a link to the VLAN or overlay. On a VLAN the link has the MAC address own, but on an
	// overlay it has a fixed one, so do must use the link's. Calls with one MAC address wait for each other.
	WithLink(ctx context.Context, own net.HardwareAddr, do func(*dhcp.Link) error) error
	// Release releases a client's lease through a link to the VLAN or overlay, as dhcp.ReleaseUnlessTaken does.
	Release(ctx context.Context, own net.HardwareAddr, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error
}

// NodeAccessTo returns the node's own connection to a VLAN or an overlay.
func (v *Switch) NodeAccessTo(on state.Segment) NodeAccess {
	if on.Overlay == "" {
		return localnetAccess{v: v, on: on}
	}
	network := topology.OverlayOf(on.Topology(), on.Overlay)
	return overlayAccess{v: v, logical: network.NodePort(v.node), mac: network.NodePortMAC(v.node)}
}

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

const (
	// bindTimeout is how long OVN has to install the node's own logical port on an overlay. It is less than a DEL waits
	// for its RELEASE.
	bindTimeout = 4 * time.Second
	// failureTTL is how long other calls fail at once after one attempt to reach an overlay's DHCP server has timed
	// out. Otherwise the leases of a deleted or cut-off network would wait one after the other, and keep all of the
	// keeper's workers busy.
	failureTTL = 2 * time.Second
)

// overlayAccess is the node's own connection to an overlay. The controller keeps a logical switch port there for the
// node, and the node binds that to an internal port on the integration bridge for as long as it needs it.
//
// The interface has neither idSandbox nor iface-id-ver, so ovnkube-node doesn't take it for a stale pod's.
type overlayAccess struct {
	v       *Switch
	logical string
	mac     net.HardwareAddr
}

// Check always succeeds: only the gateway nodes need a bridge mapping, and ovn-controller manages the tunnels.
func (overlayAccess) Check(context.Context) error { return nil }

// Release sends from the MAC address of the node's own logical port, since its port security admits no other.
func (p overlayAccess) Release(ctx context.Context, own net.HardwareAddr, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error {
	return p.WithLink(ctx, own, func(link *dhcp.Link) error {
		if err := p.v.unanswered.lastError(p.logical); err != nil {
			return err
		}
		err := dhcp.ReleaseBehindOVNRelay(ctx, link, lease, successors)
		if errors.Is(err, dhcp.ErrUnconfirmed) {
			p.v.unanswered.remember(p.logical, fmt.Errorf("DHCP server %s did not answer a recent RELEASE attempt", lease.Server))
		}
		return err
	})
}

// WithLink leaves the port bound for the next caller that waits. After a reboot all of a network's leases are
// released, and ovn-controller claims one port only twice a second.
func (p overlayAccess) WithLink(ctx context.Context, _ net.HardwareAddr, do func(*dhcp.Link) error) (err error) {
	name := internalPortName(p.mac)
	p.v.nodePortUsers.add(name, 1)
	defer func() { err = errors.Join(err, p.releaseNodePort(ctx, name)) }()
	unlock, err := p.v.internalPorts.Lock(ctx, name, nil)
	if err != nil {
		return fmt.Errorf("wait for internal port %s: %w", name, err)
	}
	defer unlock()
	if err := p.bindNodePort(ctx, name); err != nil {
		return err
	}
	return withInternalPortLink(name, do)
}

// bindNodePort adds the internal port unless it is there, isolates it, and waits until OVN has installed it.
func (p overlayAccess) bindNodePort(ctx context.Context, name string) error {
	if err := p.v.unbound.lastError(p.logical); err != nil {
		return err
	}
	session, err := p.v.session(ctx)
	if err != nil {
		return err
	}
	if err := session.CatchUp(ctx); err != nil {
		return err
	}
	if findInterface(session, name) == nil {
		bridge, err := findBridge(session, integrationBridge)
		if err != nil {
			return err
		}
		if err := addInternalPort(ctx, session, bridge, internalPort{mac: p.mac, logical: p.logical}); err != nil {
			return err
		}
	}
	return p.awaitInstalled(ctx, name)
}

func (p overlayAccess) awaitInstalled(ctx context.Context, name string) error {
	limited, cancel := context.WithTimeout(ctx, bindTimeout)
	defer cancel()
	err := p.isolateAndAwaitFlows(limited, name)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return err
	}
	err = fmt.Errorf("the node's own port %s was not installed within %v: the network is gone, or the controller or ovn-controller is not running", p.logical, bindTimeout)
	p.v.unbound.remember(p.logical, err)
	return err
}

// isolateAndAwaitFlows isolates the port while OVN is still installing it, to be ahead of the host's DHCP client.
func (p overlayAccess) isolateAndAwaitFlows(ctx context.Context, name string) error {
	if err := p.v.awaitInterface(ctx, name, hasOpenFlowPort); err != nil {
		return err
	}
	if err := p.v.isolateFromIPStack(name); err != nil {
		return err
	}
	return p.v.awaitInterface(ctx, name, func(i *ovs.Interface) bool { return i.ExternalIDs[idInstalled] == "true" })
}

// releaseNodePort ends a call of WithLink. The last user removes the port, in the background if its caller can't wait.
func (p overlayAccess) releaseNodePort(ctx context.Context, name string) error {
	if p.v.nodePortUsers.add(name, -1) > 0 {
		return nil
	}
	remove := func() error {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), state.UndoTimeout)
		defer cancel()
		return p.removeNodePortIfUnused(undo, name)
	}
	if ctx.Err() != nil {
		go remove() // if it fails, the next session removes the port
		return nil
	}
	return remove()
}

func (p overlayAccess) removeNodePortIfUnused(ctx context.Context, name string) error {
	unlock, ok := p.v.internalPorts.TryLock(name)
	if !ok {
		return nil // whoever has the lock removes the port
	}
	defer unlock()
	session, err := p.v.session(ctx)
	if err != nil {
		return err
	}
	return removeIsolatedPort(ctx, session, name)
}

// portUserCounts counts the calls that use a port or wait for it, by the port's name.
type portUserCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

// add changes a port's count by delta, and returns the new count.
func (u *portUserCounts) add(name string, delta int) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	n := u.counts[name] + delta
	u.counts[name] = n
	if n == 0 {
		delete(u.counts, name)
	}
	return n
}

// failureCache remembers each logical port's last error for failureTTL.
type failureCache struct{ errs sync.Map }

func (f *failureCache) remember(port string, err error) {
	f.errs.Store(port, err)
	time.AfterFunc(failureTTL, func() { f.errs.Delete(port) })
}

// lastError returns a port's error, or nil if it has none.
func (f *failureCache) lastError(port string) error {
	stored, _ := f.errs.Load(port)
	err, _ := stored.(error)
	return err
}
