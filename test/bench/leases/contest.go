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

// client gets leases for pods.
type client interface {
	acquire(ctx context.Context, p *pod) error
	// close ends it. The leases are not released.
	close() error
}

// entrants start the contestants, in the order of the table's columns, anew for each turn. nil
// means that the column has none.
type entrants [contestants]func(context.Context) (client, error)

// byCall returns contestants that are called as the CNI plugin dhcp calls its daemon, each in a
// process of its own. All three figures include the call.
func (b *bench) byCall() entrants {
	of := func(p program) func(context.Context) (client, error) {
		return func(ctx context.Context) (client, error) { return b.start(ctx, p) }
	}
	return entrants{of(b.ours), of(b.upstream), of(b.bare)}
}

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

// contest makes the same measurement with all contestants, by turns. Before each, links is the
// number of pods whose link is up.
func (b *bench) contest(ctx context.Context, all entrants, links int, measure func(client, *times.Times) error) (took turns, err error) {
	for range b.sized(rounds, 1) {
		for column, begin := range all {
			if begin == nil {
				continue
			}
			if err := b.network.setLinks(ctx, links); err != nil {
				return took, err
			}
			if err := b.server.restart(ctx); err != nil {
				return took, err
			}
			c, err := begin(ctx)
			if err != nil {
				return took, err
			}
			var turn times.Times
			if err := errors.Join(measure(c, &turn), c.close()); err != nil {
				return took, err
			}
			took[column] = append(took[column], turn)
		}
	}
	return took, nil
}
