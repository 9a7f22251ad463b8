// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// These are the names of the Monitor's checks.
const (
	checkWatch    reconcile.Name = "watch drops"
	checkFiltered reconcile.Name = "count filtered frames"
	checkInbound  reconcile.Name = "count packets for other addresses"
	checkReport   reconcile.Name = "report drops"
)

// reportInterval is the time between two reports on an attachment that has drops.
const reportInterval = 2 * time.Second

// Checks returns the Monitor's work on single attachments. The checks are apart, so that neither a slow API server nor a slow
// ovs-vswitchd delays the rest.
func (m *Monitor) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkWatch, Run: reconcile.Once(m.follow),
			DueOnWrite: func(a state.Attachment) bool { return a.State != state.Adding }, WithSiblings: true,
			DueOnSurvey: m.isUnwatched,
			Unlocked:    true, WithoutRecord: true,
			Failure: "can't watch which frames of a pod are dropped; will retry",
		},
		{
			Name: checkFiltered, Run: whileLive(func(_ context.Context, a state.Attachment) { m.readFiltered(a) }),
			Unlocked: true,
			Failure:  "can't count the frames that a pod's nftables rules drop; will retry",
		},
		{
			Name: checkInbound, Run: whileLive(m.readInbound),
			Unlocked: true, AtOnce: 1,
			Failure: "can't count the packets that a pod gets for other addresses; will retry",
		},
		{
			Name: checkReport, Run: reconcile.Once(m.report),
			Unlocked: true,
			Failure:  "can't report a pod's dropped frames; will retry",
		},
	}
}

func (m *Monitor) isUnwatched(a state.Attachment) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return a.State == state.Live && m.watches[a.Key()] == nil
}

// whileLive makes the Run of a check that reads counters once in each countInterval.
func whileLive(read func(context.Context, state.Attachment)) func(context.Context, state.Attachment) (time.Duration, error) {
	return func(ctx context.Context, a state.Attachment) (time.Duration, error) {
		if a.State != state.Live {
			return reconcile.Done, nil
		}
		read(ctx, a)
		return countInterval, nil
	}
}
