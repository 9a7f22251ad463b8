// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// watched is the recorded state of a guest's port that the daemon watches.
type watched struct {
	State watcher.State `json:"state"`
	// Unpublished says that State.Published may not have been written to the annotation yet.
	Unpublished bool `json:"untold,omitempty"`
	// Unused is the lease that the ADD got and the guest doesn't use, until it is released.
	Unused *dhcp.Lease `json:"unused,omitempty"`
	// Awaited says that the guest runs in another pod and is to migrate
	// to this one. Until then, State is what was known at the ADD.
	Awaited bool `json:"awaited,omitempty"`
	// AllowDHCPServer says that the guest may be a DHCP server.
	AllowDHCPServer bool `json:"allow_dhcp_server,omitempty"`
}

// guests follows the guests of virtual machines. It updates the pod's
// annotation and Open vSwitch from what is seen at their ports.
type guests struct {
	ports       *guestPorts
	attachments *attachments
	pods        *podObjects
	vswitch     *vswitch
	releaser    *releaser
	keeper      *dhcp.Keeper
	ipv6        *guestIPv6
	guard       *raGuard
	log         *slog.Logger
}

// heard reports whether the network's configuration has the daemon listen at a guest's port.
func (a *adding) heard() bool { return a.conf.Learn != podnet.LearnOff || a.Answered }

// watch begins to watch the port of a guest. Until now the ADD's own DHCP client spoke
// there, in the guest's name. A guest that is to migrate here is followed once it has.
func (g *guests) watch(ctx context.Context, a *adding) error {
	if a.address == kept || !a.heard() {
		return nil
	}
	now := g.keeper.Now()
	w := &watched{State: watcher.NewState(now), AllowDHCPServer: a.conf.AllowDHCPServer}
	switch {
	case a.address == inherited:
		w.State, w.Awaited = a.migrated, true
		w.State.Chooses = a.conf.Learn == podnet.LearnAll
	case a.Answered:
		w.State.Answered = true
	default:
		w.State.Chooses = a.conf.Learn == podnet.LearnAll
		var effects watcher.Effects // the ADD itself publishes the address
		w.State, effects = w.State.Next(now, watcher.Probed{Lease: a.lease})
		for _, e := range effects.Events {
			g.tell(ctx, a.attachment, e)
		}
	}
	a.Watched = w
	return g.watchPort(a.attachment)
}

func (g *guests) forget(_ context.Context, a attachment) error {
	g.ports.forget(a.key())
	return nil
}

func (g *guests) watchPort(a attachment) error {
	w := *a.Watched
	w.State.Unseen = a.Device != nil
	return g.ports.watch(watcher.Port{Key: a.key(), Interface: a.HostIfName, MAC: a.hardwareAddr(), IPv6: a.IPv6 != nil}, w)
}

// watchAgain goes on watching the ports that a former daemon watched.
func (g *guests) watchAgain() {
	for key, a := range g.attachments.All() {
		if a.State != stateLive || a.Watched == nil {
			continue
		}
		if err := g.watchPort(a); err != nil {
			g.log.Warn("can't watch a guest's port; changes of the guest's address won't be noticed", "pod", a.Namespace+"/"+a.Pod, "key", key, "err", err)
		}
	}
}

// follow does a task for a guest's port, unless the attachment is gone or is being undone.
func (g *guests) follow(ctx context.Context, key string, t task) (left task, err error) {
	if t.arrived { // nobody reaches the guest until the annotation says this
		if err := g.tellArrived(ctx, key); err != nil {
			return t, err
		}
		return task{}, nil
	}
	if t.said != nil {
		if err := g.heed(ctx, key, t.said); err != nil {
			g.log.Warn("can't act on a guest's DHCP message to OVN", "key", key, "err", err)
		}
		if t.said = nil; !t.changed && !t.urgent() {
			return task{}, nil
		}
	}
	if t.announce {
		if err := g.announce(ctx, key, t.state); err != nil && !t.state.Lease.Addr.IsValid() {
			return t, err // without an address the guest can't speak
		} else if err != nil {
			g.log.Warn("can't confirm that the physical network knows a migrated guest's new location", "key", key, "err", err)
		}
	}
	a, ok, err := g.record(ctx, key, t)
	if err != nil {
		return t, err
	}
	if !ok {
		return task{}, nil
	}
	for _, event := range t.events {
		g.tell(ctx, a, event)
	}
	left = task{publish: t.publish, unused: t.unused}
	if t.publish {
		if err := g.publish(ctx, a, t.state); err != nil {
			return left, err
		}
		left.publish, left.changed = false, true // so that the record says that it is published
	}
	if t.unused != nil {
		if err := g.releaseUnused(ctx, key, *t.unused); err != nil {
			return left, err
		}
		left.unused = nil
	}
	return left, nil
}

