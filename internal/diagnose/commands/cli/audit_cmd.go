// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/auditview"
)

// auditCommand has the flags of audit.
type auditCommand struct {
	auditCollector
	source        *sourceFlags
	allNamespaces bool
	selector      string
	gateways      []string
	output        outputFormat
	// workload is the pod or VM that the arguments name, or "".
	workload string
}

func newAudit(program string, source *sourceFlags) *cobra.Command {
	c := &auditCommand{source: source}
	cmd := &cobra.Command{
		Use:   "audit [pod/NAME | vm/NAME | ADDRESS]",
		Short: "Show what workloads in audit mode need before you enforce port security",
		Long: `List the pods and virtual machines in audit mode, and the traffic that port security would have dropped.
With -o yaml, audit prints NetworkGrants that would let the dropped traffic through port security.
Review audit's NetworkGrants before you apply them, because their addresses come from the workloads' own packets.

To run audit, you must be allowed to list the pods of the ovn-dhcp-ipam daemons, and to exec into them.
The exit status is 1 if audit proposes to grant an address, but could not check that no other host uses it.`,
		Example: examples(program, `
# Show what port security would drop in all namespaces
$ audit -A

# Write the grants for a namespace to a file, to review and apply them
$ audit -n shop -o yaml > grants.yaml`),
		ValidArgsFunction: source.completeResource,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.daemons.namespace = chosenDaemonNamespace(cmd)
			return c.run(cmd.Context(), args)
		},
	}
	source.addObjects(cmd)
	c.output.add(cmd, "Output `format`: yaml for the proposed NetworkGrants, or json or jsonpath=TEMPLATE for the whole report")
	flags := cmd.Flags()
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "List the workloads of all namespaces")
	flags.StringVarP(&c.selector, "selector", "l", "", "List only pods that match this label `selector`")
	flags.StringVar(&c.network, "network", "", "List only interfaces on the NetworkAttachmentDefinition `[NAMESPACE/]NAME`")
	flags.BoolVar(&c.facts.WithPrivileges, "privileges", false, "Also propose NetworkGrants that let a workload route packets, use a virtual MAC address or host nested DHCP clients; audit can't verify that these are safe")
	flags.StringSliceVar(&c.gateways, "gateway", nil, "Use this IPv4 `address` as a gateway in the proposed NetworkGrants; separate several with commas")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	flags.Var((*socketList)(&c.daemons.nodeSocket), "node-socket", "Query the node daemon on this Unix `socket` instead of through the API server; in a comma-separated list, put the socket of the pod's node first")
	flags.StringVar(&c.daemons.controllerSocket, "controller-socket", "", "Query the controller on this Unix `socket` instead of through the API server")
	flags.StringVar(&c.daemons.pluginType, "plugin-type", "", "CNI plugin `type` that the daemons serve (default: ovn-dhcp if the network has that type, otherwise ovn-k8s-cni-overlay)")
	completeFiles(cmd, "node-socket", "controller-socket")
	return cmd
}

func (c *auditCommand) run(ctx context.Context, args []string) error {
	if err := c.output.check(); err != nil {
		return err
	}
	for _, text := range c.gateways {
		gateway, err := parseGateway(text)
		if err != nil {
			return err
		}
		c.facts.Gateways = append(c.facts.Gateways, gateway)
	}
	if err := c.chooseWorkloads(ctx, args); err != nil {
		return err
	}
	err := c.collect(ctx)
	if ctx.Err() != nil {
		return errors.New("interrupted before the check was complete") // Main would take context.Canceled for success.
	}
	if err != nil {
		return err
	}
	text := auditview.Text{AuditReport: auditrules.Audit(c.facts), Now: c.facts.Now, Width: outputWidth(), ShowsNamespaces: c.namespace == ""}
	if err := c.print(text); err != nil {
		return err
	}
	if len(c.facts.Records) == 0 {
		printWarnings(statusOptions{namespace: c.namespace, network: c.network}.missingObjects(ctx, c.from))
	}
	printWarnings(slices.Concat(text.Warnings(), c.warnings))
	return text.Err()
}

