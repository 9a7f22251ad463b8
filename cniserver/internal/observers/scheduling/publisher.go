// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/migrate"
)

const (
	// roomInterval is how often the bridge mappings and the ports are read from the daemon's copy of the database.
	roomInterval = 3 * time.Second
	// writePause is the least time between two writes, in which the changes of all segments add up.
	writePause = 2 * time.Second
	// requestTimeout limits a request to the API or to Open vSwitch.
	requestTimeout = 20 * time.Second
)

// publisher is the only writer of the Node. It also starts and stops the testers.
type publisher struct {
	*Offerer
	running *errgroup.Group
	// challenges starts their watch with the first tester.
	challenges sync.Once
	demand     demand
	// mapped has the segments that have a bridge, or have just lost it.
	mapped map[state.Segment]*mappedSegment
	// reports are the latest ones. At first they are those that the previous daemon has left.
	reports noderesource.Reports
	// faultSeen is when the node was last known to have a lasting fault that keeps it from attaching pods.
	faultSeen time.Time
}

type mappedSegment struct {
	room     portlimit.Room
	lastSeen time.Time
	// stop ends the segment's tester, if it has one.
	stop func()
}

func newPublisher(o *Offerer, running *errgroup.Group) *publisher {
	return &publisher{Offerer: o, running: running, demand: demand{api: o.cfg.API}, mapped: map[state.Segment]*mappedSegment{}}
}

func (p *publisher) run(ctx context.Context) error {
	failures := 0
	for {
		var again <-chan time.Time
		if networks, _ := p.nads.segments(); len(networks)+len(p.reports)+failures > 0 {
			again = time.After(roomInterval - writePause)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.changed:
		case <-again:
		}
		err := panics.FromContext(ctx).Try("offer resources", "Node "+p.cfg.Node, func() error { return p.publish(ctx) })
		switch {
		case err == nil:
			failures = 0
		case ctx.Err() == nil:
			failures++
			p.cfg.Log.Warn("can't update the network resources that the node offers; will retry", "err", err)
		}
		if err := backoff.Sleep(ctx, backoff.Delay(writePause, 30*time.Second, failures)); err != nil {
			return err
		}
	}
}

func (p *publisher) publish(ctx context.Context) error {
	node := p.node.Load()
	networks, isSynced := p.nads.segments()
	if node == nil || !isSynced {
		return nil
	}
	if p.reports == nil {
		if err := p.lease.load(ctx); err != nil {
			return err
		}
		p.reports = noderesource.Restore(node, migrate.TestsLease(node, p.lease.present.Load()))
	}
	switch since := p.cfg.FaultSince(); {
	case since.IsZero() || len(networks) == 0:
		if err := p.readRooms(ctx, networks); err != nil {
			return fmt.Errorf("read the node's bridges and ports: %w", err)
		}
	case time.Since(since) < settleTime && !p.isUnready():
		return nil // It may be a restart of Open vSwitch or OVN, so no offer begins or ends.
	default:
		p.faultSeen = time.Now()
	}
	isUnready := p.isUnready()
	reports := noderesource.Reports{}
	capacities := amounts{}
	full := amounts{}
	for on := range networks {
		name := noderesource.NameOf(on)
		reports[name] = p.dated(name, p.reportOn(name, p.mapped[on], isUnready))
		switch reports[name].Withheld {
		case "":
			capacities[name] = int64(p.mapped[on].room.Capacity)
		case noderesource.Full:
			full[name] = int64(p.mapped[on].room.Capacity)
		}
	}
	p.reports = reports
	p.site.adjustPace(reports)
	p.lease.want(reports.Lease(node))
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	quantities, err := p.demand.quantities(ctx, node, capacities, full)
	if err != nil {
		return err
	}
	patch := patchFor(node, quantities, reports.ForNode(node))
	if patch == nil {
		return nil
	}
	return p.cfg.API.PatchNodeStatus(ctx, node.Name, patch)
}

// readRooms brings p.mapped and the testers up to date.
func (p *publisher) readRooms(ctx context.Context, networks map[state.Segment][]string) (err error) {
	var rooms map[state.Segment]portlimit.Room
	if len(networks) > 0 {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		rooms, err = p.cfg.Rooms(limited, networks)
	}
	if err != nil {
		return err
	}
	for on, room := range rooms {
		if p.mapped[on] == nil {
			p.mapped[on] = &mappedSegment{stop: p.startTester(ctx, on)}
		}
		p.mapped[on].room = room
		p.mapped[on].lastSeen = time.Now()
	}
	maps.DeleteFunc(p.mapped, func(on state.Segment, s *mappedSegment) bool {
		isGone := networks[on] == nil || time.Since(s.lastSeen) > settleTime+roomInterval
		if isGone {
			s.stop()
		}
		return isGone
	})
	return nil
}

