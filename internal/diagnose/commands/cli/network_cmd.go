// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/preflight"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// networkKind is the type of a network in the arguments of trace.
const networkKind = "network"

// nodeFlags has the flags that only "trace network" has.
type nodeFlags struct {
	names        []string
	selector     string
	gateway      string
	parallel     int
	timeout      time.Duration
	onlyProblems bool
}

func (f *nodeFlags) add(cmd *cobra.Command, source *sourceFlags) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.names, "node", nil, "Check a network only on these `nodes`")
	flags.StringVarP(&f.selector, "selector", "l", "", "Check a network only on the nodes that match this label `selector`")
	flags.StringVar(&f.gateway, "gateway", "", "Send ARP to this IPv4 `address`, to check a VLAN where no DHCP server answers")
	flags.IntVar(&f.parallel, "parallel", 16, "Check a network on this `number` of nodes at a time")
	flags.DurationVar(&f.timeout, "node-timeout", askTimeout, "How long each node may take to check a network")
	flags.BoolVar(&f.onlyProblems, "problems", false, "When checking a network, list only the nodes that have a problem")
	completeFlag(cmd, "node", source.completeNodes)
}

// check validates the flags, and returns the address of --gateway.
func (f *nodeFlags) check() (gateway netip.Addr, err error) {
	if f.parallel < 1 {
		return gateway, fmt.Errorf("flag --parallel: %d: must be at least 1", f.parallel)
	}
	if f.timeout <= 0 {
		return gateway, fmt.Errorf("flag --node-timeout: %v: must be positive", f.timeout)
	}
	if _, err := labels.Parse(f.selector); err != nil {
		return gateway, fmt.Errorf("flag --selector: %q: %w", f.selector, err)
	}
	if f.selector != "" && len(f.names) > 0 {
		return gateway, errors.New("flags --node and --selector can't be used together")
	}
	if f.gateway == "" {
		return gateway, nil
	}
	return parseGateway(f.gateway)
}

func parseGateway(text string) (netip.Addr, error) {
	address, err := lookup.ParseAddress(text)
	if err != nil || !address.IP.Is4() || !address.IP.IsGlobalUnicast() {
		return netip.Addr{}, fmt.Errorf("flag --gateway: %q: must be the IPv4 address of a host", text)
	}
	return address.IP, nil
}

// checkTraceFlags rejects the flags of trace that have no effect on what is traced.
func checkTraceFlags(cmd *cobra.Command, isNetwork bool) error {
	misplaced := []string{"node", "selector", "gateway", "parallel", "node-timeout", "problems"}
	only := `"trace network"`
	if isNetwork {
		misplaced = []string{"network", "packet", "ovn-pod", "watch", "to"}
		only = "a pod or virtual machine"
	}
	if i := slices.IndexFunc(misplaced, cmd.Flags().Changed); i >= 0 {
		return fmt.Errorf("flag --%s is only for %s", misplaced[i], only)
	}
	return nil
}

// namesNetwork reports whether the arguments of trace are about a network. The word alone still stands for a pod of
// that name, if there is one.
func (c *traceCommand) namesNetwork(ctx context.Context, args []string) bool {
	if !slices.Equal(args, []string{networkKind}) {
		return len(args) > 0 && strings.Split(args[0], "/")[0] == networkKind
	}
	from, api, err := c.source.open()
	if err != nil {
		return true
	}
	_, err = from.GetPod(ctx, cmp.Or(c.source.namespace(api), "default"), networkKind)
	return err != nil
}

// parseNetwork parses "network [NAMESPACE/]NAME" or "network/[NAMESPACE/]NAME".
func parseNetwork(args []string) (namespace, name string, err error) {
	if len(args) > 2 || len(args) == 2 && args[0] != networkKind {
		return "", "", fmt.Errorf("unexpected argument %q: specify only one network", args[len(args)-1])
	}
	parts := strings.Split(strings.Join(args, "/"), "/")[1:]
	switch {
	case len(parts) == 0:
		return "", "", errors.New(`specify a network, such as "network lan" or "network shop/lan"`)
	case len(parts) > 2 || slices.Contains(parts, ""):
		return "", "", fmt.Errorf("%q is not network [NAMESPACE/]NAME", strings.Join(args, " "))
	case len(parts) == 1:
		return "", parts[0], nil
	}
	return parts[0], parts[1], nil
}

