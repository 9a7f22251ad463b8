// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
)

// largeZone measures the controller of one node in a cluster with very many attachments. On each network, a policy
// selects one group of pods and allows traffic from that group. The node has pods of that group on every network.
func (b *bench) largeZone(ctx context.Context) error {
	attached, podGroups := b.sized(100_000, 48), b.sized(100, 2)
	like := smallPod()
	like.Labels = applicationPod().Labels
	return withPopulation(ctx, b.sized(500, 4), b.sized(10, 2), like, func(p *population) error {
		p.groupOf = func(i int) string { return strconv.Itoa((i%p.nodes + i/p.nodes/p.networks) % podGroups) }
		if err := p.isolateFirstGroup(ctx); err != nil {
			return err
		}
		return b.simulate(ctx, p, true, zoneArgs(p.node(0)), func(s *simulation) error {
			if err := s.grow(ctx, 1, 0); err != nil {
				return err
			}
			alone, err := s.restart(ctx)
			if err != nil {
				return err
			}
			if err := s.stop(); err != nil {
				return err
			}
			progress("growing to %d pods", attached)
			if err := s.grow(ctx, attached, 0); err != nil {
				return err
			}
			cost, err := s.startWithPeers(ctx, attached/podGroups/p.networks)
			if err != nil {
				return err
			}
			name := fmt.Sprintf("a node's controller among %d attachments: ", attached)
			peak := row{figure: name + "peak memory", got: mebibytes(cost.peak), yardstick: "with one pod " + mebibytes(alone.peak), ratio: cost.peak / alone.peak}
			t := table{title: fmt.Sprintf("A controller on each node: %d nodes, %d networks, policies for %d of the pods", p.nodes, p.networks, attached/podGroups)}
			t.add(
				peak.withGoal(judged("≤ 150 MiB", cost.peak <= 150)),
				row{figure: name + "memory for each", got: fmt.Sprintf("%.2f KiB", (cost.peak-alone.peak)*1024/float64(attached))},
				row{figure: name + "start", got: seconds(cost.took)},
				row{figure: name + "CPU of the start", got: seconds(cost.cpu)},
			)
			return t.print()
		})
	})
}

// isolateFirstGroup creates a policy on each network that lets the pods of group 0 receive traffic only from each other.
func (p *population) isolateFirstGroup(ctx context.Context) error {
	first := map[string]any{"matchLabels": map[string]any{group: "0"}}
	for i := range p.networks {
		if err := createPolicy(ctx, p.plane, p.tenant(i*p.nodes), "first", first, map[string]any{"podSelector": first}); err != nil {
			return err
		}
	}
	return nil
}

// startWithPeers starts the controller. It returns what that has used once the address set of each policy of
// isolateFirstGroup has so many peers.
func (s *simulation) startWithPeers(ctx context.Context, peers int) (cost startup, err error) {
	nb, err := dialNorthbound(ctx, s.lab.NB)
	if err != nil {
		return startup{}, err
	}
	defer func() { err = errors.Join(err, nb.close()) }()
	started, err := s.restart(ctx)
	if err != nil {
		return startup{}, err
	}
	ctx, end := s.running.Guard(ctx)
	defer end()
	for i := range s.networks {
		set := fmt.Sprintf(":PodSelector:%s_LS{ML:{%s: 0,},}:v4", s.tenant(i*s.nodes), group)
		if _, err := nb.sets.await(ctx, set, ofSize(peers)); err != nil {
			return startup{}, err
		}
	}
	cost, err = s.spent()
	cost.took = started.took
	return cost, err
}
