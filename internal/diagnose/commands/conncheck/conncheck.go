// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package conncheck collects the facts for "trace --to": the pairs of addresses that a connection can use, and the rules
// that match at each end. It reads only Kubernetes objects, so it needs no pods/exec and works across zones. What a user
// may not read becomes a fact too. Package assess draws the conclusions.
package conncheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// Objects reads Kubernetes objects with a user's rights. The namespace "" stands for all.
type Objects interface {
	EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error
	EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	NADConfig(ctx context.Context, namespace, name string) (string, error)
	NamespaceLabels(ctx context.Context, name string) (map[string]string, error)
}

// Target is an end of a connection as the user has named it. One of Address, Pod and Unread is set.
type Target struct {
	Address netip.Addr
	Pod     *corev1.Pod
	// Unread says why the user may not read a workload.
	Unread error
	// Namespace is that of a workload. For an address, it is where to look if the user may not list all pods.
	Namespace string
}

// Question asks about one connection.
type Question struct {
	From, To Target
	Service  policyquery.Service
	// UsesNetwork chooses among the NAD keys of the source, or among those of the destination if the source is no workload.
	// nil stands for all.
	UsesNetwork func(nadKey string) bool
	// PluginType is that of the daemons, or "" to take it from each NAD.
	PluginType string
	// Labels returns the labels by which selectors see a pod. If it is nil, they are the pod's own.
	Labels func(*corev1.Pod) vmlabels.View
}

// Collect returns the facts about each path of a connection. It returns an error if there is no path.
func Collect(ctx context.Context, objects Objects, q Question) ([]connrules.PathFacts, error) {
	r := newReader(ctx, objects, q)
	paths, err := r.paths(q)
	if err != nil {
		return nil, err
	}
	var facts []connrules.PathFacts
	for _, p := range paths {
		facts = append(facts, connrules.PathFacts{
			Source:          r.endFacts(p.from, p.to, policy.Egress, q.Service),
			Destination:     r.endFacts(p.to, p.from, policy.Ingress, q.Service),
			IsRouted:        p.distance() == routed && p.from.addr.IsValid() && p.to.addr.IsValid(),
			CrossesNetworks: p.from.port != nil && p.to.port != nil && p.from.port.sharesNetwork(p.to.port) == policyquery.No,
		})
	}
	return facts, ctx.Err()
}

func (r *reader) endFacts(own, peer end, d policy.Direction, service policyquery.Service) connrules.EndFacts {
	facts := connrules.EndFacts{Endpoint: own.endpoint(), Unread: own.unread, IsOnlyAudited: own.isOnlyAudited}
	if own.port == nil {
		return facts
	}
	pod := own.port.pod
	policies, err := r.policies(pod.Namespace)
	if err != nil {
		facts.Unread = err
		return facts
	}
	facts.Missed = r.missedBy(own.port, pod.Namespace)
	if peer.port != nil && peer.port.pod.Namespace != pod.Namespace {
		facts.Missed = append(facts.Missed, r.missedBy(own.port, peer.port.pod.Namespace)...)
	}
	labels := r.labels(pod)
	policies = slices.DeleteFunc(slices.Clone(policies), func(p parsedPolicy) bool {
		return !p.Isolates(d) || Selects(p.Policy, pod, labels) == policyquery.No
	})
	if len(policies) == 0 {
		return facts
	}
	connection := policyquery.Connection{Service: service, OwnPorts: own.port.namedPorts, Peer: peer.addr}
	facts.PeerUnread = r.addOwners(&connection, own.port, peer)
	for _, p := range policies {
		found := r.policyFacts(p, own.port)
		if Selects(p.Policy, pod, labels) == policyquery.Maybe {
			found.LabelsUnread = labels.Unread
		}
		found.Rules = p.Query(d, connection)
		facts.Policies = append(facts.Policies, found)
	}
	return facts
}

// addOwners tells a connection of a port which pods have its peer's address. It returns what it could not read.
func (r *reader) addOwners(c *policyquery.Connection, own *port, peer end) (unread []error) {
	var owners []*port
	if peer.port != nil && !peer.isOnlyAudited {
		owners = append(owners, peer.port)
	}
	others := r.otherOwners(own, peer)
	for _, other := range r.endsWith(others.pods, peer.addr) {
		if !other.isOnlyAudited {
			owners = append(owners, other.port)
		}
	}
	c.MayHaveUnseenOwner = others.err != nil
	c.Searched = others.namespaces
	unread = append(unread, others.err)
	for _, owner := range owners {
		labels, err := r.namespaceLabels(owner.pod.Namespace)
		onNetwork := own.sharesNetwork(owner)
		view := r.labels(owner.pod)
		c.Owners = append(c.Owners, policyquery.Pod{
			Namespace: owner.pod.Namespace, NamespaceLabels: labels, Labels: view.Labels, IsUnknownLabel: view.IsUnknown,
			Ports: owner.namedPorts, OnNetwork: onNetwork,
		})
		unread = append(unread, err, view.Unread)
		if onNetwork == policyquery.Maybe {
			unread = append(unread, own.network.unread, owner.network.unread)
		}
	}
	return slices.DeleteFunc(unread, func(err error) bool { return err == nil })
}

// otherOwners returns the pods among which a peer's address may have further owners.
func (r *reader) otherOwners(own *port, peer end) podList {
	switch {
	case !peer.addr.IsValid() && peer.namespace != own.pod.Namespace:
		return podList{err: peer.unread, namespaces: []string{own.pod.Namespace}}
	case !peer.addr.IsValid():
		return podList{err: peer.unread}
	case peer.port == nil || peer.isOnlyAudited:
		return r.visiblePods()
	case peer.isShared:
		pods, err := r.pods(peer.port.pod.Namespace)
		if err != nil {
			err = fmt.Errorf("other pods may share %s: %w", peer.addr, err)
		}
		return podList{pods: pods, err: err}
	}
	return podList{}
}
