// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ShortestGap is the time between two turns in a small cluster, and between two urgent ones in any.
	ShortestGap = 100 * time.Millisecond
	// The nodes of a cluster with more than smallCluster of them have clusterRate turns a second together. A smaller cluster can
	// afford more, since each write goes to few watchers.
	smallCluster, clusterRate = 20, 50
	// A count of the nodes is used for countLifetime, and a failed one is repeated after countRetry.
	countLifetime, countRetry, countTimeout = 5 * time.Minute, 30 * time.Second, 2 * time.Second
	// turnLifetime is how long a turn that has come can still be used.
	turnLifetime = 5 * time.Second
)

// nodeCounter is an optional interface of cniserver.Pods.
type nodeCounter interface {
	CountNodes(context.Context) (int, error)
}

// clusterSize counts the nodes once, and then only when there is something to report.
type clusterSize struct {
	counter nodeCounter // nil if the API can't count
	log     *slog.Logger
	nodes   atomic.Int64

	mu        sync.Mutex
	nextCount time.Time
}

// gap returns the time between two turns of this node.
func (c *clusterSize) gap(ctx context.Context) time.Duration {
	nodes := c.get(ctx)
	if nodes <= smallCluster {
		return ShortestGap
	}
	return time.Duration(nodes) * time.Second / clusterRate
}

func (c *clusterSize) get(ctx context.Context) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counter != nil && !time.Now().Before(c.nextCount) {
		c.count(ctx)
	}
	return int(c.nodes.Load())
}

func (c *clusterSize) count(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), countTimeout) // Other callers need the result too.
	defer cancel()
	nodes, err := c.counter.CountNodes(ctx)
	if err != nil {
		c.log.Info("can't count the cluster's nodes; keeping the pace of reports", "nodes", c.nodes.Load(), "err", err)
		c.nextCount = time.Now().Add(countRetry)
		return
	}
	c.nodes.Store(int64(max(nodes, 1)))
	c.nextCount = time.Now().Add(countLifetime)
}

// CountNodesOnce makes sure that there is a count before a fault, during which the API may be too slow for one.
func (w *Writer) CountNodesOnce(ctx context.Context) {
	if w.size.nodes.Load() == 0 {
		w.size.get(ctx)
	}
}

// ClusterSize returns a recent count of the nodes, or 0 if there has never been one.
func (w *Writer) ClusterSize(ctx context.Context) int { return w.size.get(ctx) }

// IsClusterLarge reports whether the node has to share the rate of its reports with the other nodes.
func (w *Writer) IsClusterLarge(ctx context.Context) bool { return w.size.get(ctx) > smallCluster }

// Turns spreads out writes that only inform people. A fault of the site causes them for all pods, on all nodes at once.
type Turns struct {
	size *clusterSize
	// origin is the time from which the turns are counted. It is random, so that those of different nodes don't coincide.
	origin time.Time

	mu    sync.Mutex
	byKey map[string]turn
}

type turn struct {
	key, group string
	at         time.Time
}

func newTurns(size *clusterSize) *Turns {
	return &Turns{size: size, origin: time.Now().Add(-rand.N(time.Hour)), byKey: map[string]turn{}}
}

// DelayFor returns how long an attachment has to wait. If that is 0, it has used its turn. Groups alternate, so that a large one
// can't hold up a small one.
func (t *Turns) DelayFor(ctx context.Context, key, group string, isUrgent bool) time.Duration {
	gap := ShortestGap
	if !isUrgent {
		gap = t.size.gap(ctx)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(t.byKey, func(_ string, old turn) bool { return now.Sub(old.at) > turnLifetime })
	own, isQueued := t.byKey[key]
	delete(t.byKey, key)
	if isQueued && !own.at.After(now) {
		return 0
	}
	t.insert(turn{key: key, group: group}, now, gap)
	return t.byKey[key].at.Sub(now)
}

// insert gives an attachment a turn. It goes through the coming turns, and counts how many each group has had so far. It stops at
// the first one that is free, or whose holder's group has had more than the attachment's group. In the second case the holder and
// those right behind it move back by one turn each. They aren't told, but DelayFor returns a further delay when they call it again.
func (t *Turns) insert(next turn, now time.Time, gap time.Duration) {
	holders := map[time.Duration]turn{}
	for _, holder := range t.byKey {
		holders[holder.at.Sub(t.origin)] = holder
	}
	earlier := map[string]int{}
	offset := now.Sub(t.origin).Truncate(gap) + gap
	for ; holders[offset].key != "" && earlier[holders[offset].group] <= earlier[next.group]; offset += gap {
		earlier[holders[offset].group]++
	}
	for ; next.key != ""; offset += gap {
		next.at = t.origin.Add(offset)
		t.byKey[next.key] = next
		next = holders[offset]
	}
}

// Cancel frees the turn of an attachment that has nothing to write any more.
func (t *Turns) Cancel(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byKey, key)
}
