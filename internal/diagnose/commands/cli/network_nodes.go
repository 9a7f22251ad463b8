// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// usesSockets reports whether the node daemons are reached on this machine, and not through the API server.
func (d daemons) usesSockets() bool { return d.nodeSocket != "" || d.api == nil }

// askNode asks the daemon that nodesFor has found for a node.
func (d daemons) askNode(ctx context.Context, node netcheck.Node, q evidence.Question) (*evidence.Node, error) {
	if d.usesSockets() {
		return answered[evidence.Node](tracesocket.Ask(ctx, node.Daemon, q))
	}
	answer, err := answered[evidence.Node](d.execIn(ctx, node.Daemon, "node", q))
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
	pods := map[string]*corev1.Pod{}
	h := newHealth()
	err := d.api.EachDaemon(ctx, d.namespace, func(pod *corev1.Pod) {
		h.add(pod)
		node := daemonNode(pod)
		if pod.Labels[kubeuser.AppLabel] == kubeuser.NodeApp && node != "" && (pods[node] == nil || isRunning(pod)) {
			pods[node] = pod
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the node daemons: %w", err)
	}
	if len(pods) == 0 {
		return nil, fmt.Errorf("namespace %s has no pod of %s (you can set the namespace with --daemon-namespace)", d.namespace, kubeuser.NodeApp)
	}
	if d.pluginType == "" && network.PluginType == wire.OVNKubernetes && slices.ContainsFunc(slices.Collect(maps.Values(pods)), runsBesideOVNKubernetes) {
		if network.NADOwner != "" {
			return nil, fmt.Errorf("%s is a network of OVN-Kubernetes; beside it, a network of ovn-dhcp-ipam has type %s", network.Source, installation.BesidePluginType)
		}
		return nil, fmt.Errorf("%s is a network of OVN-Kubernetes; for ovn-dhcp-ipam to serve it, change the NAD's type to %q", network.Source, installation.BesidePluginType)
	}
	if len(h.Controllers) == 0 {
		h.IsDeployed, _ = d.api.HasController(ctx, d.namespace) // After an error, the report calls the controller unknown.
	}
	h.ask(ctx, d.api, d.namespace, 0)
	network.Daemons = h.Daemons
	nodes, err := d.selectNodes(ctx, flags, slices.Sorted(maps.Keys(pods)))
	for i, node := range nodes {
		pod := pods[node.Name]
		if pod == nil {
			continue
		}
		nodes[i].Daemon = pod.Name
		nodes[i].ZoneProblem = h.ZoneProblem(node.Name)
		if pod.Status.Phase != corev1.PodRunning {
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
