// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// ovn measures what the controller's rows cost ovn-northd and ovn-controller.
func (b *bench) ovn(ctx context.Context) (err error) {
	progress("starting OVN and a node")
	l, err := lab.Start(ctx, lab.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	daemons, err := findOVNDaemons(l, time.Duration(b.sized(120, 20))*time.Millisecond)
	if err != nil {
		return err
	}
	ports, local := b.sized(2000, 10), b.sized(20, 2)
	s := &ovnSite{Lab: l, daemons: daemons, samples: b.sized(9, 1)}
	if err := s.populate(ports, local); err != nil {
		return err
	}
	controller, err := s.startController(b.program("ovn-dhcp-ipam"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, controller.stop()) }()
	ctx, end := controller.Guard(ctx)
	defer end()
	if err := s.bringUp(ctx, local); err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("CPU time of OVN for one start: %d ports on a network, %d of them on the node", ports, local)}
	if err := s.measure(ctx, &t); err != nil {
		return err
	}
	return t.print()
}

// measure measures each yardstick while the database has no rows of policies or guests, which would make it dearer.
// A yardstick writes the port as often as the controller has to: DHCP gives the address
// only after the port is up, and a guest confirms it later.
func (s *ovnSite) measure(ctx context.Context, t *table) error {
	var bare, minimal, pod, guest ovnCosts
	phases := []struct {
		name          string
		before, after func(context.Context) error
		start         func(context.Context, attachment) error
		costs         *ovnCosts
	}{
		{name: "bare ports", start: s.startBare, costs: &bare},
		{name: "a policy's minimal rows", before: s.addMinimalPolicy, start: s.startMinimal, after: s.removeMinimalPolicy, costs: &minimal},
		{name: "pods under a policy", before: s.addPolicy, start: s.startPod, after: s.removePolicy, costs: &pod},
		{name: "guests", before: s.startFirstGuest, start: s.startGuest, costs: &guest},
	}
	for _, p := range phases {
		progress("ovn: %s", p.name)
		if err := s.prepare(ctx, p.before); err != nil {
			return fmt.Errorf("before %s: %w", p.name, err)
		}
		for range s.samples {
			if err := s.sample(ctx, p.start, p.costs); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
		if err := s.prepare(ctx, p.after); err != nil {
			return fmt.Errorf("after %s: %w", p.name, err)
		}
	}
	t.add(guest.beside("a guest", "a bare port in the same steps", bare, 1.5)...)
	t.add(guest.recomputeRows("a guest", "a bare port", bare)...)
	t.add(pod.beside("a pod under a policy", "minimal rows in the same steps", minimal, 1.2)...)
	t.add(pod.recomputeRows("a pod under a policy", "minimal rows", minimal)...)
	return s.measureAppliances(ctx, t, guest, bare)
}

// prepare makes a change that isn't measured, unless it is nil, and waits until OVN has followed it.
func (s *ovnSite) prepare(ctx context.Context, change func(context.Context) error) error {
	if change == nil {
		return nil
	}
	if err := change(ctx); err != nil {
		return err
	}
	return s.sync(ctx)
}

// sample measures the start of one more port. The port is then unplugged, so that the node doesn't fill up.
func (s *ovnSite) sample(ctx context.Context, start func(context.Context, attachment) error, costs *ovnCosts) error {
	a := s.next()
	if err := s.daemons.measure(ctx, costs, func() error { return start(ctx, a) }); err != nil {
		return err
	}
	return s.unplug(ctx, a)
}

// ovnCosts are the costs of several starts, for each of ovnDaemons.
type ovnCosts [2]struct {
	cpu        times.Times
	recomputes int
}

// beside returns the rows of CPU times. goal is the highest ratio that is intended; 0 for none.
func (c ovnCosts) beside(figure, name string, yardstick ovnCosts, goal float64) (rows []row) {
	for i, engine := range ovnEngines {
		r := latency(engine.daemon+": "+figure, c[i].cpu, name, yardstick[i].cpu)
		if goal > 0 {
			r.goal = judged(fmt.Sprintf("≤ %v ×", goal), r.ratio <= goal)
			r.chart = "CPU of " + engine.daemon + " for " + figure
		}
		rows = append(rows, r)
	}
	return rows
}

// recomputeRows returns the rows of full recomputes.
func (c ovnCosts) recomputeRows(figure, name string, yardstick ovnCosts) (rows []row) {
	for i, engine := range ovnEngines {
		rows = append(rows, row{
			figure:    engine.daemon + ": full recomputes for " + figure,
			got:       fmt.Sprintf("%d in %d starts", c[i].recomputes, len(c[i].cpu)),
			yardstick: fmt.Sprintf("%s %d", name, yardstick[i].recomputes),
			goal:      judged("none", c[i].recomputes == 0),
		})
	}
	return rows
}
