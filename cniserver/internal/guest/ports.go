// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

const (
	// tasksAtATime is how many ports are worked on at the same time.
	tasksAtATime = 8
	// taskTimeout bounds one task.
	taskTimeout = 30 * time.Second
	// publishTimeout bounds a task's write of the annotation, so that time remains for its Events.
	publishTimeout = 20 * time.Second
	// recordInterval is the minimum time between two writes of a port's state to disk, unless something urgent is to be done.
	recordInterval = time.Second
	// A task that fails is tried again after firstRetry, and then at growing intervals. These are at most longestRetry,
	// or at most longestReleaseRetry if only a RELEASE remains.
	firstRetry, longestRetry, longestReleaseRetry = time.Second, time.Minute, 10 * time.Minute
)

// guestPorts restricts guests' ports, by port security, to the addresses that the guests are seen to have. It watches
// the ports, updates the state of each from the watcher's observations, and runs the resulting tasks. These run
// concurrently with the watcher, one at a time for each port.
type guestPorts struct {
	watcher *watcher.Watcher
	log     *slog.Logger
	// runTask runs a task. If it fails, it returns the unfinished part.
	runTask func(ctx context.Context, key string, e portTask) (left portTask, err error)
	// neighbor is called with the IPv6 observations at the ports of guests that run here.
	neighbor func(watcher.Observation)
	// forwarded is called with the source of a packet that a port may not forward.
	forwarded func(key string, source netip.Addr)
	// interceptForStations reports whether it has handled an observation, because that is about a guest's stations.
	interceptForStations func(watcher.Observation) bool
	// now returns the time by the keeper's clock.
	now func() time.Time
	// ovnVersion, unless it is nil, is Config.OVNVersion.
	ovnVersion func() string
	// changed is the queue of the keys of ports that may have work to do.
	changed workqueue.TypedDelayingInterface[string]
	// adopting is the queue of the keys of ports whose adoption may have work to do. The Tracker runs it.
	adopting workqueue.TypedDelayingInterface[string]

	mu    sync.Mutex
	ports map[string]*guestPort // by the attachment's key
}

func newGuestPorts(log *slog.Logger, now func() time.Time, runTask func(context.Context, string, portTask) (portTask, error), neighbor func(watcher.Observation)) *guestPorts {
	g := &guestPorts{log: log, runTask: runTask, neighbor: neighbor, now: now, changed: workqueue.NewTypedDelayingQueue[string](), ports: map[string]*guestPort{}}
	g.adopting = workqueue.NewTypedDelayingQueue[string]()
	g.interceptForStations = func(watcher.Observation) bool { return false }
	g.watcher = watcher.New(watcher.Config{Report: g.handleObservation, Now: now, Log: log})
	return g
}

// watch begins to watch a port, with the state from the attachment's stored record. adoption may be nil.
func (g *guestPorts) watch(p watcher.Port, w state.GuestPort, adoption *portAdoption, virtual ...netip.Addr) error {
	port := &guestPort{adoption: adoption, state: w.State, awaited: w.Awaited, mayServeDHCP: w.AllowDHCPServer, virtual: virtual, todo: portTask{publish: w.Unpublished, unused: w.Unused}}
	g.mu.Lock()
	g.remove(p.Key)
	g.ports[p.Key] = port
	g.mu.Unlock()
	if err := g.watcher.Watch(p); err != nil {
		g.stopWatching(p.Key)
		return err
	}
	g.changed.Add(p.Key)
	g.queueAdoption(p.Key)
	return nil
}

// stopWatching stops watching a port, and cancels its task if one is under way.
func (g *guestPorts) stopWatching(key string) {
	g.watcher.Forget(key)
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.ports[key]; ok && p.end != nil {
		p.end()
	}
	g.remove(key)
}

// remove forgets a port, if there is one with that key. The caller holds g.mu.
func (g *guestPorts) remove(key string) {
	if p, ok := g.ports[key]; ok && p.adoption != nil {
		p.adoption.endListener()
	}
	delete(g.ports, key)
}

// onGuestArrived records that the guest has migrated to a port, as the pod's object in the API says.
func (g *guestPorts) onGuestArrived(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.ports[key]; ok && p.markGuestArrived() {
		g.changed.Add(key)
	}
}

// onGuestPresent records that the guest runs in a port's pod, as the pod's object in the API says.
func (g *guestPorts) onGuestPresent(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.ports[key]
	if ok && p.state.Absent && p.handleSighting(g.now(), watcher.Present{}) {
		g.changed.Add(key)
	}
}

