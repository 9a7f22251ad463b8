// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"context"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// A quiet host looks like one that is gone. So the node asks the hosts that are about to be displaced from a port's table. The
// learner sees an answer like any other frame, and keeps the host or learns it again.

// doubtRounds lets a host get both kinds of request that a probe.RollCall has.
const doubtRounds = 2

// doubts passes the hosts that come into doubt from a learner to askDoubted.
type doubts struct {
	known   []string
	unasked chan probe.Neighbor
}

func newDoubts() *doubts { return &doubts{unasked: make(chan probe.Neighbor, 2*audit.MaxMACs)} }

// follow queues the hosts that have come into doubt since its last call. It never waits, so in a flood some are not asked.
func (d *doubts) follow(table sampler.MACTable) {
	for _, mac := range table.Doubted {
		addr, canBeAsked := table.Addrs[mac]
		if canBeAsked && !slices.Contains(d.known, mac) && len(d.unasked) < cap(d.unasked) {
			d.unasked <- probe.Neighbor{Addr: addr, MAC: hardwareAddr(mac)}
		}
	}
	d.known = table.Doubted
}

// take waits for hosts to ask. It returns none if ctx ends.
func (d *doubts) take(ctx context.Context) (doubted []probe.Neighbor) {
	for len(doubted) == 0 || len(d.unasked) > 0 {
		select {
		case <-ctx.Done():
			return nil
		case host := <-d.unasked:
			doubted = append(doubted, host)
		}
	}
	return doubted
}

// askDoubted asks the hosts in doubt until ctx ends.
func (u *Auditor) askDoubted(ctx context.Context, a state.Attachment, d *doubts) {
	for doubted := d.take(ctx); doubted != nil; doubted = d.take(ctx) {
		err := u.cfg.Attachments.Panics.Try("check", a.Key(), func() error { return u.askHosts(a.WithFrameBudget(ctx), a, doubted) })
		if err != nil && ctx.Err() == nil {
			u.cfg.Log.Debug("can't ask the hosts behind a port in audit mode; the quiet ones may be displaced", "key", a.Key(), "err", err)
		}
	}
}

func (u *Auditor) askHosts(ctx context.Context, a state.Attachment, silent []probe.Neighbor) error {
	for round := range doubtRounds {
		present, err := u.cfg.Prober.CallRoll(ctx, probe.RollCall{NIC: a, Hosts: silent, Round: round, Wait: firstWait})
		if err != nil {
			return err
		}
		silent = slices.DeleteFunc(silent, func(host probe.Neighbor) bool { return slices.Contains(present, host.MAC.String()) })
	}
	return nil
}
