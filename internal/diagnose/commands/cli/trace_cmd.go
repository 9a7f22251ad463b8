// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
)

// traceCommand has the flags of trace.
type traceCommand struct {
	traceOptions
	source  *sourceFlags
	daemons daemons
	nodes   nodeFlags
	to      string
}

func newTrace(program string, source *sourceFlags) *cobra.Command {
	c := &traceCommand{source: source}
	cmd := &cobra.Command{
		Use:   "trace (pod/NAME | vm/NAME | IP | MAC | pod [NAMESPACE/]NAME | vm [NAMESPACE/]NAME | network [NAMESPACE/]NAME)",
		Short: "Find out why a pod or virtual machine has no address, or check a network on every node",
		Long: `Check each step that a pod or virtual machine needs to get an address. trace shows the first
check that fails, and how to fix it. The exit status is 1 if trace finds a failure or an outage.

"trace network" checks a network on every node, without starting a pod. To choose the network, give the name
of its NetworkAttachmentDefinition or ClusterUserDefinedNetwork, or the "name" in its CNI configuration.`,
		Example: examples(program, `
# Check a pod
$ trace pod/web -n shop

# Watch which frames of a virtual machine are dropped
$ trace vm/db --watch

# Check a network on all worker nodes
$ trace network shop/lan -l node-role.kubernetes.io/worker`),
		ValidArgsFunction: source.completeTraced,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.daemons.namespace = chosenDaemonNamespace(cmd)
			isNetwork := c.namesNetwork(cmd.Context(), args)
			if err := checkTraceFlags(cmd, isNetwork); err != nil {
				return err
			}
			if isNetwork {
				return c.runNetwork(cmd.Context(), args)
			}
			if cmd.Flags().Changed("to") {
				return c.runConnection(cmd, args)
			}
			return c.run(cmd.Context(), args)
		},
	}
	source.addObjects(cmd)
	flags := cmd.Flags()
	flags.StringVar(&c.network, "network", "", "Check only the NetworkAttachmentDefinition `[NAMESPACE/]NAME`")
	c.output.add(cmd, "Output `format`: json, yaml or jsonpath=TEMPLATE, which include all checks (default: text, up to the first failure)")
	flags.StringVar(&c.daemons.pluginType, "plugin-type", "", "CNI plugin `type` that the daemons serve (default: ovn-dhcp if the network has that type, otherwise ovn-k8s-cni-overlay)")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	flags.Var((*socketList)(&c.daemons.nodeSocket), "node-socket", "Query the node daemon on this Unix `socket` instead of through the API server; in a comma-separated list, put the socket of the pod's node first")
	flags.StringVar(&c.daemons.controllerSocket, "controller-socket", "", "Query the controller on this Unix `socket` instead of through the API server; in a comma-separated list, put the socket for the pod's OVN zone first")
	flags.BoolVar(&c.packet, "packet", false, "Also send test packets (ARP, ping and DHCPINFORM) from the pod's interface, and follow them with ovn-trace(8)")
	flags.BoolVarP(&c.watch, "watch", "w", false, "Repeat the checks, and print what changes")
	flags.StringVar(&c.tools.pod, "ovn-pod", "", "Run ovn-trace in `NAMESPACE/POD/CONTAINER` (default: on this machine, with the southbound database in $OVN_SB_DB)")
	c.nodes.add(cmd, source)
	c.addConnectionFlag(cmd, program)
	completeFiles(cmd, "node-socket", "controller-socket")
	return cmd
}

func (c *traceCommand) run(ctx context.Context, args []string) error {
	resource, err := parseResourceOrAddress(args)
	if err != nil {
		return err
	}
	from, api, err := c.open()
	if err != nil {
		return err
	}
	if c.tools.pod != "" && (api == nil || strings.Count(c.tools.pod, "/") != 2) {
		return fmt.Errorf("flag --ovn-pod: %q: must be NAMESPACE/POD/CONTAINER, and needs the Kubernetes API", c.tools.pod)
	}
	c.tools.api = api
	resource, c.network, err = c.source.resolve(ctx, from, resource, c.network)
	if err != nil {
		return err
	}
	c.kind = resource.kind
	c.name = resource.name
	c.namespace = resource.namespace
	return traceAttachments(ctx, from, c.daemons, c.traceOptions)
}

// open checks the output format, opens the source of the objects, and decides how to reach the daemons.
func (c *traceCommand) open() (cluster, *kubeuser.User, error) {
	if err := c.output.check(); err != nil {
		return nil, nil, err
	}
	from, api, err := c.source.open()
	if err != nil {
		return nil, nil, err
	}
	if dir, ok := from.(directorySource); ok {
		dir.SetPluginType(c.daemons.pluginType)
	}
	c.daemons.api = api
	if api == nil {
		c.daemons.controllerSocket = cmp.Or(c.daemons.controllerSocket, controllerSocket)
	}
	return from, api, nil
}

// tracePause is the time between two checks of trace --watch.
const tracePause = 3 * time.Second

// watchTraces repeats a check until ctx ends, and prints what has changed. It goes on after an error, because many remedies
// replace the pod.
func watchTraces(ctx context.Context, before []traceview.Attachment, check func() ([]traceview.Attachment, error), output outputFormat) error {
	lastError := ""
	for backoff.Sleep(ctx, tracePause) == nil {
		now, err := check()
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			if err.Error() != lastError {
				printLine(os.Stderr, "%v; still watching", err)
			}
			lastError = err.Error()
			continue
		}
		if err := printChanges(before, now, output); err != nil {
			return err
		}
		before = now
		lastError = ""
	}
	return nil
}

// printChanges prints the changed findings. As JSON or YAML, it prints all if any has changed.
func printChanges(before, now []traceview.Attachment, output outputFormat) error {
	for _, t := range now {
		changes := t.Changes(before, time.Now(), outputWidth())
		if changes == "" {
			continue
		}
		if output == formatYAML {
			fmt.Println("---")
		}
		if output.isDocument() {
			return output.print(now)
		}
		printLine(os.Stdout, "%s pod %s, network %s", time.Now().Format(time.TimeOnly), t.Pod, t.Network)
		fmt.Print(changes)
	}
	return nil
}
