// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// largeZone measures the controller of one node in a cluster of very many VMs, beside one among plain pods.
func (b *bench) largeZone(ctx context.Context) error {
	costs := largeZoneCosts{size: b.sized(20_000, 16), largestSize: b.sized(100_000, 48)}
	err := b.withLargeZone(ctx, podnet.TopologyLocalnet, func(s *simulation) (err error) {
		if costs.alone, err = s.startAmong(ctx, 1); err != nil {
			return err
		}
		costs.pods, err = s.startAmong(ctx, costs.size)
		return err
	})
	if err != nil {
		return err
	}
	err = b.withLargeZone(ctx, podnet.TopologyLayer2, func(s *simulation) (err error) {
		s.hasVMs = true
		costs.layer2, err = s.startAmong(ctx, costs.size)
		return err
	})
	if err != nil {
		return err
	}
	return b.withLargeZone(ctx, podnet.TopologyLocalnet, func(s *simulation) (err error) {
		s.hasVMs = true
		if costs.vms, err = s.startAmong(ctx, costs.size); err != nil {
			return err
		}
		if err := s.stop(); err != nil {
			return err
		}
		if costs.central, err = b.centralRestart(ctx, s.population); err != nil {
			return err
		}
		if costs.largest, err = s.startAmong(ctx, costs.largestSize); err != nil {
			return err
		}
		if costs.transactions, err = s.transactionsForRemoteVMs(ctx); err != nil {
			return err
		}
		t := table{title: fmt.Sprintf("A controller on each node: %d nodes, %d networks, each with a policy and with guests on the node", s.nodes, s.networks)}
		t.add(costs.rows()...)
		return t.print()
	})
}

// largeZoneCosts holds what largeZone has measured.
type largeZoneCosts struct {
	size, largestSize int
	// A node's controller is measured with one pod, among size pods, among size VMs and among largestSize VMs.
	alone, pods, vms, largest zoneCost
	layer2                    zoneCost // among size VMs
	central                   startup  // among size VMs
	transactions              int      // for VMs of other zones
}

// zoneCost is what the start of a node's controller has cost.
type zoneCost struct {
	startup
	database float64 // the peak memory of the northbound server, in MiB
}

func (c largeZoneCosts) rows() []row {
	besidePods := func(daemon string, vms, pods float64) row {
		figure := fmt.Sprintf("a node's %s among %d VMs: peak memory", daemon, c.size)
		return row{figure: figure, got: mebibytes(vms), yardstick: "among plain pods " + mebibytes(pods), ratio: vms / pods}.atMost(1.3)
	}
	each := func(peak float64, n int) string { return fmt.Sprintf("%.2f KiB", (peak-c.alone.peak)*1024/float64(n)) }
	name := fmt.Sprintf("a node's controller among %d VMs: ", c.largestSize)
	peak := row{figure: name + "peak memory", got: mebibytes(c.largest.peak), yardstick: "with one pod " + mebibytes(c.alone.peak), ratio: c.largest.peak / c.alone.peak}
	return []row{
		besidePods("controller", c.vms.peak, c.pods.peak),
		besidePods("northbound server", c.vms.database, c.pods.database),
		row{figure: "that controller on layer2 networks: peak memory", got: mebibytes(c.layer2.peak), yardstick: "on localnet " + mebibytes(c.vms.peak), ratio: c.layer2.peak / c.vms.peak}.atMost(1.2),
		peak.withGoal(judged("≤ 200 MiB", c.largest.peak <= 200)),
		{figure: name + "start", got: seconds(c.largest.took)},
		{figure: "VMs of other zones start and renew: northbound transactions", got: strconv.Itoa(c.transactions), goal: judged("0", c.transactions == 0)},
		{figure: "a node's controller: memory for each plain pod", got: each(c.pods.peak, c.size)},
		{figure: "a node's controller: memory for each VM", got: each(c.largest.peak, c.largestSize)},
		{figure: "a central controller: memory for each VM", got: each(c.central.peak, c.size)},
	}
}

