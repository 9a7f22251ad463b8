// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// pending has what must be looked at again. The source and the database sessions fill it while the
// loop works, and the loop empties it. What arrives during a transaction goes into the next one.
type pending struct {
	mu     sync.Mutex
	events events
	// taken is when the first of the events came that the loop is working on, or the zero Time.
	taken time.Time
	wake  chan struct{} // holds a token while something is pending

	synced    chan struct{} // closed once the source has named all existing objects
	setSynced func()
}

// events has what has happened since the loop last looked.
type events struct {
	objects  map[object.Ref]bool
	keys     map[rowgroup.Key]bool
	all      bool      // look at everything
	first    time.Time // when the first event came
	observed map[observedMAC]bool
	// calls come from what runs beside the loop. The loop makes them before it looks at anything.
	calls []func(Database)
}

func newEvents() events {
	return events{objects: map[object.Ref]bool{}, keys: map[rowgroup.Key]bool{}, observed: map[observedMAC]bool{}}
}

func newPending() *pending {
	synced := make(chan struct{})
	return &pending{events: newEvents(), wake: make(chan struct{}, 1), synced: synced, setSynced: sync.OnceFunc(func() { close(synced) })}
}

func (p *pending) addObject(kind, namespace, name string) {
	p.add(func(e *events) { e.objects[object.Ref{Kind: kind, Namespace: namespace, Name: name}] = true })
}

// addOwner adds the group that a row names as its owner.
func (p *pending) addOwner(owner string) {
	if k, ok := rowgroup.Parse(owner); ok {
		p.add(func(e *events) { e.keys[k] = true })
	}
}

func (p *pending) addAll() { p.add(func(e *events) { e.all = true }) }

// addObserved adds a MAC address that a learner has heard.
func (p *pending) addObserved(routerPort, mac string) {
	p.add(func(e *events) { e.observed[observedMAC{routerPort, mac}] = true })
}

// call has the loop call f between two rounds, while there is a session.
func (p *pending) call(f func(Database)) {
	p.add(func(e *events) { e.calls = append(e.calls, f) })
}

func (p *pending) add(note func(e *events)) {
	p.mu.Lock()
	note(&p.events)
	if p.events.first.IsZero() {
		p.events.first = time.Now()
	}
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// takeObjects is take for the objects alone.
func (p *pending) takeObjects() map[object.Ref]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	objects := p.events.objects
	p.events.objects = map[object.Ref]bool{}
	return objects
}

func (p *pending) take() events {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.events
	p.events = newEvents()
	p.taken = cmp.Or(e.first, time.Now())
	return e
}

// finish notes that the loop has handled what it has taken.
func (p *pending) finish() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken = time.Time{}
}

// lag returns how long the oldest event has waited that the loop has not finished with.
func (p *pending) lag() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(cmp.Or(p.taken, p.events.first, time.Now()))
}
