// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/healthview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

// statusCommand has the flags of status.
type statusCommand struct {
	statusOptions
	source           *sourceFlags
	allNamespaces    bool
	selector, output string
	sortBy           string
	noHeaders        bool
}

func newStatus(program string, source *sourceFlags) *cobra.Command {
	c := &statusCommand{source: source}
	cmd := &cobra.Command{
		Use:   "status [pod/NAME | vm/NAME | IP | MAC]",
		Short: "List pods with their addresses, leases and problems",
		Long: `List the pods on DHCP networks, with their addresses, leases and problems.
Given an IP or MAC address, status finds the pods that use it, by default in all namespaces.
To find the cause of a pod's problem, use the trace command.`,
		Example: examples(program, `
# List the pods of all namespaces that have a problem
$ status -A --problems

# Find the workload that has a MAC address
$ status 0a58.c000.0239`),
		ValidArgsFunction: source.completeResource,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.daemonNamespace = chosenDaemonNamespace(cmd)
			return c.run(cmd.Context(), args)
		},
	}
	source.addObjects(cmd)
	flags := cmd.Flags()
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "List the pods of all namespaces")
	flags.StringVarP(&c.selector, "selector", "l", "", "List only pods that match this label `selector`")
	flags.StringVar(&c.node, "node", "", "List only pods on this `node`")
	flags.StringVar(&c.network, "network", "", "List only interfaces on the NetworkAttachmentDefinition `[NAMESPACE/]NAME`")
	flags.BoolVar(&c.troubled, "problems", false, "List only interfaces that don't work or are at risk")
	flags.BoolVarP(&c.watch, "watch", "w", false, "After listing, watch for changes; -o json then prints one interface per line")
	flags.StringVarP(&c.output, "output", "o", "", "Output `format`: json, yaml, wide, name or jsonpath=TEMPLATE")
	flags.BoolVar(&c.noHeaders, "no-headers", false, "Print a table without its header")
	flags.StringVar(&c.sortBy, "sort-by", "", "Sort the list by a `field` of -o json, such as .address or .node")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	completeFlag(cmd, "output", oneOf("json", "name", "wide", "yaml"))
	completeFlag(cmd, "node", source.completeNodes)
	return cmd
}

func (c *statusCommand) run(ctx context.Context, args []string) error {
	only, err := c.resource(args)
	if err != nil {
		return err
	}
	selector, err := labels.Parse(c.selector)
	if err != nil {
		return fmt.Errorf("flag --selector: %q: %w", c.selector, err)
	}
	printer, err := c.printer()
	if err != nil {
		return err
	}
	from, api, err := c.source.open()
	if err != nil {
		return err
	}
	if !c.allNamespaces {
		c.namespace = c.source.namespace(api)
	}
	if only.name != "" {
		only = c.source.locate(ctx, from, only)
		err := c.narrowTo(ctx, from, only)
		if c.watch && errors.Is(err, errNoLivePod) {
			printLine(os.Stderr, "%v; still watching", err)
		} else if err != nil {
			return err
		}
	}
	if api != nil {
		api.PodSelector = selector.String()
	}
	c.selects = func(pod *corev1.Pod) bool {
		if only.name != "" && only.kind != addressKind {
			return resourceName(only.kind, pod) == only.name
		}
		return selector.Matches(labels.Set(pod.Labels))
	}
	return listAttachments(ctx, from, c.statusOptions, gapWarner{printer, outputFormat(c.output).isDocument()})
}

func (c *statusCommand) printer() (status.Printer, error) {
	printer, err := status.NewPrinter(os.Stdout, c.output, c.watch, time.Now)
	if err != nil {
		return nil, fmt.Errorf("flag -o: %w", err)
	}
	if c.noHeaders {
		status.WithoutHeaders(printer)
	}
	if c.sortBy == "" {
		return printer, nil
	}
	if c.watch {
		return nil, errors.New("flag --sort-by: a list that --watch keeps extending can't be sorted")
	}
	if printer, err = status.SortedBy(printer, c.sortBy); err != nil {
		return nil, fmt.Errorf("flag --sort-by: %w", err)
	}
	return printer, nil
}

// gapWarner names what could not be read on the standard error, where no pipe hides it. A document lists that too.
type gapWarner struct {
	status.Printer
	isDocument bool
}

func (w gapWarner) End(unread []string) error {
	var listed []string
	if w.isDocument {
		listed = unread
	}
	err := w.Printer.End(listed)
	for _, what := range unread {
		printLine(os.Stderr, "not read: %s", what)
	}
	return err
}

// narrowTo limits the list to where a workload or an address is, and returns an error if there is none.
func (c *statusCommand) narrowTo(ctx context.Context, from cluster, only resourceArg) error {
	if only.kind != addressKind {
		c.namespace = only.namespace
		_, err := find(ctx, from, only.kind, only.namespace, only.name)
		return err
	}
	address, err := lookup.ParseAddress(only.name)
	if err != nil {
		return err
	}
	search := addressSearch{from: from, address: address, network: c.network, daemonNamespace: c.daemonNamespace}
	if !c.allNamespaces {
		search.namespace = only.namespace
	}
	c.holders, err = search.explain(ctx)
	c.address = &address
	c.namespace = search.namespace
	return err
}

