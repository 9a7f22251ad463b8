// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// counting is the size of a count.
type counting struct {
	// pods is the number of pods by which a count is divided.
	pods int
	// renewAfter is the time after which a lease is renewed. All ADDs are over by then.
	renewAfter time.Duration
}

// calm is how long the counts have to stay the same before everything that follows from a call is taken to be done.
const calm = 2 * time.Second

// onePod counts what a healthy pod costs: frames, writes and memory. Then it measures the node's filters.
func (b *bench) onePod(ctx context.Context) (err error) {
	n := counting{pods: b.sized(20, 1), renewAfter: time.Duration(b.sized(30, 5)) * time.Second}
	progress("starting OVN, a node and a DHCP server")
	s, err := site.Start(ctx, site.Options{
		Bin: b.bin, AnyVersion: true,
		Lab: lab.Options{DNSMasqArgs: []string{fmt.Sprintf("--dhcp-option=option:T1,%.0f", n.renewAfter.Seconds()), "--dhcp-option=option:T2,100"}},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	c := &containers{installation: &installation{Site: s}, network: s.LAN()}
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("What one of %d pods costs: a directory of objects, one node, OVN, a DHCP server", n.pods)}
	if err := c.count(ctx, n, &t); err != nil {
		return err
	}
	if err := t.print(); err != nil {
		return err
	}
	return c.filters(ctx, b.sized(200, 1))
}

func (c *containers) count(ctx context.Context, n counting, t *table) error {
	// The first pod isn't counted, since it finds nothing ready.
	if _, _, err := c.live(ctx, "first", 1, 1, nil); err != nil {
		return err
	}
	pods, err := c.come("counted", n.pods)
	if err != nil {
		return err
	}
	all, stop, err := c.counters()
	if err != nil {
		return err
	}
	defer stop()
	before, err := all.now(ctx)
	if err != nil {
		return err
	}
	for _, phase := range []struct {
		name string
		do   func() error
	}{
		{"ADD and first packet", func() error { return c.attach(ctx, pods) }},
		{"renewal", func() error { return errors.Join(sleep(ctx, n.renewAfter), c.memory(n.pods, t)) }},
		{"DEL", func() error { _, err := c.call(ctx, "DEL", pods, 1); return err }},
	} {
		progress("%d pods: %s", n.pods, phase.name)
		if err := phase.do(); err != nil {
			return err
		}
		now, err := all.now(ctx)
		if err != nil {
			return err
		}
		for i, counter := range all {
			t.add(row{figure: phase.name + ": " + counter.name, got: fmt.Sprintf("%.2f", float64(now[i]-before[i])/float64(n.pods))})
		}
		before = now
	}
	return c.leave(pods)
}

// attach makes the ADDs. Then each pod pings the gateway.
func (c *containers) attach(ctx context.Context, pods []pod) error {
	if _, err := c.call(ctx, "ADD", pods, 1); err != nil {
		return err
	}
	for _, p := range pods {
		if err := quiet(c.Lab.InNetns(ctx, p.Name, "busybox", "ping", "-c", "1", "-w", "10", c.Lab.Phys.Gateway.String())); err != nil {
			return err
		}
	}
	return nil
}

// memory adds the node daemon's memory with all the pods to the table.
func (c *containers) memory(pods int, t *table) error {
	pid, err := os.ReadFile(filepath.Join(c.Lab.Nodes[0].Dir, "node.pid"))
	if err != nil {
		return err
	}
	kib, err := memory(strings.TrimSpace(string(pid)), "RssAnon:") // without the program itself
	t.add(row{figure: fmt.Sprintf("node daemon with %d pods: memory of its own", pods), got: fmt.Sprintf("%.1f MiB", float64(kib)/1024)})
	return err
}

// now returns the counts once they have stayed the same for a while, so that nothing is in progress any more.
func (c counters) now(ctx context.Context) ([]int, error) {
	var last []int
	for {
		counts, err := c.read()
		if err != nil {
			return nil, err
		}
		if slices.Equal(counts, last) {
			return counts, nil
		}
		last = counts
		if err := sleep(ctx, calm); err != nil {
			return nil, err
		}
	}
}

func (c counters) read() ([]int, error) {
	counts := make([]int, len(c))
	for i, counter := range c {
		var err error
		if counts[i], err = counter.count(); err != nil {
			return nil, fmt.Errorf("count %s: %w", counter.name, err)
		}
	}
	return counts, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
