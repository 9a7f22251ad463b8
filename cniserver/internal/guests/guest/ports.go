// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// jobTimeout bounds one job, such as a task or a probe.
	jobTimeout = 30 * time.Second
	// longestSleep is the maximum time between two looks at a port, so that run soon notices when the node was suspended.
	longestSleep = time.Minute
)

// jobRunner does the work that waits for the disk, the API or the network. The Tracker implements it.
type jobRunner interface {
	guestlease.Asker
	runTask(context.Context, state.Attachment, portTask) (left portTask, err error)
	announce(context.Context, state.Attachment, announcementRound) (confirmed []string, err error)
	announceArrival(context.Context, state.Attachment, snapshot, *podnet.Entry)
	endStandby(context.Context, state.Attachment)
	checkAddress(context.Context, state.Attachment, adoption.Check) adoption.Result
	askForPeer(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr, peer netip.Addr)
	updateDetour(ctx context.Context, owner state.Attachment, addr netip.Prefix) (changed bool)
	checkStation(context.Context, state.Attachment, stations.Check) stations.CheckResult
	askStationHolder(context.Context, state.Attachment, stations.HolderCheck) probe.Presence
	resendRequest(context.Context, state.Attachment, stations.Request) (hasLeft bool)
	releaseStationLease(context.Context, state.Attachment, dhcp.Lease)
}

// guestPorts owns the state of all watched ports. Whatever happens to a port changes its state under one mutex, and puts it
// into one queue. The queue's only reader starts the jobs that are due, and never waits for them.
type guestPorts struct {
	runner      jobRunner
	attachments *state.Store
	// watcher has a port for each NIC, by the attachment's key, and one for each station, by stationKey.
	watcher *watcher.Watcher
	log     *slog.Logger
	// neighbor is called with the IPv6 observations at the ports of guests that run here.
	neighbor func(watcher.Observation)
	// now returns the time by the keeper's clock.
	now func() time.Time
	// leaseOf is needed only for guests that OVN answers, and for those with stations or several NICs.
	leaseOf state.LeaseFunc
	// askGuest is Prober.AskGuest. Only jobs call it.
	askGuest func(context.Context, probe.GuestQuestion) (probe.Answers, error)
	servers  *dhcpservers.Table
	// restart is Config.RestartPort.
	restart func(key string)
	// queue holds the keys of the ports that may have work to do.
	queue workqueue.TypedDelayingInterface[string]
	jobs  sync.WaitGroup

	mu    sync.Mutex
	ports map[string]*guestPort // by the attachment's key
}

func newGuestPorts(runner jobRunner, opener links.Opener, attachments *state.Store, now func() time.Time, neighbor func(watcher.Observation), log *slog.Logger) *guestPorts {
	g := &guestPorts{
		runner: runner, attachments: attachments, now: now, neighbor: neighbor, log: log,
		queue: workqueue.NewTypedDelayingQueue[string](), ports: map[string]*guestPort{}, servers: dhcpservers.NewTable(now),
	}
	g.watcher = opener.NewWatcher(watcher.Config{Report: g.handleObservation, Now: now, Log: log})
	return g
}

// add adds a port, in place of any with the same key. Its frames are watched unless wire is nil.
func (g *guestPorts) add(p *guestPort, wire *watcher.Port) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(p.key)
	if wire != nil {
		if err := g.watcher.Watch(*wire); err != nil {
			return err
		}
	}
	g.ports[p.key] = p
	if p.stations != nil {
		g.watchStations(p, p.stations.MACs())
	}
	g.queue.Add(p.key)
	return nil
}

// stopWatching forgets a port, if there is one with that key, and cancels its jobs.
func (g *guestPorts) stopWatching(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(key)
}

// remove is stopWatching for a caller that holds g.mu.
func (g *guestPorts) remove(key string) {
	p := g.ports[key]
	if p == nil {
		return
	}
	g.watcher.Forget(key)
	g.watchStations(p, nil)
	if p.cancelJobs != nil {
		p.cancelJobs()
	}
	delete(g.ports, key)
}

// update calls change with a port and the time, and queues the port. It does nothing if there is no such port.
func (g *guestPorts) update(key string, change func(p *guestPort, now time.Time)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.ports[key]; p != nil {
		change(p, g.now())
		g.queue.Add(key)
	}
}

// handleObservation passes what the watcher has seen to the state machine that it is meant for. It must not block, since
// the watcher waits for it.
func (g *guestPorts) handleObservation(o watcher.Observation) {
	key, station, _ := strings.Cut(o.Key, " ")
	g.log.Debug("observed traffic at a guest's port", "key", o.Key, "what", fmt.Sprintf("%T %[1]v", o.Seen))
	switch o.Seen.(type) {
	case watcher.ForeignMAC, watcher.VirtualARP, watcher.ServerTraffic:
		return // package drops reports these
	case watcher.Unicast:
		g.update(key, func(p *guestPort, _ time.Time) {
			if c := p.leaseClients[station]; c != nil && !p.state.Unseen { // Behind a virtual function, a later request may be the answered one.
				c.NoteUnicast()
			}
		})
		return
	}
	g.update(key, func(p *guestPort, _ time.Time) {
		if mayShowUse(o.Seen, p.provisional) {
			p.provisional = netip.Addr{}
		}
		if c := p.leaseClients[station]; c != nil {
			c.NoteARP(o)
			if s := p.clients()[station]; s != nil {
				c.Search.NoteFrame(o.At, *s, o.Seen)
			}
		}
		if configuresAddress(o.Seen) {
			g.restartDetourChecks(p)
		}
		addr, isUsed := usedAddress(o.Seen)
		switch {
		case !p.awaited && isUsed && g.isSharedAddress(key, station, addr):
			p.onSharedAddressUsed(o.At, addr)
		case station == "":
			g.handleNICObservation(p, o)
		case p.stations != nil:
			if s := p.clients()[station]; s != nil {
				p.client(o.At, station).NoteFrame(o.At, *s, o.Seen)
			}
			p.stations.OnSighting(o.At, station, o.Seen)
		}
		g.noteGrant(p, station, o.Seen)
	})
}

