// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// inputs measures each list that a user can write, valid and invalid: at its usual length, at ten times that, and at its
// limit. No cost may grow faster than the list.
func (b *bench) inputs(ctx context.Context) error {
	tables := &inputTables{
		tenfold: table{title: "Lists at ten times their usual length: the Kubernetes API, one node, OVN, DHCP servers"},
		longest: table{title: "The same lists at their limits"},
	}
	zone := site.Options{
		Form: "interconnect", Overlays: "deploy/overlays",
		Lab: lab.Options{Nodes: 1, OverlayGateways: 1, Layer3: true, ZonePerNode: true},
	}
	// A list that fails ends its site, but the figures of the earlier ones are still printed.
	err := errors.Join(b.measureInputs(ctx, site.Options{}, localnetInputs, tables), b.measureInputs(ctx, zone, layer3Inputs, tables))
	if b.tiny {
		return errors.Join(err, tables.tenfold.print())
	}
	return errors.Join(err, tables.tenfold.print(), tables.longest.print())
}

type inputTables struct{ tenfold, longest table }

// add compares each length of a list with the one before.
func (t *inputTables) add(series []measuredInput) {
	t.tenfold.add(series[min(1, len(series)-1)].beside(series[0])...)
	if len(series) > 2 {
		t.longest.add(series[2].beside(series[1])...)
	}
}

// measureInputs starts a site, and measures some lists there.
func (b *bench) measureInputs(ctx context.Context, o site.Options, inputs []input, tables *inputTables) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	o.NodeArgs = []string{"--log-level", "info"}
	o.ControllerArgs = o.NodeArgs
	installed, err := b.installWith(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, installed.Stop()) }()
	s := &inputSite{installation: installed, program: b.program("ovn-dhcp-ipam")}
	if s.kubeconfig, err = s.plane.Kubeconfig("bench", "system:masters"); err != nil {
		return err
	}
	if _, err := s.measureLengths(ctx, inputs[0], true, []int{1}); err != nil { // The first pod finds nothing ready.
		return err
	}
	for _, in := range inputs {
		for _, isValid := range []bool{true, false} {
			series, err := s.measureLengths(ctx, in, isValid, b.lengthsOf(in))
			if err != nil {
				return err
			}
			tables.add(series)
		}
	}
	return nil
}

// lengthsOf returns the lengths at which a list is measured. A tiny run has only one, and compares it with itself.
func (b *bench) lengthsOf(in input) []int {
	if b.tiny {
		return []int{2}
	}
	return []int{in.usual, 10 * in.usual, in.limit}
}

// measuredInput is what a list has cost at one length.
type measuredInput struct {
	name   string
	length int
	costs  stageCosts
}

func (s *inputSite) measureLengths(ctx context.Context, in input, isValid bool, lengths []int) (series []measuredInput, err error) {
	name := in.name + ", valid"
	if !isValid {
		name = in.name + ", invalid"
	}
	for _, length := range lengths {
		progress("%d %s", length, name)
		costs, err := s.measure(ctx, func(t *trial) {
			t.isValid = isValid
			in.generate(t, length)
		})
		if err != nil {
			return nil, fmt.Errorf("%d %s: %w", length, name, err)
		}
		series = append(series, measuredInput{name, length, costs})
	}
	return series, nil
}

// beside returns a row for each stage. Its goal is the ratio of the two lengths.
func (m measuredInput) beside(shorter measuredInput) (rows []row) {
	goal := float64(m.length) / float64(shorter.length)
	for stage, name := range stageNames {
		r := row{
			figure:    fmt.Sprintf("%d %s: %s", m.length, m.name, name),
			got:       fmt.Sprintf("%.1f ms", times.Milliseconds(m.costs[stage])),
			yardstick: fmt.Sprintf("with %d: %.1f ms", shorter.length, times.Milliseconds(shorter.costs[stage])),
			ratio:     times.Ratio(m.costs[stage], shorter.costs[stage]),
		}
		rows = append(rows, r.withGoal(judged(fmt.Sprintf("≤ %.3g ×", goal), r.ratio <= goal)))
	}
	return rows
}