// runNetwork checks a network on the nodes, and prints the report.
func (c *traceCommand) runNetwork(ctx context.Context, args []string) error {
	namespace, name, err := parseNetwork(args)
	if err != nil {
		return err
	}
	gateway, err := c.nodes.check()
	if err != nil {
		return err
	}
	from, api, err := c.open()
	if err != nil {
		return err
	}
	search := netcheck.Search{From: from, Name: name, PluginType: c.daemons.pluginType}
	search.Within = cmp.Or(namespace, c.source.overrides.Context.Namespace)
	search.Current = cmp.Or(namespace, c.source.namespace(api), "default")
	found, err := search.Find(ctx)
	if err != nil {
		return err
	}
	network, err := found.Parse(c.daemons.pluginType)
	if err != nil {
		return err
	}
	if gateway.IsValid() && network.IPv6Only {
		return errors.New("flag --gateway: the network has no IPv4")
	}
	network.Gateway = gateway
	if network.NADOwner == "" {
		network.NADResource = namedResource(ctx, from, network.NADKey)
		network.SiblingNADs = siblingNADs(ctx, from, network.Evidence)
	}
	report, err := c.checkNetwork(ctx, network)
	if err != nil {
		return err
	}
	if c.output.isDocument() {
		return errors.Join(c.output.print(report), report.Err())
	}
	fmt.Print(report.Text(c.nodes.onlyProblems, outputWidth()))
	return report.Err()
}

// checkNetwork asks the controller, and then the nodes.
func (c *traceCommand) checkNetwork(ctx context.Context, network *netcheck.Network) (netcheck.Report, error) {
	d := c.daemons
	if err := d.locate(ctx); err != nil {
		return netcheck.Report{}, err
	}
	nodes, err := d.nodesFor(ctx, network, c.nodes)
	if err != nil {
		return netcheck.Report{}, err
	}
	d.pluginType = network.PluginType
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	network.Controller, network.ControllerError = answerOrCause[evidence.Controller](network.Question, func(q evidence.Question) ([]byte, error) {
		return d.controller(limited, "", q)
	})
	d.completeUplink(limited, "", network.Evidence)
	if network.Rejected() {
		return netcheck.Diagnose(network, nil), nil
	}

	asking, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	netcheck.Ask(asking, network, nodes, netcheck.Asker{
		Parallel: c.nodes.parallel,
		Timeout:  c.nodes.timeout,
		Progress: func(line string) { printLine(os.Stderr, "%s", line) },
		Ask: func(ctx context.Context, node netcheck.Node, q evidence.Question) (*evidence.Node, error) {
			answer, err := d.askNode(ctx, node, q)
			if apierrors.IsForbidden(err) {
				stop(err) // it is the same for every node
			}
			return answer, err
		},
	})
	if ctx.Err() != nil {
		return netcheck.Report{}, errors.New("interrupted before all nodes were checked")
	}
	if err := context.Cause(asking); err != nil {
		return netcheck.Report{}, err
	}
	network.Relayed = overhearRelay(ctx, d, network.Evidence, network.Conf, network.Surveys(nodes))
	return netcheck.Diagnose(network, nodes), nil
}

