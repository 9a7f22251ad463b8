// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// readHealth reads what Kubernetes knows about the daemons, for all commands: their pods, the pods' owners and Nodes, and the
// Events of those that are in trouble. It asks no daemon, and fails only if it can't read the pods. eachNode may be nil.
func readHealth(ctx context.Context, api *kubeuser.User, namespace string, eachNode func(func(*corev1.Node)) error) (*health, error) {
	if eachNode == nil {
		eachNode = func(see func(*corev1.Node)) error { return api.EachNode(ctx, "", see) }
	}
	h := newHealth()
	nodesErr := eachNode(h.facts.AddNode)
	// Our manifests have only these two kinds, so a user needs the right to list another only if that owns a pod.
	needed := sets.New("DaemonSet", "Deployment")
	err := api.EachComponentPod(ctx, namespace, func(pod *corev1.Pod) {
		h.add(pod)
		if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind != "ReplicaSet" {
			needed.Insert(owner.Kind)
		}
	})
	if err != nil {
		return nil, err
	}
	owners, unread := api.Owners(ctx, namespace)
	maps.DeleteFunc(unread, func(kind string, _ error) bool { return !needed.Has(kind) })
	h.lacksOwners = len(unread) > 0
	h.addOwners(owners)
	if h.facts.NeedsEvents() {
		h.facts.EventsError = api.EachWarningIn(ctx, namespace, h.facts.AddEvent)
	}
	unread["Event"] = h.facts.EventsError
	unread["Node"] = nodesErr
	h.Unread = describeUnread(unread, namespace)
	h.Kubernetes = h.facts.Report(time.Now())
	return h, nil
}

// describeUnread says in one clause which kinds could not be listed, or returns "" if all errors are nil.
func describeUnread(errs map[string]error, namespace string) string {
	var forbidden, clauses []string
	for _, kind := range slices.Sorted(maps.Keys(errs)) {
		switch err := errs[kind]; {
		case err == nil:
		case apierrors.IsForbidden(err) && kind == "Node":
			clauses = append(clauses, "you may not list Nodes")
		case apierrors.IsForbidden(err):
			forbidden = append(forbidden, kind+"s")
		default:
			clauses = append(clauses, fmt.Sprintf("%ss: %v", kind, err))
		}
	}
	if len(forbidden) > 0 {
		clauses = slices.Insert(clauses, 0, fmt.Sprintf("you may not list %s in namespace %s", strings.Join(forbidden, ", "), namespace))
	}
	return strings.Join(clauses, "; ")
}

// addOwners adds what the pods' templates show, since there may be no pod.
func (h *health) addOwners(owners []kuberules.Owner) {
	h.facts.Owners = owners
	desired := map[string]int{}
	for _, o := range owners {
		isController := o.App() == kubeuser.ControllerApp
		isOfZones := isController && o.Kind == "DaemonSet" || o.App() == kubeuser.NodeApp && formOf(o.Pod) == installation.Interconnect
		h.HasZones = h.HasZones || isOfZones
		h.IsDeployed = h.IsDeployed || isController && !isOfZones
		h.isBeside = h.isBeside || runsBesideOVNKubernetes(o.Pod)
		desired[o.App()] += o.Desired
		component := h.component(o.App())
		component.Desired = desired[o.App()]
		component.IsUpdating = component.IsUpdating || o.IsUpdating
	}
}

// owns reports whether an object creates the pods of a daemon.
func (h *health) owns(app string) bool {
	return slices.ContainsFunc(h.facts.Owners, func(o kuberules.Owner) bool { return o.App() == app })
}

func (h *health) component(app string) *healthrules.Component {
	if h.components[app] == nil {
		h.components[app] = &healthrules.Component{Name: app, Versions: map[string]int{}}
	}
	return h.components[app]
}

// count adds a pod to its component. Unless that has an owner, each of its pods is desired.
func (h *health) count(pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil || podend.Completed(pod) {
		return
	}
	h.isBeside = h.isBeside || runsBesideOVNKubernetes(pod)
	component := h.component(pod.Labels[kubeuser.AppLabel])
	component.Desired++
	if h.facts.IsReady(pod) {
		component.Ready++
	}
	if len(pod.Spec.Containers) > 0 {
		component.Versions[imageVersion(kubeuser.DaemonContainer(pod).Image)]++
	}
}

// sortedComponents returns the components by their name.
func (h *health) sortedComponents() (components []healthrules.Component) {
	for _, app := range slices.Sorted(maps.Keys(h.components)) {
		components = append(components, *h.components[app])
	}
	return components
}

// imageVersion returns the tag of an image, or else the beginning of its digest.
func imageVersion(image string) string {
	name, digest, _ := strings.Cut(path.Base(image), "@")
	_, tag, _ := strings.Cut(name, ":")
	return cmp.Or(tag, fmt.Sprintf("%.19s", digest), "latest")
}