// handleNICObservation handles an observation that is not about a known station.
func (g *guestPorts) handleNICObservation(p *guestPort, o watcher.Observation) {
	isIPv6 := false
	isDroppedProbe := false
	switch seen := o.Seen.(type) {
	case watcher.Gone:
		// A DEL follows. If the node was restarted, the daemon tears the attachment down without one.
		g.log.Info("interface of a guest's port is gone", "key", p.key)
		g.remove(p.key)
		return
	case watcher.NewClient:
		if p.stations != nil {
			p.stations.OnNewClient(o.At, seen.MAC.String(), seen.Frame)
		}
		return
	case watcher.Neighbor:
		isIPv6 = true
		isDroppedProbe = seen.Tentative && p.enabling
	case watcher.Taken:
		isIPv6 = true
	}
	isForAdoption := false
	if p.mayAdopt() {
		isForAdoption = p.showToAdoption(o.At, o.Seen)
	}
	switch {
	case isForAdoption, isDroppedProbe:
	case isIPv6 && !p.awaited:
		g.neighbor(o)
	default:
		p.handleSighting(o.At, o.Seen)
	}
}

// run advances the queued ports until ctx ends. It returns when all jobs have ended.
func (g *guestPorts) run(ctx context.Context) error {
	context.AfterFunc(ctx, g.queue.ShutDown)
	defer g.jobs.Wait()
	for {
		key, _ := g.queue.Get()
		if err := ctx.Err(); err != nil {
			return err
		}
		g.advance(ctx, key)
		g.queue.Done(key)
	}
}

// advance runs a port's timers, starts the jobs that are due, and queues the port for when the next thing is due.
func (g *guestPorts) advance(ctx context.Context, key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.ports[key]
	if p == nil || p.isBroken {
		return
	}
	if p.jobContext == nil {
		p.jobContext, p.cancelJobs = context.WithCancel(ctx)
	}
	p.isBroken = !g.contain("guest", key, func() { g.queue.AddAfter(key, g.runSteps(p)) })
}

// contain calls do, and returns false if that panics. The port may then wait for a job that never finishes, so it is
// restarted.
func (g *guestPorts) contain(work, key string, do func()) bool {
	if g.attachments.Panics.Do(work, key, do) == nil {
		return true
	}
	g.restart(key)
	return false
}

// runSteps advances all state machines of a port, and returns the time until one of them is due.
func (g *guestPorts) runSteps(p *guestPort) time.Duration {
	// Each step returns when it is next due, or the zero Time. The last one writes what the others have changed.
	steps := []func(*guestPort, time.Time) time.Time{
		g.advanceArrivalCheck, g.advanceSwitchover, g.advanceMoveChecks, g.advanceDetour,
		g.advanceAnnouncement, g.advanceLease, g.advanceRenewal, g.advanceSearch, g.advanceClaimCheck,
		g.advanceAdoption, g.advanceKeptLease, g.advanceStations, g.advanceTask,
	}
	now, sleep := g.now(), longestSleep
	for _, step := range steps {
		if next := step(p, now); !next.IsZero() {
			sleep = min(sleep, next.Sub(now))
		}
	}
	return sleep
}

// advanceLease runs the timers of the guest's own lease.
func (g *guestPorts) advanceLease(p *guestPort, now time.Time) time.Time {
	if p.awaited {
		return time.Time{}
	}
	p.updateRenewal(now)
	if duetime.IsDue(now, p.state.Deadline()) {
		p.applySighting(now, watcher.Tick{})
	}
	return p.state.Deadline()
}

// start runs a job in the background, with the attachment's present record, and returns the function that cancels it. A job
// changes its port only through finish.
func (g *guestPorts) start(p *guestPort, job func(context.Context, state.Attachment)) context.CancelFunc {
	return g.startWithTimeout(p, jobTimeout, job)
}

func (g *guestPorts) startWithTimeout(p *guestPort, timeout time.Duration, job func(context.Context, state.Attachment)) context.CancelFunc {
	ctx, cancel := context.WithTimeout(p.jobContext, timeout)
	g.jobs.Go(func() {
		defer cancel()
		if a, ok := g.attachments.Get(p.key); ok {
			g.contain("job", p.key, func() { job(ctx, a) })
		}
	})
	return cancel
}

// finish applies the result of a job, unless its port is gone, or a later ADD with the same key has replaced it.
func (g *guestPorts) finish(p *guestPort, apply func(now time.Time)) {
	g.update(p.key, func(current *guestPort, now time.Time) {
		if current == p {
			apply(now)
		}
	})
}
