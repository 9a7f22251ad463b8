// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

const (
	// bindWithin is how long OVN may take to bind a port before that is reported as a problem.
	bindWithin = 10 * time.Second
	// relearnAfter is how long an accepted address may take to reach the annotation. If it is heard
	// after that, it is accepted again.
	relearnAfter = 5 * time.Second
	// recallAfter is when a refused address is looked at again. The guest won't repeat it, and the
	// port that had it may be gone by then.
	recallAfter = 10 * time.Second
	// writeTimeout limits a write to an annotation or to the southbound database.
	writeTimeout = 10 * time.Second
)

// southbound is what the loop needs of OVN's southbound database.
type southbound interface {
	Binding(port string) (b sbdb.Binding, known bool)
	HasVXLAN() (has, known bool)
	MACBindings(routerPort, mac string) []sbdb.MACBinding
	SetLearners(routerPorts []string)
	RemoveMACBindings(ctx context.Context, observed ...sbdb.MACBinding) error
	ForgetMACElsewhere(ctx context.Context, mac string, switchKey, portKey int) error
	ForgetStaleNeighbor(ctx context.Context, routerPort string, ip netip.Addr, before time.Time) error
}

// databasePair is a Database that brings its southbound database along, as the one in the simulation of a cluster does.
type databasePair interface {
	southbound
	// WatchMACBindings calls observed for each MAC binding, now and after each change.
	WatchMACBindings(observed func(routerPort, mac string))
}

func hasSouthbound(db Database) bool {
	_, has := db.(databasePair)
	return has
}

// observedMAC is a MAC address that a learner has heard.
type observedMAC struct{ routerPort, mac string }

// learningState handles the addresses that OVN learns. All of it runs in the loop, except the writes.
type learningState struct {
	sb       southbound // nil if it is not watched
	annotate AnnotatePod
	tasks    *tasks
	networks map[string]string // by the router port of their learner
	accepted map[rowgroup.Key]acceptance
	recalls  map[observedMAC]recall
	expiries map[observedMAC]*time.Timer // see ageMACBindings
	unbound  map[rowgroup.Key]time.Time  // since when ports have not been bound
	keyCheck time.Time                   // see nextKeyCheck
}

// recall says when to look again at what was heard of a MAC address, because it was
// refused, was put off or couldn't be written.
type recall struct {
	at time.Time
	// port had the MAC address then; the zero key if no port had.
	port rowgroup.Key
}

func newLearning(annotate AnnotatePod) learningState {
	return learningState{
		annotate: annotate,
		tasks:    newTasks(),
		networks: map[string]string{},
		accepted: map[rowgroup.Key]acceptance{},
		recalls:  map[observedMAC]recall{},
		expiries: map[observedMAC]*time.Timer{},
		unbound:  map[rowgroup.Key]time.Time{},
	}
}

// acceptance is an accepted address that is on its way into an annotation.
type acceptance struct {
	addr netip.Addr
	at   time.Time
	// failed means that the address couldn't be written.
	failed bool
}

// setLearners makes the view of the southbound database watch the learners of all networks.
func (l *loop) setLearners() {
	if l.learning.sb == nil {
		return
	}
	clear(l.learning.networks)
	for _, network := range l.state.Learner().Networks() {
		l.learning.networks[podnet.LearnerPortName(network)] = network
	}
	l.learning.sb.SetLearners(slices.Collect(maps.Keys(l.learning.networks)))
}

// reconcileMACBindings looks at the MAC addresses that learners have heard, and again at those whose recall is due.
func (l *loop) reconcileMACBindings(now time.Time, all map[observedMAC]bool) {
	for h, r := range l.learning.recalls {
		if !now.Before(r.at) {
			all[h] = true
		}
	}
	useless := map[observedMAC][]sbdb.MACBinding{}
	for h := range all {
		if l.panics.Do("learn", h.mac, func() { l.reconcileObserved(now, h, useless) }) != nil {
			delete(l.learning.recalls, h) // it would be due at once, again and again
		}
	}
	if len(useless) > 0 {
		l.learning.tasks.add("useless", func(ctx context.Context) { l.unlearn(ctx, useless) })
	}
}

