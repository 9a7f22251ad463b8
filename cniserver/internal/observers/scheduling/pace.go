// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// clusterRate is how many Leases all nodes together write in a second, and how many searches they make while none is answered.
	clusterRate = 25
	// These limit a node's searches for all segments together.
	searchesPerSecond = 0.5
	searchBurst       = 20
	// passMemory is how long a passed challenge shows that not all nodes have this node's fault.
	passMemory = 2 * time.Minute
)

// pace keeps a node within its share of clusterRate. The first write and search after a quiet time don't wait.
type pace struct {
	nodes    func(context.Context) int
	searches *rate.Limiter

	mu                   sync.Mutex
	lastSearch, lastPass time.Time
}

func newPace(nodes func(context.Context) int) *pace {
	return &pace{nodes: nodes, searches: rate.NewLimiter(searchesPerSecond, searchBurst)}
}

func (p *pace) share(ctx context.Context) time.Duration {
	return time.Duration(p.nodes(ctx)) * time.Second / clusterRate
}

// pause returns the least time between two writes of a Lease, and between two reads of a reference node's.
func (p *pace) pause(ctx context.Context) time.Duration { return max(writePause, p.share(ctx)) }

// maySearch takes a turn if there is one.
func (p *pace) maySearch(ctx context.Context) bool {
	share := p.share(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	mayBeShared := time.Since(p.lastPass) > passMemory
	if mayBeShared && time.Since(p.lastSearch) < share || !p.searches.Allow() {
		return false
	}
	p.lastSearch = time.Now()
	return true
}

func (p *pace) onPassedChallenge() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastPass = time.Now()
}
