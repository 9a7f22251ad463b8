// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// largeRestart measures the start of a controller that has many ports.
func (b *bench) largeRestart(ctx context.Context) error {
	return withPopulation(ctx, b.sized(250, 4), b.sized(10, 2), smallPod(), func(p *population) error {
		return b.simulate(ctx, p, false, nil, func(s *simulation) error {
			t := table{title: "A restart of the controller: simulated nodes, the Kubernetes API, a northbound database without ovn-northd"}
			if err := s.fill(ctx, b.sized(50_000, 50), &t); err != nil {
				return err
			}
			cost, reading, err := s.restartsAndReads(ctx, b.sized(3, 1))
			if err != nil {
				return err
			}
			took, peak, cpu := cost.rows(s.attached, reading)
			peak.goal = judged("≤ 300 MiB", cost.peak <= 300)
			t.add(took.atMost(3).charted("Restart with 50,000 ports"), peak, cpu)
			return t.print()
		})
	})
}

// fill lets the population grow while the controller is stopped, and measures the start that writes the new ports.
func (s *simulation) fill(ctx context.Context, ports int, t *table) error {
	if err := s.stop(); err != nil {
		return err
	}
	progress("growing to %d pods", ports)
	missing := ports - s.attached
	if err := s.grow(ctx, ports, 0); err != nil {
		return err
	}
	began := time.Now()
	if err := s.start(); err != nil {
		return err
	}
	if err := s.awaitAll(ctx); err != nil {
		return err
	}
	took := time.Since(began)
	cost, err := s.spent()
	if err != nil {
		return err
	}
	name := fmt.Sprintf("start that writes %d ports: ", missing)
	t.add(row{figure: name + "time", got: seconds(took)}, row{figure: name + "peak memory", got: mebibytes(cost.peak)})
	return nil
}

// restartsAndReads measures n restarts, by turns with their yardstick.
func (s *simulation) restartsAndReads(ctx context.Context, n int) (startup, time.Duration, error) {
	progress("restarts at %d ports", s.attached)
	var reading times.Times
	cost, err := s.restarts(ctx, n, func() error {
		if err := s.stop(); err != nil {
			return err
		}
		read, err := s.read(ctx)
		reading = append(reading, read)
		return err
	})
	if err != nil {
		return startup{}, 0, err
	}
	return cost, reading.Median(), nil
}

// rows returns the figures of a restart with so many ports.
func (cost startup) rows(ports int, reading time.Duration) (took, peak, cpu row) {
	name := fmt.Sprintf("restart at %d ports: ", ports)
	took = row{
		figure:    name + "time",
		got:       seconds(cost.took),
		yardstick: "reading pods and rows " + seconds(reading),
		ratio:     times.Ratio(cost.took, reading),
	}
	return took, row{figure: name + "peak memory", got: mebibytes(cost.peak)}, row{figure: name + "CPU", got: seconds(cost.cpu)}
}

// zone measures the controller of one node in a cluster where most pods are not ours.
func (b *bench) zone(ctx context.Context) error {
	pods, attached := b.sized(20_000, 100), b.sized(2_200, 12)
	return withPopulation(ctx, b.sized(200, 4), b.sized(10, 2), applicationPod(), func(p *population) error {
		return b.simulate(ctx, p, true, zoneArgs(p.node(0)), func(s *simulation) error {
			if err := s.grow(ctx, 1, 0); err != nil {
				return err
			}
			alone, err := s.restarts(ctx, b.sized(3, 1), nil)
			if err != nil {
				return err
			}
			progress("growing to %d pods", pods)
			if err := s.grow(ctx, attached, pods-attached); err != nil {
				return err
			}
			cost, err := s.restarts(ctx, b.sized(3, 1), nil)
			if err != nil {
				return err
			}
			t := table{title: fmt.Sprintf("A controller on each node: %d nodes, %d pods of which %d are ours", p.nodes, pods, attached)}
			t.add(
				ownMemory("a node's controller: peak memory of its own", cost, "with one pod", alone).withGoal(judged("≤ 40 MiB", cost.own <= 40)).charted("Memory of a node's controller among 20,000 pods"),
				row{figure: "a node's controller: peak memory with the program", got: mebibytes(cost.peak)},
				row{figure: "a node's controller: start", got: seconds(cost.took)},
			)
			return t.print()
		})
	})
}

// zoneArgs returns the flags that the manifests give to a node's controller.
func zoneArgs(node string) []string {
	return []string{"--zone=" + node, "--networks=false", "--leader-elect=false"}
}

// foreign measures what the ports of others in the northbound database cost.
func (b *bench) foreign(ctx context.Context) error {
	ports := b.sized(20_000, 100)
	return withPopulation(ctx, 1, 1, smallPod(), func(p *population) error {
		return b.simulate(ctx, p, false, nil, func(s *simulation) error {
			if err := s.grow(ctx, b.sized(100, 2), 0); err != nil {
				return err
			}
			without, err := s.restarts(ctx, b.sized(5, 1), nil)
			if err != nil {
				return err
			}
			progress("writing %d ports as OVN-Kubernetes would", ports)
			if err := writeForeignPorts(ctx, s.lab.NB, ports); err != nil {
				return err
			}
			with, err := s.restarts(ctx, b.sized(5, 1), nil)
			if err != nil {
				return err
			}
			name := fmt.Sprintf("%d northbound ports of others: ", ports)
			t := table{title: fmt.Sprintf("The controller of %d pods, in a northbound database that it shares", s.attached)}
			t.add(
				ownMemory(name+"peak memory of its own", with, "without them", without).charted("Memory beside 20,000 ports of others"),
				row{figure: name + "more memory", got: mebibytes(max(0, with.own-without.own)), goal: judged("≤ 4.8 MiB", with.own-without.own <= 4.8)},
			)
			return t.print()
		})
	})
}

func ownMemory(figure string, got startup, name string, yardstick startup) row {
	return row{figure: figure, got: mebibytes(got.own), yardstick: name + " " + mebibytes(yardstick.own), ratio: got.own / yardstick.own}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
func mebibytes(n float64) string     { return fmt.Sprintf("%.1f MiB", n) }
