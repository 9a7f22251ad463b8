// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// burstParallel is the number of leases that are acquired at a time.
const burstParallel = 16

// bursts measures many leases at a time.
func (b *bench) bursts(ctx context.Context) error {
	pods := b.network.pods
	for _, w := range []struct {
		how      string
		entrants entrants
		up       int // number of links that are up before
		goal     string
		ratio    float64
		atMost   time.Duration
	}{
		{"links up, by call", b.byCall(), len(pods), "≤ 1.2 × bare", 1.2, 0},
		{"links up, in one process", b.inProcess(), len(pods), "≤ 1.2 × bare", 1.2, 0},
		{"links down before, by call", b.byCall(), 0, "≤ 1 s", 0, time.Second},
	} {
		r := row{figure: fmt.Sprintf("%d leases, %d at a time, %s", len(pods), burstParallel, w.how), goal: w.goal}
		progress("%s", r.figure)
		took, err := b.contest(ctx, w.entrants, w.up, func(c client, t *times.Times) error {
			began := time.Now()
			err := acquireAll(ctx, c, pods)
			*t = append(*t, time.Since(began))
			return err
		})
		if err != nil {
			return err
		}
		r.fill(&took, func(t times.Times) string { return fmt.Sprintf("%.0f ms", times.Milliseconds(t.Median())) })
		r.met = r.ratio > 0 && r.ratio <= w.ratio || w.atMost > 0 && took.all(product).Median() <= w.atMost
		b.table.add(r)
	}
	return nil
}

// acquireAll gets a lease for each pod, some at a time.
func acquireAll(ctx context.Context, c client, pods []*pod) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(burstParallel)
	for _, p := range pods {
		g.Go(func() error { return c.acquire(ctx, p) })
	}
	return g.Wait()
}

// single measures one lease at a time.
func (b *bench) single(ctx context.Context) error {
	pods := b.network.pods
	for _, w := range []struct {
		how      string
		entrants entrants
	}{
		{"by call", b.byCall()},
		{"in one process", b.inProcess()},
	} {
		r := row{figure: "one lease, p50 / p95, " + w.how, goal: "p50 ≤ 3 ms"}
		progress("%s, of %d leases", r.figure, len(pods))
		took, err := b.contest(ctx, w.entrants, len(pods), func(c client, t *times.Times) error {
			for _, p := range pods {
				began := time.Now()
				if err := c.acquire(ctx, p); err != nil {
					return err
				}
				*t = append(*t, time.Since(began))
			}
			return nil
		})
		if err != nil {
			return err
		}
		r.fill(&took, percentiles)
		r.met = took.all(product).Median() <= 3*time.Millisecond
		b.table.add(r)
	}
	return nil
}
