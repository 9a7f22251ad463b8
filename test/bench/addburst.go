// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// burstGoal is the most that a burst of ADDs should take of the time of as many bare ports and their DORAs.
const burstGoal = 3

// bareDORAsAtOnce is how many bare ports make their DORAs at the same time. If all did, their retransmissions
// would make the yardstick longer.
const bareDORAsAtOnce = 4

// addBursts is a series of bursts on one node. Each starts on a node without pods.
type addBursts struct {
	*barePorts
	daemons *ovnDaemons
	size    int // pods of a burst

	// These have one element for each burst.
	adds, installs, leases times.Times
	frames                 []frameCount
	// last holds the ADDs of the last burst.
	last calls
}

// addBurst measures many ADDs that begin at the same time, as after a drain of another node.
func (b *bench) addBurst(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	s, err := b.installIn(ctx, lab.Options{RangeFirst: netip.MustParseAddr("10.1.192.10"), RangeLast: netip.MustParseAddr("10.1.192.250")})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	c := &containers{installation: s, network: s.LAN()}
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	// The first pod isn't measured, since it finds nothing ready.
	if _, _, err := c.live(ctx, "first", 1, 1, nil); err != nil {
		return err
	}
	bursts := &addBursts{barePorts: &barePorts{containers: c}, size: b.sized(100, 2)}
	bursts.daemons, err = findOVNDaemons(s.Lab, time.Duration(b.sized(200, 20))*time.Millisecond)
	if err != nil {
		return err
	}
	defer bursts.closing.Wait()
	rounds := b.sized(3, 1)
	for round := range rounds {
		progress("%d bare ports at once, and then as many ADDs", bursts.size)
		if err := bursts.measureBare(ctx, fmt.Sprint("bare", round)); err != nil {
			return err
		}
		if err := bursts.measureAdds(ctx, fmt.Sprint("pod", round)); err != nil {
			return err
		}
	}
	rows, err := bursts.rows(ctx)
	if err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("%d pods start at once: the Kubernetes API, one node, OVN, a DHCP server; the median of %d bursts", bursts.size, rounds)}
	t.add(rows...)
	return t.print()
}

// measureBare installs bare ports together, and then makes their DORAs.
func (s *addBursts) measureBare(ctx context.Context, prefix string) error {
	ports, err := s.prepare(prefix, s.size)
	if err != nil {
		return err
	}
	if err := s.daemons.settle(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := s.install(ctx, ports...); err != nil {
		return err
	}
	installed := time.Now()
	if err := s.leaseAll(ctx, ports); err != nil {
		return err
	}
	s.installs = append(s.installs, installed.Sub(began))
	s.leases = append(s.leases, time.Since(installed))
	if err := s.remove(ctx, ports); err != nil {
		return err
	}
	return s.forgetLeases(ctx)
}

// forgetLeases empties the DHCP server's pool of leases, so that the ADDs find it as the bare ports did.
func (s *addBursts) forgetLeases(ctx context.Context) error {
	server := s.Lab.DHCP
	if err := errors.Join(server.Stop(), server.ForgetLeases()); err != nil {
		return err
	}
	return server.Start(ctx)
}

func (b *barePorts) leaseAll(ctx context.Context, ports []barePort) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(bareDORAsAtOnce)
	for _, p := range ports {
		g.Go(func() error {
			_, err := b.lease(ctx, p)
			return err
		})
	}
	return g.Wait()
}

// measureAdds starts the plugin for all pods at once, and waits until the last ADD has returned.
func (s *addBursts) measureAdds(ctx context.Context, prefix string) error {
	pods, err := s.come(prefix, s.size)
	if err != nil {
		return err
	}
	if err := s.daemons.settle(ctx); err != nil {
		return err
	}
	var took time.Duration
	frames, err := s.countFrames(func() (err error) {
		began := time.Now()
		s.last, err = s.call(ctx, "ADD", pods, len(pods))
		took = time.Since(began)
		return err
	})
	if err != nil {
		return err
	}
	s.adds = append(s.adds, took)
	s.frames = append(s.frames, frames)
	if _, err := s.call(ctx, "DEL", pods, addParallel); err != nil {
		return err
	}
	return s.leave(pods)
}

func (s *addBursts) rows(ctx context.Context) ([]row, error) {
	var bare times.Times
	for i := range s.installs {
		bare = append(bare, s.installs[i]+s.leases[i])
	}
	seconds := func(t times.Times) string { return fmt.Sprintf("%.2f s", t.Median().Seconds()) }
	all := row{
		figure:    fmt.Sprintf("%d ADDs at once, until the last returns", s.size),
		got:       seconds(s.adds),
		yardstick: fmt.Sprintf("bare ports %s (installed %s, DORAs %s)", seconds(bare), seconds(s.installs), seconds(s.leases)),
		ratio:     times.Ratio(s.adds.Median(), bare.Median()),
	}
	all = all.withGoal(judged(fmt.Sprintf("≤ %v ×", burstGoal), all.ratio <= burstGoal))
	rows := []row{all.charted(fmt.Sprintf("%d ADDs at once", s.size)), frameRow(s.frames, s.size)}
	steps, rest, err := s.steps(ctx, s.last)
	if err != nil {
		return nil, err
	}
	rows = append(rows, row{figure: "an ADD of the last burst", got: percentiles(s.last.times())})
	return append(rows, stepRows(steps, rest)...), nil
}
