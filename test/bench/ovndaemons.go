// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// ovnEngines are the measured daemons, each with the node of its incremental engine that makes the logical flows.
var ovnEngines = [2]struct{ daemon, node string }{{"ovn-northd", "lflow"}, {"ovn-controller", "lflow_output"}}

// ovnDaemons are the processes of ovnEngines in a lab.
type ovnDaemons struct {
	node       *lab.Node
	dirs, pids [2]string
	// quiet is how long they have to rest before their work is taken to be done.
	quiet time.Duration
}

func findOVNDaemons(l *lab.Lab, quiet time.Duration) (*ovnDaemons, error) {
	d := &ovnDaemons{node: l.Nodes[0], dirs: [2]string{filepath.Join(l.Dir, "central"), l.Nodes[0].Dir}, quiet: quiet}
	for i, engine := range ovnEngines {
		pid, err := os.ReadFile(filepath.Join(d.dirs[i], engine.daemon+".pid"))
		if err != nil {
			return nil, err
		}
		d.pids[i] = strings.TrimSpace(string(pid))
	}
	return d, nil
}

// measure adds to costs what the daemons spend while do runs. Their answers about recomputes aren't part of that.
func (d *ovnDaemons) measure(ctx context.Context, costs *ovnCosts, do func() error) error {
	recomputedBefore, err := d.recomputes(ctx)
	if err != nil {
		return err
	}
	if err := d.settle(ctx); err != nil {
		return err
	}
	before, err := d.cpu()
	if err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	after, err := d.cpu()
	if err != nil {
		return err
	}
	recomputed, err := d.recomputes(ctx)
	if err != nil {
		return err
	}
	for i := range costs {
		costs[i].cpu = append(costs[i].cpu, after[i]-before[i])
		costs[i].recomputes += recomputed[i] - recomputedBefore[i]
	}
	return nil
}

// settle waits until both daemons rest. "ovn-nbctl --wait=hv sync" would give them more work.
func (d *ovnDaemons) settle(ctx context.Context) error {
	var last [2]time.Duration
	for rested := time.Duration(0); rested < d.quiet; rested += d.quiet / 4 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until OVN rests: %w", context.Cause(ctx))
		case <-time.After(d.quiet / 4):
		}
		now, err := d.cpu()
		if err != nil {
			return err
		}
		if now != last || d.runnable() {
			last, rested = now, 0
		}
	}
	return nil
}

// runnable reports whether a daemon has work. On a busy machine it may wait for a processor for longer than quiet.
func (d *ovnDaemons) runnable() bool {
	return slices.ContainsFunc(d.pids[:], func(pid string) bool {
		status, _ := os.ReadFile("/proc/" + pid + "/status") // cpu reports a daemon that has ended
		return strings.Contains(string(status), "State:\tR")
	})
}

// cpu returns the time that all threads of each daemon have run so far, in the scheduler's nanoseconds.
func (d *ovnDaemons) cpu() (used [2]time.Duration, err error) {
	for i, pid := range d.pids {
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*/schedstat") // the pattern is valid
		if len(threads) == 0 {
			return used, fmt.Errorf("the kernel does not tell the CPU time of %s", ovnEngines[i].daemon)
		}
		for _, file := range threads {
			text, err := os.ReadFile(file)
			if err != nil {
				return used, err
			}
			var ran time.Duration
			if _, err := fmt.Sscan(string(text), &ran); err != nil {
				return used, fmt.Errorf("%s: %w", file, err)
			}
			used[i] += ran
		}
	}
	return used, nil
}

// recomputes returns how often each daemon has made all its flows anew.
func (d *ovnDaemons) recomputes(ctx context.Context) (counts [2]int, err error) {
	for i, engine := range ovnEngines {
		socket := filepath.Join(d.dirs[i], engine.daemon+"."+d.pids[i]+".ctl")
		out, err := d.node.Command(ctx, "ovs-appctl", "-t", socket, "inc-engine/show-stats", engine.node, "recompute").Output()
		if err == nil {
			counts[i], err = strconv.Atoi(strings.TrimSpace(string(out)))
		}
		if err != nil {
			return counts, fmt.Errorf("ask %s for its recomputes: %w", engine.daemon, err)
		}
	}
	return counts, nil
}