// resumeAfterMigration begins to track the address of the guest that has migrated to a port, starting from the given state.
func (g *guestPorts) resumeAfterMigration(key string, state watcher.State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.ports[key]; ok {
		p.resumeAfterMigration(state)
	}
}

// onAddressLearned records an address that the controller has learned for a port's guest.
func (g *guestPorts) onAddressLearned(key string, lease dhcp.Lease) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.ports[key]
	if ok && lease.Addr.Addr() != p.state.Lease.Addr.Addr() && p.handleSighting(g.now(), watcher.Learned{Lease: lease}) {
		g.changed.Add(key)
	}
}

// handleObservation is called with what the watcher sees. It must not block, since the watcher waits for it.
func (g *guestPorts) handleObservation(o watcher.Observation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.ports[o.Key]
	if !ok || g.interceptForStations(o) {
		return
	}
	if _, gone := o.Seen.(watcher.Gone); gone {
		// A DEL follows. If the node was restarted, the daemon tears the attachment down without one.
		g.log.Info("interface of a guest's port is gone", "key", o.Key)
		g.remove(o.Key)
		return
	}
	g.log.Debug("observed traffic at a guest's port", "key", o.Key, "what", fmt.Sprintf("%T %[1]v", o.Seen))
	if packet, ok := o.Seen.(watcher.Forwarded); ok {
		g.forwarded(o.Key, packet.Source)
		return
	}
	if g.isAllowedVirtualARP(o.Seen) {
		return
	}
	if p.mayAdopt() {
		g.adopting.Add(o.Key)
		if p.interceptForAdoption(o.At, o.Seen) {
			g.changed.Add(o.Key)
			return
		}
	}
	switch seen := o.Seen.(type) {
	case watcher.Neighbor, watcher.Taken:
		if asks, ok := seen.(watcher.Neighbor); p.enabling && ok && asks.Tentative {
			return // OVN doesn't forward the probe yet
		}
		if !p.awaited {
			g.neighbor(o)
			return
		}
	}
	if p.handleSighting(o.At, o.Seen) {
		g.changed.Add(o.Key)
	}
}

// run runs the ports' tasks and timers until ctx ends. It returns when all tasks have ended.
func (g *guestPorts) run(ctx context.Context) error {
	defer g.adopting.ShutDown()
	return state.RunWorkers(ctx, g.changed, tasksAtATime, func(key string) { g.processPort(ctx, key) })
}

// longestSleep is the maximum time between two checks of a port, so that run soon notices when the node was suspended.
const longestSleep = time.Minute

// nextDueTask returns a port with the task that is due there. If none is due, p is nil, and the port is queued again for
// later.
func (g *guestPorts) nextDueTask(key string, end func()) (p *guestPort, e portTask) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p = g.ports[key]
	if p == nil {
		return nil, e
	}
	now, sleep := g.now(), longestSleep
	if at := p.nextStateTimeout(); !at.IsZero() && !now.Before(at) {
		p.handleSighting(now, watcher.Tick{})
	}
	due := p.nextTaskTime()
	if !due.IsZero() && !due.After(now) {
		return p, p.beginTask(end)
	}
	if at := p.addressClaimCheckTime(); !at.IsZero() && !at.After(now) {
		return p, p.beginAddressClaimCheck(now, end)
	}
	if at := p.secondLeaseCheckTime(); !at.IsZero() && !at.After(now) {
		return p, p.beginSecondLeaseCheck(now, end)
	}
	for _, at := range []time.Time{due, p.nextStateTimeout(), p.addressClaimCheckTime(), p.secondLeaseCheckTime()} {
		if !at.IsZero() {
			sleep = min(sleep, at.Sub(now))
		}
	}
	g.changed.AddAfter(key, sleep)
	return nil, e
}

// processPort runs a port's task, if one is due, and records its outcome.
func (g *guestPorts) processPort(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	p, e := g.nextDueTask(key, cancel)
	if p == nil {
		return
	}
	left, err := g.runTask(ctx, key, e)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, state.ErrBusy) {
		g.log.Warn("can't update a guest's port; will retry", "key", key, "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p.finishTask(g.now(), e, left, err)
	if p.mayAdopt() { // the port may be enabled now, or have another address
		g.adopting.Add(key)
	}
	g.changed.Add(key)
}