// record writes a task's state into the attachment's record, and returns
// the attachment. ok is false if there is nothing to do for it any more.
func (g *guests) record(ctx context.Context, key string, t task) (a attachment, ok bool, err error) {
	// While an ADD is under way, only the ADD writes the record.
	unlock, err := g.attachments.Lock(ctx, key, nil)
	if err != nil {
		return a, false, err
	}
	defer unlock()
	if err := ctx.Err(); err != nil {
		return a, false, err // the record may be that of a new ADD by now
	}
	if a, ok = g.attachments.Get(key); !ok || a.State != stateLive || a.Watched == nil {
		return a, false, nil
	}
	if !t.changed && !t.urgent() {
		return a, true, nil
	}
	arriving := a.awaited()
	if arriving && a.IPv6 != nil { // it has brought its addresses along
		a.IPv6 = g.ipv6.now(a, g.keeper.Now())
	}
	a.Watched = &watched{State: t.state, Unpublished: t.publish, Unused: t.unused, AllowDHCPServer: a.Watched.AllowDHCPServer}
	if arriving && a.Answered {
		if err := g.attachments.Put(key, a); err != nil {
			return a, false, fmt.Errorf("take over the lease of a guest that has migrated here: %w", err)
		}
	} else if _, err := g.attachments.Keep(key, a); err != nil {
		// The disk may be full, for example. The port follows its guest all the same.
		g.log.Warn("can't write the record of a guest's port; keeping it in memory", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
	return a, true, nil
}

func (g *guests) tell(ctx context.Context, a attachment, e watcher.Event) {
	kind := corev1.EventTypeNormal
	if e.Warning {
		kind = corev1.EventTypeWarning
	}
	g.pods.tell(ctx, a, kind, e.Reason, fmt.Sprintf("network %s: %s", a.Network, e.Message))
}

// learns reports whether the controller may have learned an address of the guest
// that the node has not seen, for example because nobody watches the guest here.
func (a attachment) learns() bool {
	if a.Answered {
		return false
	}
	if a.Watched == nil {
		return true
	}
	s := a.Watched.State
	return s.Published.State != podnet.StateBound && (s.Chooses || a.Device != nil)
}

// publish writes the state of a guest's port into the annotation and Open
// vSwitch. If the controller has learned another address meanwhile,
// the port gets that instead, unless it is bound.
func (g *guests) publish(ctx context.Context, a attachment, state watcher.State) error {
	p := state.Published
	learns := a.learns()
	var learned *dhcp.Lease
	err := g.pods.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, g.pods.annotation.String(), func(old string) (string, error) {
		learned = nil
		now, ok := g.attachments.Get(a.key())
		if !ok || now.State != stateLive || g.attachments.replaced(a) {
			return "", errSuperseded
		}
		if e, _, err := podnet.EntryIn(old, a.NADKey); err == nil && learns {
			if learned = a.learnedLease(e); learned != nil && learned.Addr.Addr() != p.Addr.Addr() {
				return old, nil
			}
			learned = nil
		}
		return g.pods.annotation.WithEntry(old, a.NADKey, g.pods.readable(now.withIPv6(publicationEntry(a, p))))
	})
	switch {
	case errors.Is(err, errSuperseded), apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return err
	case learned != nil:
		g.ports.learned(a.key(), *learned)
		return nil
	}
	return g.attachments.note(ctx, g.vswitch, a, p.Addr)
}

// releaseUnused releases the lease that an ADD got for a guest which has
// another one now. The RELEASE leaves by the bridge: the guest's port is pinned
// to the other address, and what is sent there is taken for the guest's.
func (g *guests) releaseUnused(ctx context.Context, key string, unused dhcp.Lease) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unlock, err := g.attachments.Lock(ctx, key, func(error) { cancel() })
	if err != nil {
		return err
	}
	defer unlock()
	a, ok := g.attachments.Get(key)
	if !ok || a.State != stateLive || a.Watched == nil {
		return nil // the undo releases the lease
	}
	done := *a.Watched
	done.Unused = nil
	a.Watched = &watched{State: done.State, Unused: &unused} // the record may lack Unused
	by, err := g.releaser.successorsOf(ctx, a, unused)
	if err != nil {
		return err
	}
	if dhcp.Releasable(g.keeper.Now(), unused, by) {
		if err := g.releaser.byBridge(ctx, key, a, unused); err != nil {
			return fmt.Errorf("release %s, which the guest doesn't use: %w", unused.Addr.Addr(), err)
		}
	}
	a.Watched = &done
	// The keeper still has a record of the lease, from the ADD.
	return errors.Join(g.attachments.Put(key, a), g.keeper.Forget(ctx, key))
}
