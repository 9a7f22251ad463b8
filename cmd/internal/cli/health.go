// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// A daemon that is down reports nothing, so status reads the daemons' health from their pods.

// healthLasts is for how long status relies on one reading of the daemons' pods.
const healthLasts = 30 * time.Second

// daemonProblems returns what is wrong with the daemons that serve a node.
func (l *lister) daemonProblems(node string) []status.Problem {
	if l.health == nil || node == "" {
		return nil
	}
	if err := l.health.refresh(l.ctx); err != nil {
		l.miss("the daemons' pods, so problems with the daemons may be missing: %v", err)
	}
	if l.health.last == nil {
		return nil
	}
	return l.health.last.problems(node)
}

// healthReader reads the daemons' pods.
type healthReader struct {
	api       *kube.User
	namespace string
	last      *health // nil if it is not known
	readAt    time.Time
}

func (r *healthReader) refresh(ctx context.Context) error {
	if time.Since(r.readAt) < healthLasts {
		return nil
	}
	r.readAt = time.Now()
	r.last = nil
	namespace, err := daemonNamespace(ctx, r.api, r.namespace)
	if err != nil {
		return err
	}
	r.namespace = namespace
	h := newHealth()
	if err := r.api.EachDaemon(ctx, namespace, h.add); err != nil {
		return err
	}
	if len(h.controllers) == 0 {
		h.deployed, err = r.api.HasController(ctx, namespace)
	}
	if len(h.nodes) == 0 && len(h.controllers) == 0 && !h.deployed {
		return fmt.Errorf("namespace %s has none", namespace) // they may run outside of pods
	}
	r.last = h
	return err
}

// health is the state of the daemons' pods.
type health struct {
	// nodes and controllers have the pods by the node that they serve, "" for all nodes.
	nodes, controllers map[string][]daemonPod
	// deployed says that the controller has a Deployment, though it has no pod.
	deployed bool
	// zoned says that each node is a zone, which needs a controller of its own.
	zoned bool
}

type daemonPod struct {
	name  string // with its namespace
	ready bool
	// failing says that the process runs, but fails its readiness probe.
	failing bool
}

func newHealth() *health {
	return &health{nodes: map[string][]daemonPod{}, controllers: map[string][]daemonPod{}}
}

func (h *health) add(pod *corev1.Pod) {
	p := daemonPod{name: pod.Namespace + "/" + pod.Name}
	p.ready = slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	p.failing = pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil && !c.Ready
	})
	node := daemonNode(pod)
	if pod.Labels[kube.AppLabel] == kube.NodeApp {
		h.nodes[node] = append(h.nodes[node], p)
		h.zoned = h.zoned || formOf(pod) == installation.Interconnect
		return
	}
	if owner := metav1.GetControllerOf(pod); owner == nil || owner.Kind != "DaemonSet" {
		node = ""
	}
	h.zoned = h.zoned || node != ""
	h.controllers[node] = append(h.controllers[node], p)
}

func (h *health) problems(node string) []status.Problem {
	var out []status.Problem
	if why := noneReady(h.nodes[node], kube.NodeApp, node); why != "" {
		out = append(out, status.Problem{Reason: podevent.NodeDaemonNotReady, Message: why + ", so leases may not be renewed"})
	}
	if why := h.controllerProblem(node); why != "" {
		message := cmp.Or(h.zoneProblem(node), why+", so OVN may not be updated")
		out = append(out, status.Problem{Reason: podevent.ControllerNotReady, Message: message})
	}
	return out
}

// zoneProblem says what is wrong with the controller of a node's own zone. It returns "" if nothing is, or without zones.
func (h *health) zoneProblem(node string) string {
	why := h.controllerProblem(node)
	if !h.zoned || why == "" {
		return ""
	}
	return fmt.Sprintf("zone %s has no working controller, so its ports and policies are not updated: %s", node, why)
}

func (h *health) controllerProblem(node string) string {
	if len(h.controllers) == 0 && !h.deployed && !h.zoned {
		return "" // it is embedded in another program
	}
	pods, ownZone := h.controllers[node]
	if !ownZone {
		pods = h.controllers[""]
	}
	for _, p := range pods {
		if p.failing { // a standby is ready even if the leader has no database
			return "pod " + p.name + " is running but not ready (check its connection to the northbound database)"
		}
	}
	return noneReady(pods, kube.ControllerApp, node)
}

// noneReady returns "" if one of a daemon's pods is ready, and otherwise what is wrong.
func noneReady(pods []daemonPod, app, node string) string {
	if len(pods) == 0 {
		return "no pod of " + app + " serves node " + node
	}
	if slices.ContainsFunc(pods, func(p daemonPod) bool { return p.ready }) {
		return ""
	}
	return "pod " + pods[0].name + " is not ready"
}