// withLargeZone calls measure with the zone of one node in a cluster that has no pods yet. On each network, a policy
// selects one group of pods and allows traffic from that group. The node gets pods of that group on every network.
func (b *bench) withLargeZone(ctx context.Context, topology string, measure func(*simulation) error) error {
	podGroups := b.sized(100, 2)
	like := smallPod()
	like.Labels = applicationPod().Labels
	return withPopulation(ctx, b.sized(500, 4), b.sized(10, 2), like, func(p *population) error {
		p.groupOf = func(i int) string { return strconv.Itoa((i%p.nodes + i/p.nodes/p.networks) % podGroups) }
		if topology != podnet.TopologyLocalnet {
			if err := p.changeToOverlays(ctx, topology); err != nil {
				return err
			}
		}
		if err := p.isolateFirstGroup(ctx); err != nil {
			return err
		}
		if err := p.announceZones(ctx); err != nil {
			return err
		}
		return b.simulate(ctx, p, true, zoneArgs(p.node(0)), measure)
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

// startAmong lets the population grow while the controller is stopped, and then measures its start.
func (s *simulation) startAmong(ctx context.Context, attached int) (cost zoneCost, err error) {
	if err := s.stop(); err != nil {
		return cost, err
	}
	progress("growing to %d pods", attached)
	if err := s.grow(ctx, attached, 0); err != nil {
		return cost, err
	}
	started, err := s.restart(ctx)
	if err != nil {
		return cost, err
	}
	if err := s.awaitPeers(ctx); err != nil {
		return cost, err
	}
	if cost.startup, err = s.spent(); err != nil {
		return cost, err
	}
	cost.took = started.took
	cost.database, err = peakOfDatabase(s.lab.NB)
	return cost, err
}

// awaitPeers returns when the address set of each policy of isolateFirstGroup has all its peers.
func (s *simulation) awaitPeers(ctx context.Context) (err error) {
	peers := map[string]int{}
	for i := range s.attached {
		if s.groupOf(i) == "0" {
			peers[s.tenant(i)]++
		}
	}
	nb, err := dialNorthbound(ctx, s.lab.NB)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, nb.close()) }()
	ctx, end := s.running.Guard(ctx)
	defer end()
	for tenant, n := range peers {
		set := fmt.Sprintf(":PodSelector:%s_LS{ML:{%s: 0,},}:v4", tenant, group)
		if _, err := nb.sets.await(ctx, set, ofSize(n)); err != nil {
			return err
		}
	}
	return nil
}

// peakOfDatabase returns the peak memory of the server of a lab's database, in MiB.
func peakOfDatabase(endpoint string) (float64, error) {
	pid, err := os.ReadFile(fileOfDatabase(endpoint, ".pid"))
	if err != nil {
		return 0, err
	}
	kib, err := memory(strings.TrimSpace(string(pid)), "VmHWM:")
	return float64(kib) / 1024, err
}

// centralRestart measures the restart of a controller for all nodes, which has databases of its own.
func (b *bench) centralRestart(ctx context.Context, p *population) (cost startup, err error) {
	err = b.simulate(ctx, p, true, nil, func(s *simulation) error {
		progress("a central controller")
		if err := s.start(); err != nil {
			return err
		}
		if err := s.awaitAll(ctx); err != nil {
			return err
		}
		if err := s.bindPorts(ctx); err != nil {
			return err
		}
		cost, err = s.restart(ctx)
		return err
	})
	return cost, err
}

// transactionsForRemoteVMs has a VM on each network start and renew its lease, and returns the transactionsFor that.
func (s *simulation) transactionsForRemoteVMs(ctx context.Context) (int, error) {
	progress("VMs of other zones start and renew")
	lease := func(state string, renewals int) func(context.Context, int) error {
		return func(ctx context.Context, i int) error {
			return s.annotate(ctx, i, s.leasedToGuest(i, attachmentOf(i), state, renewals))
		}
	}
	return s.transactionsFor(ctx, s.beginVM, lease(podnet.StateOpen, 0), lease(podnet.StateBound, 0), lease(podnet.StateBound, 1))
}

// transactionsFor takes a new workload on each network through some steps, and counts the zone's northbound transactions
// meanwhile. The workloads are on other nodes, and no policy names them.
func (s *simulation) transactionsFor(ctx context.Context, steps ...func(context.Context, int) error) (int, error) {
	workloads := map[string]int{} // by network
	for i := s.attached; len(workloads) < s.networks; i++ {
		if s.node(i) != s.node(0) && s.groupOf(i) != "0" {
			workloads[s.tenant(i)] = i
		}
	}
	if _, err := s.running.idle(ctx); err != nil {
		return 0, err
	}
	before, err := readTransactions(s.lab.NB)
	if err != nil {
		return 0, err
	}
	for _, step := range steps {
		for _, i := range workloads {
			if err := step(ctx, i); err != nil {
				return 0, err
			}
		}
		if _, err := s.running.idle(ctx); err != nil {
			return 0, err
		}
	}
	after, err := readTransactions(s.lab.NB)
	// An earlier change may still increment nb_cfg.
	isGlobal := func(tables transaction) bool { return tables["NB_Global"] != nil }
	return len(slices.DeleteFunc(after, isGlobal)) - len(slices.DeleteFunc(before, isGlobal)), err
}
