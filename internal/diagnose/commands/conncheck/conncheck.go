// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package conncheck collects the facts for "trace --to": the pairs of addresses that a connection can use, and the rules
// that match at each end. It reads only Kubernetes objects, so it needs no pods/exec and works across zones. What a user
// may not read becomes a fact too. Package assess draws the conclusions.
package conncheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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

// reader reads objects when they are first needed, and each only once.
type reader struct {
	pods            func(namespace string) ([]*corev1.Pod, error)
	policies        func(namespace string) ([]parsedPolicy, error)
	namespaceLabels func(name string) (map[string]string, error)
	nad             func(name string) (nadconfig.Config, error)
	labels          func(*corev1.Pod) vmlabels.View
	// visiblePods returns the pods of all namespaces, or else those of the question's namespaces.
	visiblePods func() podList
}

func newReader(ctx context.Context, objects Objects, q Question) *reader {
	r := &reader{
		pods:            cached(func(namespace string) ([]*corev1.Pod, error) { return readPods(ctx, objects, namespace) }),
		policies:        cached(func(namespace string) ([]parsedPolicy, error) { return readPolicies(ctx, objects, namespace) }),
		namespaceLabels: cached(func(name string) (map[string]string, error) { return readNamespaceLabels(ctx, objects, name) }),
		nad:             cached(func(name string) (nadconfig.Config, error) { return readNAD(ctx, objects, name, q.PluginType) }),
	}
	r.labels = q.Labels
	if r.labels == nil {
		r.labels = func(pod *corev1.Pod) vmlabels.View { return vmlabels.View{Labels: pod.Labels} }
	}
	r.visiblePods = sync.OnceValue(func() podList { return r.listVisiblePods(q.From.Namespace, q.To.Namespace) })
	return r
}

func cached[V any](read func(key string) (V, error)) func(string) (V, error) {
	results := map[string]func() (V, error){}
	return func(key string) (V, error) {
		if results[key] == nil {
			results[key] = sync.OnceValues(func() (V, error) { return read(key) })
		}
		return results[key]()
	}
}

// ReadError describes an error in reading something, which may be nil. It replaces the API server's long message about a missing right.
func ReadError(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case apierrors.IsForbidden(err):
		return errors.New("you may not read " + what)
	}
	return fmt.Errorf("read %s: %w", what, err)
}

// podList holds pods. If err is set, it is complete only for some namespaces.
type podList struct {
	pods       []*corev1.Pod
	err        error
	namespaces []string
}

func (r *reader) listVisiblePods(namespaces ...string) podList {
	all, err := r.pods("")
	if err == nil {
		return podList{pods: all}
	}
	list := podList{err: err}
	for _, namespace := range slices.Compact(namespaces) {
		if pods, err := r.pods(namespace); err == nil {
			list.pods = append(list.pods, pods...)
			list.namespaces = append(list.namespaces, namespace)
		}
	}
	return list
}

// readPods returns the pods of a namespace that may have ports.
func readPods(ctx context.Context, objects Objects, namespace string) (pods []*corev1.Pod, err error) {
	err = objects.EachPod(ctx, namespace, "", func(page []corev1.Pod) error {
		for _, pod := range page {
			if !podend.Completed(&pod) && podnet.AnnotationKeyOf(&pod).Value(&pod) != "" {
				pod.ManagedFields = nil
				pods = append(pods, &pod)
			}
		}
		return nil
	})
	if namespace == "" {
		return pods, ReadError("the pods of all namespaces", err)
	}
	return pods, ReadError("the pods of namespace "+namespace, err)
}

func readPolicies(ctx context.Context, objects Objects, namespace string) (policies []parsedPolicy, err error) {
	err = objects.EachPolicy(ctx, namespace, func(object *unstructured.Unstructured) {
		p, invalid := policy.ParsePolicy(object)
		policies = append(policies, parsedPolicy{Policy: p, invalid: invalid, object: object})
	})
	slices.SortFunc(policies, func(a, b parsedPolicy) int { return strings.Compare(a.Name, b.Name) })
	return policies, ReadError("the MultiNetworkPolicies of namespace "+namespace, err)
}

func readNamespaceLabels(ctx context.Context, objects Objects, name string) (map[string]string, error) {
	written, err := objects.NamespaceLabels(ctx, name)
	if err != nil {
		return nil, ReadError("the labels of namespace "+name, err)
	}
	labels := map[string]string{corev1.LabelMetadataName: name}
	maps.Copy(labels, written)
	return labels, nil
}

// readNAD reads the NAD with a "namespace/name". A missing one counts as one of ours that is invalid.
func readNAD(ctx context.Context, objects Objects, nad, pluginType string) (nadconfig.Config, error) {
	namespace, name, _ := strings.Cut(nad, "/")
	config, err := objects.NADConfig(ctx, namespace, name)
	switch {
	case apierrors.IsNotFound(err):
		return nadconfig.Config{Ours: true, Err: err}, nil
	case err != nil:
		return nadconfig.Config{}, ReadError("NetworkAttachmentDefinition "+nad, err)
	}
	return nadconfig.Read(nad, config, pluginType), nil
}
