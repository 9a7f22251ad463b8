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
	r := row{figure: fmt.Sprintf("%d leases, %d at a time", len(pods), burstParallel), goal: "≤ 1.2 × bare"}
	progress("%s", r.figure)
	took, err := b.contest(ctx, b.byCall(), len(pods), func(c client, t *times.Times) error {
		began := time.Now()
		err := acquireAll(ctx, c, pods)
		*t = append(*t, time.Since(began))
		return err
	})
	if err != nil {
		return err
	}
	r.fill(&took, func(t times.Times) string { return fmt.Sprintf("%.0f ms", times.Milliseconds(t.Median())) })
	r.met = r.ratio <= 1.2
	b.table.add(r)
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
	r := row{figure: "one lease, p50 / p95", goal: "≤ 1.5 × bare"}
	progress("%s, of %d leases", r.figure, len(pods))
	took, err := b.contest(ctx, b.byCall(), len(pods), func(c client, t *times.Times) error {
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
	r.met = r.ratio <= 1.5
	b.table.add(r)
	return nil
}
