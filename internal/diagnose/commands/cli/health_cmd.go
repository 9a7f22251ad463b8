// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/healthview"
)

// healthPause is the least time between two checks of health --wait.
const healthPause = 3 * time.Second

// healthCommand has the flags of health.
type healthCommand struct {
	healthOptions
	source                    *sourceFlags
	output                    outputFormat
	allNamespaces, full, wait bool
	timeout                   time.Duration
}

func newHealthCommand(program string, source *sourceFlags) *cobra.Command {
	c := &healthCommand{source: source}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Summarize the daemons, networks, workloads, policies and grants on one screen",
		Long: `Summarize the state of the daemons, networks and workloads, without sending test packets.
To check OVN and Open vSwitch, health needs the permission pods/exec on the daemons' pods.
The exit status is 0 only if everything could be checked and is healthy, and no rollout is under way.`,
		Example: examples(program, `
# Wait until an upgrade is complete and everything works
$ health --wait --timeout 10m`),
		RunE: c.run,
	}
	c.output.add(cmd, "Output `format`: json or yaml, which include all networks and problems (default: text)")
	flags := cmd.Flags()
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Check all namespaces and the NetworkGrants (the default without -n)")
	flags.BoolVar(&c.full, "full", false, "Print all networks and problems, even if they don't fit one screen")
	flags.BoolVar(&c.wait, "wait", false, "Repeat the check until the cluster is healthy")
	flags.DurationVar(&c.timeout, "timeout", 5*time.Minute, "Give up after this `duration`")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	return cmd
}

func (c *healthCommand) run(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q: for one workload or network, use status or trace", args[0])
	}
	if c.timeout <= 0 {
		return fmt.Errorf("flag --timeout: %v: must be positive", c.timeout)
	}
	if err := c.output.check(); err != nil {
		return err
	}
	from, api, err := c.source.open()
	if err != nil {
		return err
	}
	c.daemonNamespace = chosenDaemonNamespace(cmd)
	if !c.allNamespaces {
		c.namespace = c.source.overrides.Context.Namespace
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), c.timeout)
	defer cancel()
	if missing := missingInAPI(ctx, api, "namespace", c.namespace); missing != "" {
		return fmt.Errorf("flag -n: %s", missing)
	}
	first := c.healthOptions
	first.progress = startProgress(os.Stderr)
	h := collectHealth(ctx, from, first)
	if c.wait {
		h = awaitHealth(ctx, h, first.progress, func() healthview.Result { return collectHealth(ctx, from, c.healthOptions) })
	}
	first.progress.stop()
	if cmd.Context().Err() != nil {
		return errors.New("interrupted before the check was complete") // Main would take context.Canceled for success.
	}
	return c.report(h)
}

// awaitHealth repeats a check until it finds the cluster healthy, or ctx ends. It returns the last complete result.
func awaitHealth(ctx context.Context, last healthview.Result, p *progress, check func() healthview.Result) healthview.Result {
	pause := healthPause
	for last.State != healthrules.Healthy {
		p.set("waiting, because %s", last.Conclusion())
		if backoff.Sleep(ctx, pause) != nil {
			break
		}
		began := time.Now()
		next := check()
		if ctx.Err() != nil {
			break
		}
		last = next
		pause = max(healthPause, 3*time.Since(began)) // Each check lists all pods, which is work for a large cluster.
	}
	return last
}

func (c *healthCommand) report(h healthview.Result) (err error) {
	if h.State != healthrules.Healthy {
		err = errors.New(h.Conclusion())
	}
	if c.output.isDocument() {
		for _, what := range h.Unread {
			printLine(os.Stderr, "Warning: not read: %s", what)
		}
		return errors.Join(c.output.print(h), err)
	}
	fmt.Print(healthview.Screen{Health: h.Health, Version: sourceVersion, Now: time.Now(), Width: outputWidth(), Full: c.full}.Text())
	return err
}