// completeTraced completes the arguments of trace.
func (s *sourceFlags) completeTraced(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	parts := slices.Concat(args, strings.Split(typed, "/"))
	if len(parts) == 1 && strings.HasPrefix(networkKind, typed) {
		others, _ := s.completeResource(cmd, args, typed)
		return append([]string{networkKind + "/"}, others...), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	if parts[0] != networkKind {
		return s.completeResource(cmd, args, typed)
	}
	from, api, err := s.open()
	if err != nil || len(args) > 1 || len(parts) > 3 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	namespace := cmp.Or(s.namespace(api), "default")
	if len(parts) == 3 {
		namespace = parts[1]
	}
	begun := parts[len(parts)-1]
	names, directive := matching(networkNames(cmd.Context(), from, namespace), begun)
	for i := range names {
		names[i] = strings.TrimSuffix(typed, begun) + names[i]
	}
	return names, directive
}

// networkNames returns the names of our NADs in a namespace and of the ClusterUserDefinedNetworks, for completion.
func networkNames(ctx context.Context, from cluster, namespace string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	// Like kubectl, completion offers nothing of a list that fails.
	_ = from.EachNAD(ctx, namespace, func(nad *unstructured.Unstructured) {
		if netcheck.DefinitionOf(nad).Read("").Ours {
			names = append(names, nad.GetName())
		}
	})
	_ = from.EachClusterNetwork(ctx, func(network *unstructured.Unstructured) {
		mode, _, _ := unstructured.NestedString(network.Object, "spec", "network", "localnet", "ipam", "mode")
		if mode == string(v1.IPAMDHCP) {
			names = append(names, network.GetName())
		}
	})
	return names
}

// usesSockets reports whether the node daemons are reached on this machine, and not through the API server.
func (d daemons) usesSockets() bool { return d.nodeSocket != "" || d.api == nil }

// askNode asks the daemon that nodesFor has found for a node.
func (d daemons) askNode(ctx context.Context, node netcheck.Node, q evidence.Question) (*evidence.Node, error) {
	if d.usesSockets() {
		return answerOrCause[evidence.Node](q, func(q evidence.Question) ([]byte, error) { return tracesocket.Ask(ctx, node.Daemon, q) })
	}
	answer, err := answerOrCause[evidence.Node](q, func(q evidence.Question) ([]byte, error) {
		return d.execIn(ctx, node.Daemon, node.Container, "node", q)
	})
	return answer, d.orMissingNode(ctx, node.Name, err)
}

// nodesFor returns the nodes on which to check a network, and adds the state of the daemons' pods to its facts.
func (d daemons) nodesFor(ctx context.Context, network *netcheck.Network, flags nodeFlags) ([]netcheck.Node, error) {
	if d.usesSockets() {
		if flags.selector != "" || len(flags.names) > 0 {
			return nil, errors.New("flags --node and --selector can't be used with --objects or --node-socket, which check only the daemons on this machine's sockets")
		}
		return nodesOnSockets(ctx, network, strings.Split(cmp.Or(d.nodeSocket, wire.FindSocket(network.PluginType)), ","), flags), nil
	}
	if d.hidden != nil {
		return nil, d.hidden
	}
	h, err := readHealth(ctx, d.api, d.namespace, nil)
	if err != nil {
		return nil, fmt.Errorf("list the node daemons: %w", err)
	}
	if len(h.nodePods) == 0 && !h.owns(kubeuser.NodeApp) {
		hint := "you can set the namespace with --daemon-namespace"
		if h.lacksOwners {
			hint += "; the cause may be in what could not be read: " + h.Unread
		}
		return nil, fmt.Errorf("namespace %s has no pod of %s (%s)", d.namespace, kubeuser.NodeApp, hint)
	}
	if d.pluginType == "" && network.PluginType == wire.OVNKubernetes && h.isBeside {
		if network.NADOwner != "" {
			return nil, fmt.Errorf("%s is a network of OVN-Kubernetes; beside it, a network of ovn-dhcp-ipam has type %s", network.Source, installation.BesidePluginType)
		}
		return nil, fmt.Errorf("%s is a network of OVN-Kubernetes; for ovn-dhcp-ipam to serve it, change the NAD's type to %q", network.Source, installation.BesidePluginType)
	}
	h.ask(ctx, d.api, d.namespace, depth{}, nil)
	network.Daemons = h.Daemons
	misplaced := preflight.MisplacedPlugins(ctx, d.api.RESTConfig(), d.namespace, slices.Collect(maps.Values(h.nodePods)))
	nodes, err := d.selectNodes(ctx, flags, slices.Sorted(maps.Keys(h.nodePods)))
	for i, node := range nodes {
		pod := h.nodePods[node.Name]
		if pod == nil {
			continue
		}
		nodes[i].Daemon = pod.Name
		nodes[i].Container = kubeuser.DaemonContainer(pod).Name
		nodes[i].MisplacedPlugin = misplaced[node.Name]
		nodes[i].ZoneProblem = h.ZoneProblem(node.Name)
		switch {
		case h.Kubernetes.IsUnreachable(node.Name):
			nodes[i].Err = errors.New("its Node is not ready")
		case pod.Status.Phase != corev1.PodRunning:
			nodes[i].Err = fmt.Errorf("pod %s/%s is %s", pod.Namespace, pod.Name, pod.Status.Phase)
		}
	}
	return nodes, err
}

// selectNodes returns the nodes that the flags select. withDaemon are the nodes that have a daemon's pod.
func (d daemons) selectNodes(ctx context.Context, flags nodeFlags, withDaemon []string) ([]netcheck.Node, error) {
	known := map[string]netcheck.Node{}
	err := d.api.EachNode(ctx, flags.selector, func(node *corev1.Node) {
		known[node.Name] = netcheck.Node{Name: node.Name, ControlPlane: assess.IsReservedForControlPlane(node.Spec.Taints)}
	})
	if apierrors.IsForbidden(err) && flags.selector == "" {
		printLine(os.Stderr, "you may not list nodes, so nodes without a pod of the node daemon are left out")
	} else if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	for _, name := range withDaemon { // A daemon can outlive its Node.
		if _, isListed := known[name]; !isListed && flags.selector == "" {
			known[name] = netcheck.Node{Name: name}
		}
	}
	if len(known) == 0 && flags.selector != "" {
		return nil, fmt.Errorf("flag --selector: %q matches no node", flags.selector)
	}
	names := slices.Compact(slices.Sorted(slices.Values(flags.names)))
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(known))
	}
	var nodes []netcheck.Node
	for _, name := range names {
		node, exists := known[name]
		if !exists {
			return nil, fmt.Errorf("flag --node: node %q not found", name)
		}
		node.Required = len(flags.names) > 0
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// nodesOnSockets asks daemons for their nodes' names, on which the questions about a layer2 network depend. This
// question names no network, so the daemons send no frame.
func nodesOnSockets(ctx context.Context, network *netcheck.Network, sockets []string, flags nodeFlags) (nodes []netcheck.Node) {
	q := evidence.Question{Namespace: network.Namespace, Pod: evidence.NoPod, NADKey: network.NADKey}
	for _, socket := range sockets {
		limited, cancel := context.WithTimeout(ctx, flags.timeout)
		answer, err := answered[evidence.Node](tracesocket.Ask(limited, socket, q))
		cancel()
		node := netcheck.Node{Name: socket, Daemon: socket, Required: true, Err: err}
		if err == nil {
			node.Name = answer.Name
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// daemonNode returns the node of a DaemonSet's pod. Until the pod is scheduled, only its affinity names the node.
func daemonNode(pod *corev1.Pod) string {
	affinity := pod.Spec.Affinity
	if pod.Spec.NodeName != "" || affinity == nil || affinity.NodeAffinity == nil || affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return pod.Spec.NodeName
	}
	for _, term := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		for _, field := range term.MatchFields {
			if field.Operator == corev1.NodeSelectorOpIn && len(field.Values) == 1 {
				return field.Values[0]
			}
		}
	}
	return ""
}

func isRunning(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil
}

// runsBesideOVNKubernetes reports whether a daemon's pod is of a form that leaves OVN-Kubernetes its plugin type.
func runsBesideOVNKubernetes(pod *corev1.Pod) bool {
	form := formOf(pod)
	return form == installation.Beside || form == installation.Interconnect
}

// formOf returns the form of the installation that a daemon's pod belongs to, or "" if the pod doesn't name it.
func formOf(pod *corev1.Pod) installation.Form {
	for _, container := range pod.Spec.Containers {
		for _, variable := range container.Env {
			if variable.Name == installation.FormVariable {
				return installation.Form(variable.Value)
			}
		}
	}
	return ""
}
