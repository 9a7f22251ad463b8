// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// scale measures a very large cluster beside a small one: a controller for all nodes, and one real node with a
// controller of its own.
func (b *bench) scale(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	plane, err := kube.Start(ctx, kube.Options{Audit: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	real, err := site.Start(ctx, site.Options{Bin: b.bin, Kube: plane, RBAC: "deploy/base/rbac.yaml", ControllerArgs: append(zoneArgs(node), "--log-level=info")})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, real.Stop()) }()
	c := &containers{installation: &installation{Site: real, plane: plane}, network: real.LAN()}
	if err := c.PutNetwork(c.network); err != nil {
		return err
	}
	p, err := populate(ctx, plane, b.sized(500, 4), b.sized(10, 2), smallPod())
	if err != nil {
		return err
	}
	return b.simulate(ctx, p, true, nil, func(s *simulation) error {
		t := table{title: fmt.Sprintf("%d simulated nodes, %d networks, the Kubernetes API, OVN's databases without ovn-northd", p.nodes, p.networks)}
		small, err := b.atSize(ctx, s, c, b.sized(1000, 10), &table{})
		if err != nil {
			return err
		}
		large, err := b.atSize(ctx, s, c, b.sized(100_000, 50), &t)
		if err != nil {
			return err
		}
		t.add(large.beside(small)...)
		return t.print()
	})
}

// costsAtSize are the figures that must not grow with the cluster.
type costsAtSize struct {
	ports     int
	change    times.Times
	changeCPU time.Duration
	// idle are the requests of a node in idleTime, and drain those for the end of so many pods.
	idle, drain requests
	idleTime    time.Duration
	drained     int
	// daemonMemory is the peak of the node daemon, in MiB.
	daemonMemory int
}

// atSize lets the population grow. It adds the figures that grow with it to t, and returns the others.
func (b *bench) atSize(ctx context.Context, s *simulation, c *containers, ports int, t *table) (costs costsAtSize, err error) {
	if err := s.fill(ctx, ports, t); err != nil {
		return costs, err
	}
	if err := s.bindPorts(ctx); err != nil {
		return costs, err
	}
	restart, reading, err := s.restartsAndReads(ctx, 1)
	if err != nil {
		return costs, err
	}
	t.add(restart.rows(ports, reading))
	costs = costsAtSize{ports: ports, idleTime: time.Duration(b.sized(20, 1)) * time.Second, drained: b.sized(20, 2)}
	// The larger the heap, the more changes it takes to see the average cost of collecting garbage.
	changes := b.sized(max(1000, ports/5), 100)
	if costs.change, costs.changeCPU, err = s.oneChange(ctx, changes); err != nil {
		return costs, err
	}
	if err := s.stop(); err != nil {
		return costs, err
	}
	progress("a node with %d pods, idle and drained", costs.drained)
	if costs.idle, costs.drain, err = c.drain(ctx, costs.drained, costs.idleTime); err != nil {
		return costs, err
	}
	if costs.daemonMemory, err = peakMemory(c.NodePID(0)); err != nil {
		return costs, err
	}
	controllerMemory, err := peakMemory(c.ControllerPID(0))
	t.add(row{figure: fmt.Sprintf("a node's controller at %d ports: peak memory", ports), got: mebibytes(float64(controllerMemory))})
	return costs, err
}

// drain starts pods that ask for a MAC address. It returns the node's requests while they run, and while they end.
func (c *containers) drain(ctx context.Context, n int, idleTime time.Duration) (idle, drain requests, err error) {
	// A daemon remembers for a while that the cluster has many pods, and would save a request.
	if err := c.StopNode(0, syscall.SIGTERM); err != nil {
		return nil, nil, err
	}
	if err := c.StartNode(ctx, 0); err != nil {
		return nil, nil, err
	}
	pods := make([]pod, n)
	for i := range pods {
		name := fmt.Sprint("drained-", i)
		pods[i] = c.Pod(namespace, name, 0, name)
		pods[i].Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":%q,"mac":"02:00:00:00:00:%02x"}]`, network, i)}
		if err := c.PutPod(pods[i]); err != nil {
			return nil, nil, err
		}
		if _, err := c.Lab.AddNetns(name); err != nil {
			return nil, nil, err
		}
	}
	if _, err := c.call(ctx, "ADD", pods, 1); err != nil {
		return nil, nil, err
	}
	began := time.Now()
	select {
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	case <-time.After(idleTime):
	}
	if idle, err = c.plane.Requests(began); err != nil {
		return nil, nil, err
	}
	began = time.Now()
	if _, err := c.call(ctx, "DEL", pods, 1); err != nil {
		return nil, nil, err
	}
	if err := c.leave(pods); err != nil {
		return nil, nil, err
	}
	drain, err = c.plane.Requests(began)
	return idle, drain, err
}

// requests are those of a node's daemon and controller. The other clients are administrators.
type requests []kube.Request

// took returns how long the API server has worked on them.
func (all requests) took() (sum time.Duration) {
	for _, r := range all {
		sum += r.Took
	}
	return sum
}

// verbs returns the different verbs, for example "get, patch".
func (all requests) verbs() string {
	var verbs []string
	for _, r := range all {
		verbs = append(verbs, r.Verb)
	}
	slices.Sort(verbs)
	return strings.Join(slices.Compact(verbs), ", ")
}

func (large costsAtSize) beside(small costsAtSize) []row {
	atSmall := fmt.Sprintf("at %d ports", small.ports)
	compare := func(figure, format string, value func(costsAtSize) float64) row {
		r := row{figure: figure, got: fmt.Sprintf(format, value(large)), yardstick: atSmall + " " + fmt.Sprintf(format, value(small))}
		if value(small) > 0 {
			r.ratio = value(large) / value(small)
		}
		return r.withGoal(judged(fmt.Sprintf("≤ %v ×", flatRatio), value(large) <= flatRatio*value(small)))
	}
	return []row{
		latency(fmt.Sprintf("one change at %d ports: request to port", large.ports), large.change, atSmall, small.change).
			atMost(flatRatio).charted("One change among 100,000 ports"),
		compare(fmt.Sprintf("one change at %d ports: CPU", large.ports), "%.2f ms", func(c costsAtSize) float64 {
			return times.Milliseconds(c.changeCPU)
		}),
		compare(fmt.Sprintf("the node daemon with %d pods: peak memory", large.drained), "%.0f MiB", func(c costsAtSize) float64 {
			return float64(c.daemonMemory)
		}),
		compare("an idle node: API requests", "%.1f a minute", func(c costsAtSize) float64 {
			return float64(len(c.idle)) / c.idleTime.Minutes()
		}),
		compare(fmt.Sprintf("a node's drain: API requests (%s)", large.drain.verbs()), "%.1f a pod", func(c costsAtSize) float64 {
			return float64(len(c.drain)) / float64(c.drained)
		}),
		compare("a node's drain: the API server's time for a pod", "%.2f ms", func(c costsAtSize) float64 {
			return times.Milliseconds(c.drain.took()) / float64(c.drained)
		}),
	}
}
