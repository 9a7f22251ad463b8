// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// single measures one lease at a time.
func (b *bench) single(ctx context.Context) error {
	pods := b.network.pods
	r := row{figure: "one lease, p50 / p95", goal: "≤ 1.5 × bare"}
	progress("%s, of %d leases", r.figure, len(pods))
	took, err := b.contest(ctx, func(d *daemon, t *times.Times) error {
		for _, p := range pods {
			began := time.Now()
			if err := d.acquire(ctx, p); err != nil {
				return err
			}
			*t = append(*t, time.Since(began))
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.fill(&took)
	r.met = r.ratio <= 1.5
	b.table.add(r)
	return nil
}
