// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// step is one step of the ADDs.
type step struct {
	name  string
	times times.Times
}

// tookNoTime reports whether a step had nothing to do: even its 95th percentile is below a tenth of a millisecond.
func (s step) tookNoTime() bool { return s.times.Quantile(0.95) < 100*time.Microsecond }

// steps returns the steps of some ADDs that took any time, from the node daemon's log. It waits for their lines: the daemon
// logs an ADD only after the plugin has read the result and hung up, so the plugin can end before the line is written.
func (c *containers) steps(ctx context.Context, adds calls) (steps []step, rest times.Times, err error) {
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	err = poll.Wait(ctx, func() error {
		log, err := os.ReadFile(filepath.Join(c.Lab.Nodes[c.node].Dir, "node.log"))
		if err != nil {
			return err
		}
		steps, rest, err = stepsOf(adds, string(log))
		return err
	})
	return slices.DeleteFunc(steps, step.tookNoTime), rest, err
}

// stepsOf returns the steps of some ADDs in their order, and the time of each ADD that is not in any step.
func stepsOf(adds calls, log string) (steps []step, rest times.Times, err error) {
	line := regexp.MustCompile(`msg="CNI call" command=ADD sandbox=(\S+) .* steps="(.+?)"`)
	inSteps := calls{}
	for _, m := range line.FindAllStringSubmatch(log, -1) {
		sandbox := m[1]
		if _, wanted := adds[sandbox]; !wanted {
			continue
		}
		for text := range strings.SplitSeq(m[2], ", ") {
			end := strings.LastIndex(text, " ")
			name := text[:max(end, 0)]
			took, err := time.ParseDuration(text[end+1:])
			if err != nil {
				return nil, nil, fmt.Errorf("log of the node daemon: %w", err)
			}
			i := slices.IndexFunc(steps, func(s step) bool { return s.name == name })
			if i < 0 {
				i, steps = len(steps), append(steps, step{name: name})
			}
			steps[i].times = append(steps[i].times, took)
			inSteps[sandbox] += took
		}
	}
	for sandbox, took := range adds {
		if _, known := inSteps[sandbox]; !known {
			return nil, nil, fmt.Errorf("the node daemon's log does not tell of the steps of the ADD of %s", sandbox)
		}
		rest = append(rest, took-inSteps[sandbox])
	}
	return steps, rest, nil
}

// stepRows returns a row for each step, and one for the time outside of them.
func stepRows(steps []step, rest times.Times) []row {
	var rows []row
	for _, step := range steps {
		rows = append(rows, row{figure: "  " + step.name, got: percentiles(step.times)})
	}
	return append(rows, row{figure: "  the rest: plugin, socket, queue, checks", got: percentiles(rest)})
}