// startTester leaves out layer2 networks. All nodes reach their site through one gateway node, so no VLAN sets them apart.
func (p *publisher) startTester(ctx context.Context, on state.Segment) (stop func()) {
	if p.cfg.NoProbes || !on.HasOutsideHosts() {
		return func() {}
	}
	name := noderesource.NameOf(on)
	t := newTester(p.Offerer, on, initialReport(p.reports, name))
	p.testers.Store(name, t)
	testing, cancel := context.WithCancel(ctx)
	p.running.Go(func() error {
		t.run(testing)
		return nil
	})
	p.challenges.Do(func() { p.running.Go(func() error { return p.followLeases(ctx) }) })
	return func() {
		cancel()
		p.testers.Delete(name)
	}
}

// initialReport returns what a new tester knows from an earlier one.
func initialReport(earlier noderesource.Reports, name corev1.ResourceName) noderesource.Report {
	r, exists := earlier[name]
	r.Challenge = noderesource.Challenge{}
	switch {
	case exists && isConnected(r):
		r.Withheld = ""
	case r.Withheld != noderesource.CutOff:
		return noderesource.Report{Withheld: noderesource.Testing}
	}
	return r
}

// isUnready reports whether the node has a lasting fault, or a repair that is too new to count.
func (p *publisher) isUnready() bool { return time.Since(p.faultSeen) < settleInterval }

func (p *publisher) reportOn(name corev1.ResourceName, s *mappedSegment, isUnready bool) (r noderesource.Report) {
	switch t := p.testerOf(name); {
	case t != nil:
		r = t.current()
	case s == nil && isUnready:
		r = p.reports[name] // The bridges have not been read.
	case s == nil:
		r.Withheld = noderesource.NoMapping
	}
	switch {
	case isUnready && (isConnected(r) || r.Withheld == noderesource.Testing):
		r.Withheld = noderesource.DaemonNotReady
	case r.Withheld == "" && s.room.IsFull:
		r.Withheld = noderesource.Full
	}
	return r
}

// dated sets a report's Since, and logs a new reason.
func (p *publisher) dated(name corev1.ResourceName, r noderesource.Report) noderesource.Report {
	if previous, exists := p.reports[name]; exists && previous.Withheld == r.Withheld {
		r.Since = previous.Since
		return r
	}
	r.Since = time.Now().UTC().Truncate(time.Second)
	switch r.Withheld {
	case "":
		p.cfg.Log.Info("offering a network resource", "resource", name)
	case noderesource.CutOff:
		p.cfg.Log.Warn("withholding a network resource, because the physical network answers another node but not this one", "resource", name, "witness", r.AnsweredNode, "peer", r.Missed.String())
	default:
		p.cfg.Log.Info("withholding a network resource", "resource", name, "reason", r.Withheld)
	}
	return r
}

// patchFor returns the JSON merge patch that gives a Node exactly these resources and reports of ours, or nil if it has them.
// The kubelet would copy the capacity to the allocatable resources, but only seconds later, and only if it runs.
func patchFor(node *corev1.Node, quantities amounts, reports noderesource.Reports) []byte {
	wanted := map[string]string{}
	if len(reports) > 0 {
		wanted[noderesource.Annotation] = reports.Format()
	}
	annotations := changes(node.Annotations, wanted, func(key string) bool { return key == noderesource.Annotation })
	labels := changes(node.Labels, nil, noderesource.IsOurLabel) // This removes those of v0.7.0.
	capacity := changes(amountsOf(node.Status.Capacity), quantities, noderesource.IsOurs[corev1.ResourceName])
	allocatable := changes(amountsOf(node.Status.Allocatable), quantities, noderesource.IsOurs[corev1.ResourceName])
	if len(annotations)+len(labels)+len(capacity)+len(allocatable) == 0 {
		return nil
	}
	patch, _ := json.Marshal(map[string]any{ // Strings and numbers can always be encoded.
		"metadata": map[string]any{"annotations": annotations, "labels": labels},
		"status":   map[string]any{"capacity": capacity, "allocatable": allocatable},
	})
	return patch
}

// changes returns the merge patch for our keys of a map. It is never nil, which would remove the whole map.
func changes[K, V comparable](present, wanted map[K]V, isOurs func(K) bool) map[K]*V {
	patch := map[K]*V{}
	for key := range present {
		if _, isWanted := wanted[key]; !isWanted && isOurs(key) {
			patch[key] = nil
		}
	}
	for key, value := range wanted {
		if old, exists := present[key]; !exists || old != value {
			patch[key] = &value
		}
	}
	return patch
}

func amountsOf(list corev1.ResourceList) amounts {
	all := amounts{}
	for name, quantity := range list {
		all[name] = quantity.Value()
	}
	return all
}