// chooseWorkloads opens the source of the objects, and applies the arguments and flags that select pods.
func (c *auditCommand) chooseWorkloads(ctx context.Context, args []string) error {
	if len(args) > 0 && (c.allNamespaces || c.selector != "") {
		return fmt.Errorf("unexpected argument %q: you can't combine a name with --all-namespaces or --selector", args[0])
	}
	selector, err := labels.Parse(c.selector)
	if err != nil {
		return fmt.Errorf("flag --selector: %q: %w", c.selector, err)
	}
	c.from, c.daemons.api, err = c.source.open()
	if err != nil {
		return err
	}
	if c.daemons.api == nil {
		c.daemons.controllerSocket = cmp.Or(c.daemons.controllerSocket, controllerSocket)
	}
	if !c.allNamespaces {
		c.namespace = c.source.namespace(c.daemons.api)
	}
	if len(args) == 0 {
		c.selects = c.matcherFor(ctx, selector)
		return nil
	}
	only, err := parseResourceOrAddress(args)
	if err != nil {
		return err
	}
	only, c.network, err = c.source.resolve(ctx, c.from, only, c.network)
	if err != nil {
		return err
	}
	c.workload = only.kind + "/" + only.name
	c.namespace = only.namespace
	c.selects = func(pod *corev1.Pod) bool { return resourceName(only.kind, pod) == only.name }
	_, err = find(ctx, c.from, only.kind, c.namespace, only.name)
	return err
}

// matcherFor judges a pod by the labels that a grant's selector would see, which may be those of its VirtualMachine.
func (c *auditCommand) matcherFor(ctx context.Context, selector labels.Selector) func(*corev1.Pod) bool {
	requirements, _ := selector.Requirements()
	hasKey := func(is func(key string) bool) bool {
		return is != nil && slices.ContainsFunc(requirements, func(r labels.Requirement) bool { return is(r.Key()) })
	}
	viewOf := selectorLabels(ctx, c.daemons.api, c.daemons.namespace)
	if viewOf == nil || !hasKey(vmlabels.CanCover) {
		return func(pod *corev1.Pod) bool { return selector.Matches(labels.Set(pod.Labels)) }
	}
	return func(pod *corev1.Pod) bool {
		view := viewOf(pod)
		if hasKey(view.IsUnknown) {
			c.warnings = append(c.warnings, fmt.Sprintf("a grant's selector may see other labels for pod %s/%s: %v", pod.Namespace, pod.Name, view.Unread))
		}
		return selector.Matches(labels.Set(view.Labels))
	}
}

func (c *auditCommand) print(text auditview.Text) error {
	if len(text.Workloads) == 0 {
		printLine(os.Stderr, "No workload in audit mode was found in %s%s.", namespaceScope(c.namespace), c.filterClause())
	} else if c.output.isDocument() {
		fmt.Fprint(os.Stderr, text.BesideGrants())
	}
	switch {
	case c.output == formatYAML:
		return printProposedGrants(os.Stdout, text.Grants)
	case c.output.isDocument():
		return c.output.print(text.AuditReport)
	case len(text.Workloads) == 0:
		return nil
	}
	_, err := fmt.Fprint(os.Stdout, text.Whole())
	return err
}

// filterClause returns the words with which a message repeats what has narrowed the list.
func (c *auditCommand) filterClause() string {
	if filter := cmp.Or(c.workload, c.selector); filter != "" {
		return networkClause(c.network) + " that matches " + filter
	}
	return networkClause(c.network)
}

func namespaceScope(namespace string) string {
	if namespace == "" {
		return "any namespace"
	}
	return "namespace " + namespace
}

// printProposedGrants prints grants for kubectl apply, with comments that say whom they are for.
func printProposedGrants(w io.Writer, grants []auditrules.AuditGrant) error {
	var b strings.Builder
	for _, grant := range grants {
		document, err := formatYAML.encode(grant.Object)
		if err != nil {
			return err
		}
		b.WriteString("---\n")
		for _, user := range grant.For {
			printLine(&b, "# %s", user)
		}
		b.Write(document)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
