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
	return &l.health.last.Daemons
}

// healthReader reads the daemons' pods.
type healthReader struct {
	api       *kubeuser.User
	namespace string
	last      *health // nil if it is not known
	readAt    time.Time
	// sample is how many daemons of each kind are asked although they seem to work.
	sample int
	// foundNone says that the last list that was read had no daemon.
	foundNone bool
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
	if len(h.Controllers) == 0 {
		h.IsDeployed, err = r.api.HasController(ctx, namespace)
	}
	r.foundNone = len(h.Nodes) == 0 && len(h.Controllers) == 0 && !h.IsDeployed
	if r.foundNone {
		return fmt.Errorf("namespace %s has none", namespace) // they may run outside of pods
	}
	h.ask(ctx, r.api, namespace, r.sample)
	r.last = h
	return err
}

// health collects the state of the daemons' pods.
type health struct {
	assess.Daemons
	running []runningDaemon
}

func newHealth() *health {
	return &health{Daemons: assess.Daemons{Nodes: map[string][]assess.DaemonPod{}, Controllers: map[string][]assess.DaemonPod{}}}
}

func isPodReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func (h *health) add(pod *corev1.Pod) {
	p := assess.DaemonPod{Name: pod.Namespace + "/" + pod.Name}
	p.IsReady = isPodReady(pod)
	p.IsFailing = pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil && !c.Ready
	})
	if isRunning(pod) {
		h.running = append(h.running, runningDaemonOf(pod, p.IsFailing))
	}
	node := daemonNode(pod)
	if pod.Labels[kubeuser.AppLabel] == kubeuser.NodeApp {
		h.Nodes[node] = append(h.Nodes[node], p)
		h.HasZones = h.HasZones || formOf(pod) == installation.Interconnect
		return
	}
	if owner := metav1.GetControllerOf(pod); owner == nil || owner.Kind != "DaemonSet" {
		node = ""
	}
	h.HasZones = h.HasZones || node != ""
	h.Controllers[node] = append(h.Controllers[node], p)
}