// reconcileObserved acts on the MAC bindings of one MAC address, and adds those to useless that should be removed.
func (l *loop) reconcileObserved(now time.Time, h observedMAC, useless map[observedMAC][]sbdb.MACBinding) {
	var c learning.BindingDecision
	var bindings []sbdb.MACBinding
	network, ok := l.learning.networks[h.routerPort]
	if ok {
		bindings = l.learning.sb.MACBindings(h.routerPort, h.mac)
		c = l.state.Learner().EvaluateBindings(now, network, h.mac, bindings)
	}
	// Expired bindings have counted once more: their chassis' clock may be slow.
	c.Useless = append(c.Useless, l.ageMACBindings(now, h, bindings)...)
	if before := l.learning.recalls[h].port; before != c.Port && before != (rowgroup.Key{}) {
		l.setProblems(before, observedOf(before), nil)
		delete(l.learning.accepted, before)
	}
	delete(l.learning.recalls, h)
	if len(c.Useless) > 0 {
		useless[h] = c.Useless
	}
	if c.Port != (rowgroup.Key{}) {
		l.act(now, h, c)
	}
}

// forget removes what learners have heard of a pod's guest and is no longer true: of addresses that the guest has
// given up, and all if the guest is gone. The loop looks at the rest again, since it can mean something else now. A
// new session with the southbound database reports all rows, and must not come to other conclusions.
func (l *loop) forget(guests []learning.GuestUpdate) {
	if l.learning.sb == nil {
		return
	}
	for _, guest := range guests {
		l.state.Learner().RecordUpdate(time.Now(), guest)
		h := observedMAC{podnet.LearnerPortName(guest.Network), guest.MAC}
		useless, others := collections.Partition(l.learning.sb.MACBindings(h.routerPort, h.mac), guest.Outdates)
		if len(useless) > 0 {
			l.learning.tasks.add("useless", func(ctx context.Context) { l.unlearn(ctx, map[observedMAC][]sbdb.MACBinding{h: useless}) })
		}
		at := time.Now().Add(minRetry) // when the rows have followed the pod
		if r, due := l.learning.recalls[h]; len(others) > 0 && (!due || at.Before(r.at)) {
			l.learning.recalls[h] = recall{at, r.port}
		}
	}
}

// observedOf names the source of problems with what a port's guest claims.
func observedOf(k rowgroup.Key) string { return "observed/" + k.String() }

// act acts on a conclusion about a port.
func (l *loop) act(now time.Time, h observedMAC, c learning.BindingDecision) {
	from := observedOf(c.Port)
	l.state.Learner().RecordLearned(now, c.Port, c.Learned)
	if c.Rejected != "" || c.Waits {
		l.learning.recalls[h] = recall{now.Add(recallAfter), c.Port}
	}
	if c.Rejected != "" {
		refusal := problem.New(object.Pod(c.Port.PodName()), podevent.AddressRefused, fmt.Sprintf("attachment %s: %s", c.Port.NADKey(), c.Rejected))
		l.setProblems(c.Port, from, []problem.Problem{refusal.With(c.Conflict)})
		return
	}
	l.setProblems(c.Port, from, nil)
	if c.Flood {
		l.state.Learner().IgnoreFloodingPort(now, c.Port)
	}
	if !c.Accept.IsValid() {
		return
	}
	last := l.learning.accepted[c.Port]
	same := last.addr == c.Accept.Addr()
	if same && !last.failed && now.Sub(last.at) < relearnAfter {
		return
	}
	if !same || !last.failed {
		l.state.Learner().RecordAddressChange(now, c.Port)
	}
	maps.DeleteFunc(l.learning.accepted, func(_ rowgroup.Key, a acceptance) bool { return now.Sub(a.at) >= grants.ChangeWindow })
	l.learning.accepted[c.Port] = acceptance{addr: c.Accept.Addr(), at: now}
	l.log.Info("address learned", "pod", c.Port.PodName(), "nad", c.Port.NADKey(), "address", c.Accept)
	e := l.entryEdit(c.Port, c.Edit)
	e.done = func(err error) {
		if err != nil {
			l.recallUnwritten(c.Port, h)
			return
		}
		l.learning.tasks.add(c.Port.String(), func(ctx context.Context) { l.unlearn(ctx, map[observedMAC][]sbdb.MACBinding{h: c.Superseded}) })
	}
	l.setEdit(c.Port, learnedAddressEdit, e)
}

