// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
)

// removalBarrier holds ADDs back until an older ovn-controller has noticed the ports that the node has removed. If that
// sees the deletion of a logical port and the creation of one with the same name at once, as when a sandbox is replaced, it
// keeps the old port's security flows. They then apply to the next port that gets the same tunnel key.
type removalBarrier struct {
	ovnVersion func() string
	// removals counts the removals of ports from Open vSwitch.
	removals func() uint64
	// ping returns when ovn-controller has answered a new connection to its control socket. It does that at the end of a pass
	// of its main loop.
	ping    func(context.Context) error
	timeout time.Duration

	turn *semaphore.Weighted // guards noticed
	// noticed is the count of removals that ovn-controller has seen. It is nil at first, since an earlier daemon may have removed ports.
	noticed *uint64
}

// passesFor returns how many passes of its main loop ovn-controller may need to notice some removals. The first may have begun
// before them. A pass reads at most 50 updates from Open vSwitch's database, and a removal causes several.
func passesFor(removals uint64) uint64 {
	const removalsPerPass, mostPasses = 8, 8
	return min(2+removals/removalsPerPass, mostPasses)
}

// await returns nil when it is safe to ask for a new logical port.
func (b *removalBarrier) await(ctx context.Context) error {
	if ovnversion.PortRecreation.IsIn(b.ovnVersion()) {
		return nil
	}
	needed := b.removals()
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	if err := b.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer b.turn.Release(1)
	if b.noticed != nil && *b.noticed >= needed {
		return nil
	}
	count := b.removals()
	pending := count
	if b.noticed != nil {
		pending -= *b.noticed
	}
	for range passesFor(pending) {
		if err := b.ping(ctx); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
	}
	b.noticed = &count
	return nil
}
