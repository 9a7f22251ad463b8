// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// atOnce is the number of leases that are acquired at a time.
	atOnce = 16
	// threadsConstant is the growth per lease that still counts as constant. A runtime keeps as
	// many idle threads as there once were concurrent system calls.
	threadsConstant = 0.05
	// A process that hasn't changed for quietTime has settled. settleTime limits the wait for that.
	quietTime  = 1500 * time.Millisecond
	settleTime = 5 * time.Second
)

// held measures what a daemon needs for leases that it only holds. The memory of a process
// depends on where it is between two garbage collections. So several daemons are measured, and
// the one with the median growth counts.
func (b *bench) held(ctx context.Context) error {
	var few, many [2]usage
	fewLeases, manyLeases := b.fewLeases(), len(b.network.pods)
	for column, p := range []program{b.ours, b.upstream} {
		progress("%s: %d leases held, and then %d", columns()[column], fewLeases, manyLeases)
		runs := make([][2]usage, b.sized(3, 1))
		for i := range runs {
			var err error
			if runs[i][0], runs[i][1], err = b.holdAnew(ctx, p); err != nil {
				return err
			}
		}
		slices.SortFunc(runs, func(a, b [2]usage) int {
			return cmp.Compare(a[1].memory-a[0].memory, b[1].memory-b[0].memory)
		})
		few[column], many[column] = runs[len(runs)/2][0], runs[len(runs)/2][1]
	}
	slope := func(i int, of func(usage) int) float64 {
		return float64(of(many[i])-of(few[i])) / float64(manyLeases-fewLeases)
	}
	for _, f := range []struct {
		figure, unit string
		of           func(usage) int
		goal         string
		most         float64
	}{
		{"OS threads", "", func(u usage) int { return u.threads }, "constant", threadsConstant},
		{"file descriptors", "", func(u usage) int { return u.descriptors }, "", 0},
		{"private memory", " KiB", func(u usage) int { return u.memory }, "≤ 8 KiB", 8},
	} {
		r := row{figure: fmt.Sprintf("%s for a lease (at %d, %d)", f.figure, fewLeases, manyLeases), goal: f.goal}
		for i := range few {
			r.got[i] = fmt.Sprintf("%.2f%s (%d, %d)", slope(i, f.of), f.unit, f.of(few[i]), f.of(many[i]))
		}
		r.met = slope(product, f.of) <= f.most
		b.table.add(r)
	}
	return nil
}

// fewLeases returns the smaller number of held leases.
func (b *bench) fewLeases() int { return len(b.network.pods) / 5 }

// holdAnew has a new daemon hold leases.
func (b *bench) holdAnew(ctx context.Context, p program) (few, many usage, err error) {
	if err := b.network.prepare(ctx); err != nil {
		return few, many, err
	}
	if err := b.server.restart(ctx); err != nil {
		return few, many, err
	}
	d, err := b.start(ctx, p)
	if err != nil {
		return few, many, err
	}
	few, many, err = b.hold(ctx, d)
	return few, many, errors.Join(err, d.close())
}

// hold has a daemon get leases, and returns its usage with a few and with many.
func (b *bench) hold(ctx context.Context, d *daemon) (few, many usage, err error) {
	if err := acquireAll(ctx, d, b.network.pods[:b.fewLeases()]); err != nil {
		return few, many, err
	}
	if few, err = d.settled(ctx); err != nil {
		return few, many, err
	}
	if err := acquireAll(ctx, d, b.network.pods[b.fewLeases():]); err != nil {
		return few, many, err
	}
	many, err = d.settled(ctx)
	return few, many, err
}

// acquireAll gets a lease for each pod, some at a time.
func acquireAll(ctx context.Context, d *daemon, pods []*pod) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, p := range pods {
		g.Go(func() error { return d.acquire(ctx, p) })
	}
	return g.Wait()
}

// settled returns a process's usage when it no longer changes, or after settleTime: a runtime
// returns memory bit by bit.
func (d *daemon) settled(ctx context.Context) (usage, error) {
	ctx, cancel := d.Guard(ctx)
	defer cancel()
	began := time.Now()
	var last usage
	since := began
	err := await(ctx, "the daemon to settle", 100*time.Millisecond, func() (bool, error) {
		now, err := d.usage()
		if now != last {
			last, since = now, time.Now()
		}
		return time.Since(since) >= quietTime || time.Since(began) >= settleTime, err
	})
	return last, err
}
