// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// A daemon that is down reports nothing, so status reads the daemons' health from their pods.

// healthLasts is for how long status relies on one reading of the daemons' pods.
const healthLasts = 30 * time.Second

// daemons returns the state of the daemons' pods, or nil if it is unknown.
func (l *lister) daemons() *assess.Daemons {
	if l.health == nil {
		return nil
	}
	if err := l.health.refresh(l.ctx); err != nil {
		l.miss("the daemons' pods, so problems with the daemons may be missing: %v", err)
	}
	if l.health.last == nil {
		return nil
	}
	for _, doubt := range l.health.unreached {
		l.miss("%s", doubt)
	}
	if unread := l.health.last.Unread; unread != "" {
		l.miss("what shows why a daemon doesn't run: %s", unread)
	}
	return &l.health.last.Daemons
}

// healthReader reads the daemons' pods.
type healthReader struct {
	api       *kubeuser.User
	namespace string
	last      *health // nil if it is not known
	readAt    time.Time
	depth     depth
	// unreached says which daemons status has tried to ask in vain.
	unreached []string
	// about has the nodes whose zones' controllers are asked first.
	about []string
	// found is like last, but is also set if the installation has only optional daemons, or none.
	found *health
	// foundNone says that the last reading has found neither a node daemon nor a controller.
	foundNone bool
	// nodes lists the Nodes, if the caller needs them too. It may be nil.
	nodes func(see func(*corev1.Node)) error
}

func (r *healthReader) refresh(ctx context.Context) error {
	if time.Since(r.readAt) < healthLasts {
		return nil
	}
	r.readAt = time.Now()
	r.last = nil
	r.found = nil
	namespace, err := daemonNamespace(ctx, r.api, r.namespace)
	if err != nil {
		return err
	}
	r.namespace = namespace
	h, err := readHealth(ctx, r.api, namespace, r.nodes)
	if err != nil {
		return err
	}
	r.found = h
	isEmpty := len(h.Nodes) == 0 && len(h.Controllers) == 0 && !h.owns(kubeuser.NodeApp) && !h.owns(kubeuser.ControllerApp)
	r.foundNone = isEmpty && !h.lacksOwners
	switch {
	case r.foundNone:
		return fmt.Errorf("namespace %s has none", namespace) // they may run outside of pods
	case isEmpty:
		return fmt.Errorf("namespace %s has none, and the cause may be in what could not be read: %s", namespace, h.Unread)
	}
	h.ask(ctx, r.api, namespace, r.depth, r.about)
	r.last = h
	if !r.depth.isForHealth { // That command lists all doubts.
		r.unreached = h.Unreached()
	}
	return nil
}

// isNotInstalled reports whether the last reading has found no daemon at all, and nothing that would create one.
func (r *healthReader) isNotInstalled() bool {
	return r.foundNone && r.found != nil && len(r.found.facts.Owners) == 0 && len(r.found.components) == 0
}

// report returns what Kubernetes says about the daemons' pods, or nil.
func (r *healthReader) report() *kuberules.Report {
	if r == nil || r.found == nil {
		return nil
	}
	return r.found.Kubernetes
}

// health collects the state of the daemons' pods.
type health struct {
	assess.Daemons
	running []runningDaemon
	facts   kuberules.Facts
	// components counts the pods of all programs by their name. isBeside says that one runs beside OVN-Kubernetes.
	components map[string]*healthrules.Component
	isBeside   bool
	// nodePods has the pod of each node's daemon, and prefers one that runs.
	nodePods map[string]*corev1.Pod
	// lacksOwners says that the DaemonSets or Deployments could not be read.
	lacksOwners bool
}

func newHealth() *health {
	return &health{
		Daemons:    assess.Daemons{Nodes: map[string][]assess.DaemonPod{}, Controllers: map[string][]assess.DaemonPod{}},
		components: map[string]*healthrules.Component{},
		nodePods:   map[string]*corev1.Pod{},
	}
}

// add adds a pod of any of our programs.
func (h *health) add(pod *corev1.Pod) {
	app := pod.Labels[kubeuser.AppLabel]
	node := ""
	if owner := metav1.GetControllerOf(pod); app == kubeuser.NodeApp || owner != nil && owner.Kind == "DaemonSet" {
		node = daemonNode(pod)
	}
	h.facts.AddPod(pod, node)
	h.count(pod)
	isReachable := !h.facts.IsUnreachable(pod.Spec.NodeName)
	p := assess.DaemonPod{Name: pod.Namespace + "/" + pod.Name}
	p.IsReady = h.facts.IsReady(pod)
	p.IsStarting = h.facts.IsStarting(time.Now(), pod)
	if owner := metav1.GetControllerOf(pod); owner != nil {
		p.Owner = owner.Name
	}
	p.IsFailing = isReachable && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil && !c.Ready
	})
	if app != kubeuser.NodeApp && app != kubeuser.ControllerApp {
		h.addOptional(pod, p)
		return
	}
	if isReachable && isRunning(pod) {
		h.running = append(h.running, runningDaemonOf(pod, p.IsFailing))
	}
	if app == kubeuser.ControllerApp {
		h.HasZones = h.HasZones || node != ""
		h.Controllers[node] = append(h.Controllers[node], p)
		return
	}
	p.DisabledObservers = disabledObserversOf(pod)
	h.Nodes[node] = append(h.Nodes[node], p)
	h.HasZones = h.HasZones || formOf(pod) == installation.Interconnect
	if node != "" && (h.nodePods[node] == nil || isRunning(pod)) {
		h.nodePods[node] = pod
	}
}
