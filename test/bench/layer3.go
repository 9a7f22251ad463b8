// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// layer3Goal is the most that layer3 should cost beside layer2, in an ADD's time and in a controller's memory.
const layer3Goal = 1.2

// layer3 measures a layer3 network beside a layer2 network, both with a zone on each node.
func (b *bench) layer3(ctx context.Context) error {
	adds, err := b.layer3ADDs(ctx)
	if err != nil {
		return err
	}
	costs, err := b.layer3Zone(ctx)
	if err != nil {
		return err
	}
	t := table{title: "Layer3 and layer2: the Kubernetes API, and a zone on each node"}
	t.add(adds...)
	t.add(costs...)
	return t.print()
}

// layer3ADDs gives each network a node without the uplink.
func (b *bench) layer3ADDs(ctx context.Context) (rows []row, err error) {
	progress("starting three zones and a DHCP server")
	s, err := b.installWith(ctx, site.Options{
		Form: "interconnect", Overlays: "deploy/overlays",
		Lab: lab.Options{Nodes: 3, OverlayGateways: 1, Layer3: true, ZonePerNode: true},
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	layer2, layer3 := s.Overlay("blue"), s.Layer3("green")
	if err := errors.Join(s.PutNetwork(layer2), s.PutNetwork(layer3)); err != nil {
		return nil, err
	}
	all := []addSeries{
		{&containers{installation: s, network: layer2, node: 1}, "ADD on layer2", "blue", calls{}},
		{&containers{installation: s, network: layer3, node: 2}, "ADD on layer3", "green", calls{}},
	}
	if err := addByTurns(ctx, all, b.sized(45, 1)); err != nil {
		return nil, err
	}
	return all[1].percentilesBeside(all[0], layer3Goal), nil
}

// layer3Zone measures the controller of one node of a large cluster.
func (b *bench) layer3Zone(ctx context.Context) (rows []row, err error) {
	pods := b.sized(20_000, 16)
	var layer2 zoneCost
	err = b.withLargeZone(ctx, podnet.TopologyLayer2, func(s *simulation) (err error) {
		layer2, err = s.startAmong(ctx, pods)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = b.withLargeZone(ctx, podnet.TopologyLayer3, func(s *simulation) error {
		layer3, err := s.startAmong(ctx, pods)
		if err != nil {
			return err
		}
		progress("pods of other zones start")
		lease := func(ctx context.Context, i int) error { return s.readdress(ctx, i, s.attachment(i)) }
		transactions, err := s.transactionsFor(ctx, s.beginPod, lease)
		figure := fmt.Sprintf("a node's controller among %d nodes and %d pods on layer3: peak memory", s.nodes, pods)
		rows = []row{
			row{figure: figure, got: mebibytes(layer3.peak), yardstick: "on layer2 " + mebibytes(layer2.peak), ratio: layer3.peak / layer2.peak}.atMost(layer3Goal),
			{figure: "pods of other zones start on layer3: northbound transactions", got: strconv.Itoa(transactions), goal: judged("0", transactions == 0)},
		}
		return err
	})
	return rows, err
}

// beginPod creates the i-th pod as it is when its ADD has begun.
func (p *population) beginPod(ctx context.Context, i int) error {
	pod := p.attachedPod(i)
	pod.Annotations[annotation] = fmt.Sprintf(`{"%s/%s":{"mac_address":%q,"role":"secondary","ipam_mode":"dhcp","dhcp":{"broadcast":true}}}`, p.tenant(i), network, p.attachment(i).mac)
	return p.plane.SeedPods(ctx, []*corev1.Pod{pod})
}
