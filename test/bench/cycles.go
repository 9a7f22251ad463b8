// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	// cyclesGoal is the most that the node daemon's memory should be after many pods, as a multiple of what it was before.
	cyclesGoal = 1.05
	// nodeMetrics is where the node daemon serves its metrics, in the node's network namespace.
	nodeMetrics = "127.0.0.1:9402"
)

// cycles measures whether the node daemon grows while pods come and go.
func (b *bench) cycles(ctx context.Context) (err error) {
	progress("starting OVN, a node and a DHCP server")
	s, err := site.Start(ctx, site.Options{Bin: b.bin, AnyVersion: true, NodeArgs: []string{"--metrics-bind-address", nodeMetrics}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	// With frequent garbage collection, the heap's size is close to what is in use.
	s.NodeEnv = append(s.NodeEnv, "GOGC=5")
	if err := s.StopNode(0, syscall.SIGTERM); err != nil {
		return err
	}
	if err := s.StartNode(ctx, 0); err != nil {
		return err
	}
	c := &containers{installation: &installation{Site: s}, network: s.LAN()}
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	// The first pods make the daemon create what it creates only once, and fill its list of recent ADDs, whose
	// length is limited.
	first, more, atOnce := b.sized(1000, 2), b.sized(1000, 2), b.sized(addParallel, 2)
	before, err := c.usageAfter(ctx, "first", first, atOnce)
	if err != nil {
		return err
	}
	after, err := c.usageAfter(ctx, "more", more, atOnce)
	if err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("The node daemon after %d more pods have come and gone, %d at a time: one node, OVN, a DHCP server", more, atOnce)}
	t.add(
		memoryGrowth("heap", after.heap, before.heap),
		memoryGrowth("memory of its own", after.own, before.own),
		row{figure: "threads", got: fmt.Sprint(after.threads), yardstick: fmt.Sprint("before them ", before.threads), ratio: after.threads / before.threads},
	)
	return t.print()
}

func memoryGrowth(figure string, after, before float64) row {
	r := row{figure: figure, got: mebibytes(after), yardstick: "before them " + mebibytes(before), ratio: after / before}
	return r.withGoal(judged(fmt.Sprintf("≤ %v ×", cyclesGoal), r.ratio <= cyclesGoal))
}

// nodeUsage is what a node daemon uses. Memory is in MiB, and own is the resident memory without the program itself.
type nodeUsage struct {
	heap, own, threads float64
}

// usageAfter has pods come and go. Then it returns the lowest of ten samples within a second, to leave garbage out.
func (c *containers) usageAfter(ctx context.Context, prefix string, pods, atOnce int) (nodeUsage, error) {
	progress("%d pods come and go", pods)
	for round := range pods / atOnce {
		if _, _, err := c.live(ctx, fmt.Sprint(prefix, round), atOnce, atOnce, nil); err != nil {
			return nodeUsage{}, err
		}
	}
	lowest := nodeUsage{math.Inf(1), math.Inf(1), math.Inf(1)}
	for range 10 {
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return nodeUsage{}, err
		}
		now, err := c.usage(ctx)
		if err != nil {
			return nodeUsage{}, err
		}
		lowest = nodeUsage{min(lowest.heap, now.heap), min(lowest.own, now.own), min(lowest.threads, now.threads)}
	}
	return lowest, nil
}

// usage returns what the node daemon uses now.
func (c *containers) usage(ctx context.Context) (nodeUsage, error) {
	kib, err := memory(strconv.Itoa(c.NodePID(c.node)), "RssAnon:")
	if err != nil {
		return nodeUsage{}, err
	}
	metrics, err := c.Lab.Nodes[c.node].Command(ctx, "busybox", "wget", "-qO-", "http://"+nodeMetrics+"/metrics").Output()
	if err != nil {
		return nodeUsage{}, fmt.Errorf("get the node daemon's metrics: %w", err)
	}
	heap, err := gauge(string(metrics), "go_memstats_heap_alloc_bytes")
	if err != nil {
		return nodeUsage{}, err
	}
	threads, err := gauge(string(metrics), "go_threads")
	if err != nil {
		return nodeUsage{}, err
	}
	return nodeUsage{heap: heap / (1 << 20), own: float64(kib) / 1024, threads: threads}, nil
}

// gauge returns the value of a metric without labels.
func gauge(metrics, name string) (value float64, err error) {
	_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		return 0, fmt.Errorf("read the metric %s: %w", name, err)
	}
	return value, nil
}
