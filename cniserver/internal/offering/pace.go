// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// clusterRate is how many Leases all nodes together write in a second, and how many searches they make while none is answered.
	clusterRate = 25
	// countInterval is the least time between two counts of the Nodes.
	countInterval = 10 * time.Minute
	// These limit a node's searches for all segments together.
	searchesPerSecond = 0.5
	searchBurst       = 20
	// passMemory is how long a passed challenge shows that not all nodes have this node's fault.
	passMemory = 2 * time.Minute
)

// pace keeps a node within its share of clusterRate. The first write and search after a quiet time don't wait.
type pace struct {
	api      API
	searches *rate.Limiter
	counted  time.Time

	mu                   sync.Mutex
	share                time.Duration
	lastSearch, lastPass time.Time
}

func newPace(api API) *pace {
	return &pace{api: api, searches: rate.NewLimiter(searchesPerSecond, searchBurst)}
}

// update counts the Nodes by reading one of them. If that fails, the previous count stays. Only the leaseWriter calls it.
func (p *pace) update(ctx context.Context) {
	if time.Since(p.counted) < countInterval {
		return
	}
	list, err := p.api.ListNodes(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return
	}
	p.counted = time.Now()
	nodes := int64(len(list.Items))
	if list.RemainingItemCount != nil {
		nodes += *list.RemainingItemCount
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.share = time.Duration(nodes) * time.Second / clusterRate
}

// pause returns the least time between two writes of a Lease, and between two reads of a witness's.
func (p *pace) pause() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(writePause, p.share)
}

// maySearch takes a turn if there is one.
func (p *pace) maySearch() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	mayBeShared := time.Since(p.lastPass) > passMemory
	if mayBeShared && time.Since(p.lastSearch) < p.share || !p.searches.Allow() {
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
