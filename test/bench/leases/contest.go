// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// rounds is how often each contestant has its turn. The speed of a virtual machine can change
// by half within a minute; several rounds even that out.
const rounds = 5

// turns are the times of each contestant, by round.
type turns [contestants][]times.Times

// all returns a contestant's times of all rounds.
func (t *turns) all(column int) times.Times { return slices.Concat(t[column]...) }

// ratio returns the product's median divided by the bound's. It compares within each round,
// whose turns follow each other at once, and returns the middle one of these ratios.
func (t *turns) ratio() float64 {
	var ratios []float64
	for i := range t[product] {
		ratios = append(ratios, times.Ratio(t[product][i].Median(), t[bound][i].Median()))
	}
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// contest makes the same measurement with all contestants, by turns. Each is started anew for its turn, and is
// called as the CNI plugin dhcp calls its daemon. So all three figures include the call.
func (b *bench) contest(ctx context.Context, measure func(*daemon, *times.Times) error) (took turns, err error) {
	for range b.sized(rounds, 1) {
		for column, p := range [contestants]program{product: b.ours, stock: b.upstream, bound: b.bare} {
			if err := b.network.prepare(ctx); err != nil {
				return took, err
			}
			if err := b.server.restart(ctx); err != nil {
				return took, err
			}
			d, err := b.start(ctx, p)
			if err != nil {
				return took, err
			}
			var turn times.Times
			if err := errors.Join(measure(d, &turn), d.close()); err != nil {
				return took, err
			}
			took[column] = append(took[column], turn)
		}
	}
	return took, nil
}