// resource returns the pod, virtual machine or address that the arguments name, if any.
func (c *statusCommand) resource(args []string) (resourceArg, error) {
	if len(args) == 0 {
		return resourceArg{}, nil
	}
	if c.allNamespaces && !looksLikeAddress(args[0]) || c.selector != "" {
		return resourceArg{}, fmt.Errorf("unexpected argument %q: you can't combine a name with --all-namespaces or --selector", args[0])
	}
	return parseResourceOrAddress(args)
}

// An empty list looks like good news, so status says if what it was asked about doesn't exist. It says nothing about objects
// that the user may not read.

func printWarnings(warnings []string) {
	for _, warning := range warnings {
		printLine(os.Stderr, "Warning: %s", warning)
	}
}

// whyEmpty returns the warnings for a list that would be empty even without --problems.
func (o statusOptions) whyEmpty(ctx context.Context, from cluster, daemons *healthReader) []string {
	warnings := o.missingObjects(ctx, from)
	if daemons != nil {
		_ = daemons.refresh(ctx) // Nothing is said about pods that the user may not read.
	}
	if daemons != nil && daemons.isNotInstalled() {
		warnings = append(warnings, healthview.NotInstalled)
	}
	switch {
	case len(warnings) > 0 || !o.troubled:
		return warnings
	case o.namespace != "":
		return []string{"nothing was checked: no attachment in namespace " + o.namespace + " matches even without --problems"}
	}
	return []string{"nothing was checked: no attachment matches even without --problems"}
}

// missingObjects names the namespace, node and network of the options, if they don't exist.
func (o statusOptions) missingObjects(ctx context.Context, from cluster) []string {
	var warnings []string
	if api, ok := from.(*kubeuser.User); ok {
		warnings = []string{missingInAPI(ctx, api, "namespace", o.namespace), missingInAPI(ctx, api, "node", o.node)}
	} else {
		warnings = o.missingInDirectory(ctx, from)
	}
	return slices.DeleteFunc(append(warnings, o.missingNetwork(ctx, from)), func(warning string) bool { return warning == "" })
}

func missingInAPI(ctx context.Context, api *kubeuser.User, kind, name string) string {
	if name == "" || !api.IsMissing(ctx, kind+"s", name) {
		return ""
	}
	names, _ := api.Names(ctx, kind+"s") // they are only for the suggestion
	return fmt.Sprintf("there is no %s %q%s", kind, name, didYouMean(name, names))
}

// missingInDirectory goes by the pods, since a directory needs no objects for nodes and namespaces.
func (o statusOptions) missingInDirectory(ctx context.Context, from cluster) (warnings []string) {
	var namespaces, nodes []string
	err := from.EachPod(ctx, "", "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			namespaces = append(namespaces, pod.Namespace)
			nodes = append(nodes, pod.Spec.NodeName)
		}
		return nil
	})
	if err != nil {
		return nil
	}
	if o.namespace != "" && !slices.Contains(namespaces, o.namespace) {
		warnings = append(warnings, fmt.Sprintf("the directory has no pod in namespace %q%s", o.namespace, didYouMean(o.namespace, namespaces)))
	}
	if o.node != "" && !slices.Contains(nodes, o.node) {
		warnings = append(warnings, fmt.Sprintf("the directory has no pod on node %q", o.node))
	}
	return warnings
}

// missingNetwork says that no NAD of ours fits --network, or without that flag, that there is none. Otherwise it returns "".
func (o statusOptions) missingNetwork(ctx context.Context, from cluster) string {
	var nads []netcheck.Definition
	add := func(nad *unstructured.Unstructured) { nads = append(nads, netcheck.DefinitionOf(nad)) }
	where := ""
	err := from.EachNAD(ctx, "", add)
	if apierrors.IsForbidden(err) && o.network != "" {
		namespace, _, isQualified := strings.Cut(o.network, "/")
		if !isQualified {
			namespace = o.namespace
			where = " in namespace " + namespace
		}
		err = from.EachNAD(ctx, namespace, add)
	}
	switch {
	case apierrors.IsNotFound(err):
		return "the cluster lacks the CRD of NetworkAttachmentDefinition, which comes with Multus"
	case err != nil:
		return ""
	}
	return missingAmong(nads, o.network, where)
}

func missingAmong(nads []netcheck.Definition, network, where string) string {
	isNamed := func(d netcheck.Definition) bool { return network == "" || isOnNetwork(d.Key(), network) }
	ours := slices.DeleteFunc(slices.Clone(nads), func(d netcheck.Definition) bool { return !d.Read("").Ours })
	switch {
	case slices.ContainsFunc(ours, isNamed):
		return ""
	case network == "":
		return "no NetworkAttachmentDefinition is an OVN network with ipam.type dhcp"
	case slices.ContainsFunc(nads, isNamed):
		return fmt.Sprintf("NetworkAttachmentDefinition %q%s is not an OVN network with ipam.type dhcp", network, where)
	}
	missing := fmt.Sprintf("there is no NetworkAttachmentDefinition %q%s", network, where)
	var names []string
	for _, d := range ours {
		if d.Read("").Declared.Network == network {
			return ""
		}
		names = append(names, d.Name, d.Key())
	}
	return missing + didYouMean(network, names)
}

func didYouMean(written string, names []string) string {
	meant, ok := spelling.Nearest(written, slices.Sorted(slices.Values(names)))
	if !ok {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", meant)
}