// unlearn removes MAC bindings from learners. It runs beside the loop.
func (l *loop) unlearn(ctx context.Context, observed map[observedMAC][]sbdb.MACBinding) {
	writing, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	all := slices.Concat(slices.Collect(maps.Values(observed))...)
	for some := range slices.Chunk(all, 500) {
		err := l.learning.sb.RemoveMACBindings(writing, some...)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.log.Warn("can't process what OVN has learned from ARP; trying again", "err", err)
			l.pending.call(func(Database) { l.recallUnwritten(rowgroup.Key{}, slices.Collect(maps.Keys(observed))...) })
			return
		}
	}
}

// recallUnwritten makes the loop look again at what could not be written. port is the port that it was about, or the
// zero key.
func (l *loop) recallUnwritten(port rowgroup.Key, all ...observedMAC) {
	if a, ok := l.learning.accepted[port]; ok {
		a.failed = true
		l.learning.accepted[port] = a
	}
	for _, h := range all {
		l.learning.recalls[h] = recall{time.Now().Add(minRetry), cmp.Or(port, l.learning.recalls[h].port)}
	}
}

// bound reports whether OVN has bound a port to a chassis. The northbound database decides if the
// southbound one is not watched or doesn't know the port.
func (l *loop) bound(k rowgroup.Key) bool {
	if l.learning.sb != nil {
		if b, known := l.learning.sb.Binding(k.PortName()); known {
			return b.Bound()
		}
	}
	return l.state.PortUp(k)
}

// bindingProblems returns a problem if a port is not bound on the chassis where it should be. An
// unbound port is a problem only after bindWithin.
func (l *loop) bindingProblems(now time.Time, k rowgroup.Key, want nbdb.Rows) []problem.Problem {
	if l.learning.sb == nil || !k.IsPort() || len(want.Ports) == 0 {
		delete(l.learning.unbound, k)
		return nil
	}
	port := want.Ports[0]
	chassis := port.Options["requested-chassis"]
	b, known := l.learning.sb.Binding(port.Name)
	recorded := l.recordedProblem(k, podevent.PortNotBound) // perhaps before a restart, which must not withdraw it
	if !known {
		return append(recorded, l.tunnelKeyProblems(now, k)...)
	}
	if b.On(chassis) {
		delete(l.learning.unbound, k)
		return nil
	}
	trouble := func(format string, args ...any) []problem.Problem {
		message := fmt.Sprintf("port %s of attachment %s should be bound on chassis %s, but ", port.Name, k.NADKey(), chassis) + fmt.Sprintf(format, args...)
		return []problem.Problem{problem.New(object.Pod(k.PodName()), podevent.PortNotBound, message).With(podevent.Fact{Attachment: k.NADKey()})}
	}
	if b.Bound() {
		return trouble("is bound on chassis %s (%s)", b.Chassis, b.Hostname)
	}
	if l.unboundFor(now, k) < bindWithin {
		return recorded
	}
	if l.zone.lacksChassis(chassis) {
		return trouble("is still unbound after %v: the southbound database has no such chassis", bindWithin)
	}
	return trouble("is still unbound after %v", bindWithin)
}

// unboundFor returns how long a port has been unbound. It has the loop look again when that reaches bindWithin.
func (l *loop) unboundFor(now time.Time, k rowgroup.Key) time.Duration {
	if l.learning.unbound[k].IsZero() {
		l.learning.unbound[k] = now
	}
	since := l.learning.unbound[k]
	if wait := bindWithin - now.Sub(since); wait > 0 {
		l.state.DueAt(k, now.Add(wait))
	}
	return now.Sub(since)
}

// ageMACBindings returns the expired bindings of a MAC address, and wakes the loop when the next one
// expires. Every pod on a learner's network has bindings, so each MAC address gets a timer: recalls are
// searched in every round.
func (l *loop) ageMACBindings(now time.Time, h observedMAC, bindings []sbdb.MACBinding) []sbdb.MACBinding {
	if timer, ok := l.learning.expiries[h]; ok {
		timer.Stop()
		delete(l.learning.expiries, h)
	}
	expired, next := learning.ExpiredMACBindings(now, bindings)
	if next.IsZero() {
		return expired
	}
	pending := l.pending // the timer may outlive the loop
	l.learning.expiries[h] = time.AfterFunc(next.Sub(now), func() { pending.addObserved(h.routerPort, h.mac) })
	return expired
}
