// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

const (
	addParallel = 8
	// addGoal is the most that an ADD should take of the time of OVN's tools and udhcpc, at p50 and at p95.
	addGoal = 0.5
)

// add measures the calls of the CNI plugin on a node with OVN and a DHCP server.
func (b *bench) add(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	s, err := b.install(ctx, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	c := &containers{installation: s, network: s.LAN(), samples: b.sized(50, 2), toolSamples: b.sized(20, 1)}
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	t := table{title: "ADD and DEL: the Kubernetes API, one node, OVN, a DHCP server"}
	if err := c.measure(ctx, b.program("ovn-k8s-cni-overlay"), &t); err != nil {
		return err
	}
	return t.print()
}

func (c *containers) measure(ctx context.Context, plugin string, t *table) error {
	// The first pod isn't measured, since it finds nothing ready.
	if _, _, err := c.live(ctx, "first", 1, 1, nil); err != nil {
		return err
	}
	progress("%d ADDs and DELs one by one, and the same with other tools", c.samples)
	var y yardsticks
	adds, dels, err := c.live(ctx, "one", c.samples, 1, func(pods []pod) (err error) {
		y, err = c.yardsticks(ctx, pods, plugin)
		return err
	})
	if err != nil {
		return err
	}
	steps, rest, err := c.steps(ctx, adds)
	if err != nil {
		return err
	}
	progress("%d ADDs and DELs, %d at a time", c.samples, addParallel)
	manyAdds, manyDels, err := c.live(ctx, "many", c.samples, addParallel, nil)
	if err != nil {
		return err
	}
	progress("%d ADDs with IPv6, which the site doesn't have", c.samples)
	withIPv6, err := c.withIPv6(ctx)
	if err != nil {
		return err
	}
	t.add(addRows(adds.times(), y.tools.all)...)
	for _, s := range steps {
		t.add(y.row(s))
	}
	t.add(
		latency("  the rest: plugin, socket, checks", rest, "VERSION of the plugin", y.version),
		latency("ADD with ipam.ipv6 auto, on a site without IPv6", withIPv6.times(), "ipam.ipv6 off", adds.times()),
		latency("DEL", dels.times(), "port removed by OVN's tools", y.tools.removal),
		latency(fmt.Sprintf("ADD, %d at a time", addParallel), manyAdds.times(), "one by one", adds.times()),
		latency(fmt.Sprintf("DEL, %d at a time", addParallel), manyDels.times(), "one by one", dels.times()),
	)
	return nil
}

// addRows compares ADDs with attachments by other tools, at p50 and at p95.
func addRows(adds, tools times.Times) []row {
	compare := func(figure string, quantile float64) row {
		got, yardstick := adds.Quantile(quantile), tools.Quantile(quantile)
		r := row{
			figure:    figure,
			got:       fmt.Sprintf("%.2f ms", times.Milliseconds(got)),
			yardstick: fmt.Sprintf("OVN's tools and udhcpc %.2f ms", times.Milliseconds(yardstick)),
			ratio:     times.Ratio(got, yardstick),
			chart:     figure,
		}
		r.goal = judged(fmt.Sprintf("≤ %v ×", addGoal), r.ratio <= addGoal)
		return r
	}
	return []row{compare("ADD, p50", 0.5), compare("ADD, p95", 0.95)}
}

// withIPv6 times ADDs on the same network with ipam.ipv6.
func (c *containers) withIPv6(ctx context.Context) (adds calls, err error) {
	without := c.network
	defer func() { c.network = without }()
	c.network.Config = maps.Clone(without.Config)
	c.network.Config["ipam"] = map[string]any{"type": podnet.IPAMTypeDHCP, "ipv6": podnet.IPv6Auto}
	if err := c.PutNetwork(c.network); err != nil {
		return nil, err
	}
	if adds, _, err = c.live(ctx, "dual", c.samples, 1, nil); err != nil {
		return nil, err
	}
	return adds, c.PutNetwork(without)
}

// yardsticks are what the parts of an ADD are compared with.
type yardsticks struct {
	patch, version times.Times
	tools          toolTimes
}

func (c *containers) yardsticks(ctx context.Context, pods []pod, plugin string) (y yardsticks, err error) {
	if y.patch, err = c.patch(ctx, pods); err != nil {
		return y, err
	}
	if y.version, err = c.version(ctx, plugin); err != nil {
		return y, err
	}
	y.tools, err = c.attachByTools(ctx)
	return y, err
}

// row returns the row of a step of the ADD.
func (y yardsticks) row(s step) row {
	figure := "  " + s.name
	switch s.name {
	case "announce MAC", "publish address":
		return latency(figure, s.times, "one patch of a pod", y.patch)
	case "await OVN":
		return latency(figure, s.times, "port by OVN's tools", y.tools.port)
	case "acquire lease":
		return latency(figure, s.times, "udhcpc", y.tools.lease)
	}
	return row{figure: figure, got: percentiles(s.times)}
}
