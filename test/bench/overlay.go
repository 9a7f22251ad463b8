// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// overlayGoal is the most that an ADD on layer2 should take of the time of one on localnet, at p50 and at p95.
const overlayGoal = 1.3

// addSeries is a series of ADDs on one network and one node.
type addSeries struct {
	*containers
	// figure names the series in the table, and prefix its pods.
	figure, prefix string
	adds           calls
}

// overlay measures ADDs on a layer2 network beside those on a localnet network of the same site.
func (b *bench) overlay(ctx context.Context) (err error) {
	progress("starting OVN, three nodes and two DHCP servers")
	s, stop, err := b.installOverlay(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	// Each series has a node to itself, since an ADD takes longer the more ports its node has.
	s.Lab.Overlay.Gateways = s.Lab.Nodes[:1]
	lan, overlay := s.LAN(), s.Overlay("blue")
	if err := errors.Join(s.Lab.Overlay.LocalDHCP.Start(ctx), s.PutNetwork(lan), s.PutNetwork(overlay)); err != nil {
		return err
	}
	all := []addSeries{
		{&containers{installation: s, network: lan, node: 1}, "ADD on localnet", "lan", calls{}},
		{&containers{installation: s, network: overlay}, "ADD on layer2, gateway node", "gateway", calls{}},
		{&containers{installation: s, network: overlay, node: 2}, "ADD on layer2, other node", "other", calls{}},
	}
	if err := addByTurns(ctx, all, b.sized(45, 1)); err != nil {
		return err
	}
	t := table{title: "ADD on layer2 and on localnet: the Kubernetes API, a node for each series, a dnsmasq for each network"}
	for _, series := range all[1:] {
		rows, err := series.beside(ctx, all[0])
		if err != nil {
			return err
		}
		t.add(rows...)
	}
	return t.print()
}

// installOverlay starts a site of three nodes, of which two are on the physical network. A tiny one saves
// the time of an API server.
func (b *bench) installOverlay(ctx context.Context) (s *installation, stop func() error, err error) {
	options := lab.Options{Nodes: 3, OverlayGateways: 2}
	if b.tiny {
		plain, err := site.Start(ctx, site.Options{Bin: b.bin, Lab: options})
		return &installation{Site: plain}, plain.Stop, err
	}
	s, err = b.installIn(ctx, options)
	return s, s.Stop, err
}

// addByTurns makes n ADDs of each series, one of each in turn, so that all meet the same machine and the same databases.
func addByTurns(ctx context.Context, all []addSeries, n int) error {
	pods := make([][]pod, len(all))
	for i, s := range all {
		var err error
		if pods[i], err = s.come(s.prefix, n+1); err != nil {
			return err
		}
	}
	progress("%d ADDs of each kind, by turns", n)
	for turn := range n + 1 {
		for j := range all {
			i := (turn + j) % len(all) // no series is always the first
			took, err := all[i].call(ctx, "ADD", pods[i][turn:turn+1], 1)
			if err != nil {
				return err
			}
			if turn > 0 { // the first pod finds nothing ready
				maps.Copy(all[i].adds, took)
			}
		}
	}
	return nil
}

// percentilesBeside compares the ADDs with those of another series, at p50 and at p95. goal is the highest ratio that is wanted.
func (s addSeries) percentilesBeside(yardstick addSeries, goal float64) (rows []row) {
	for _, percentile := range []int{50, 95} {
		quantile := float64(percentile) / 100
		got, other := s.adds.times().Quantile(quantile), yardstick.adds.times().Quantile(quantile)
		r := row{
			figure:    fmt.Sprintf("%s, p%d", s.figure, percentile),
			got:       fmt.Sprintf("%.2f ms", times.Milliseconds(got)),
			yardstick: fmt.Sprintf("%s %.2f ms", yardstick.figure, times.Milliseconds(other)),
			ratio:     times.Ratio(got, other),
		}
		rows = append(rows, r.withGoal(judged(fmt.Sprintf("≤ %v ×", goal), r.ratio <= goal)))
	}
	return rows
}

// beside compares the ADDs with those of a series on localnet: at p50, at p95, and step by step.
func (s addSeries) beside(ctx context.Context, yardstick addSeries) ([]row, error) {
	rows := s.percentilesBeside(yardstick, overlayGoal)
	steps, _, err := s.steps(ctx, s.adds)
	if err != nil {
		return nil, err
	}
	others, _, err := yardstick.steps(ctx, yardstick.adds)
	if err != nil {
		return nil, err
	}
	for _, own := range steps {
		figure := fmt.Sprintf("  %s node: %s", s.prefix, own.name)
		if i := slices.IndexFunc(others, func(o step) bool { return o.name == own.name }); i >= 0 {
			rows = append(rows, latency(figure, own.times, "on localnet", others[i].times))
		} else {
			rows = append(rows, row{figure: figure, got: percentiles(own.times)})
		}
	}
	return rows, nil
}
