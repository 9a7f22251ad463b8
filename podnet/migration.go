// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Labels and annotations that KubeVirt sets on the pods of a migrating virtual machine, in releases 1.6 to 1.9.
const (
	// labelMigrationJob is on a pod that was made for the guest to migrate to. The pod
	// has it for its whole life.
	labelMigrationJob = "kubevirt.io/migrationJobUID"
	// labelNodeName names the node that the machine runs on. The target pod gets it when it
	// is created, so there it names the source's node until the migration has ended.
	labelNodeName = "kubevirt.io/nodeName"
	// annotationReceiver is "true" on a pod whose guest comes from another VirtualMachineInstance,
	// in another namespace or cluster. The pod has it for its whole life.
	annotationReceiver = "kubevirt.io/create-migration-target"
	// annotationTargetReady is the time at which the guest was seen to run in the target pod.
	annotationTargetReady = "kubevirt.io/migration-target-ready-timestamp"
)

// Launcher is a virtual machine's pod, reduced to what decides where the guest runs.
// The pod has not completed.
type Launcher struct {
	Name    string
	Created time.Time
	// Target says that the pod was made for the guest to migrate to. Arrived says that
	// the guest now runs in it.
	Target, Arrived bool
	// Leaving says that the pod is being deleted.
	Leaving bool
}

// Awaited reports whether the guest has yet to migrate to the pod.
func (l Launcher) Awaited() bool { return l.Target && !l.Arrived }

// LauncherOf returns the Launcher of a pod whose annotation has these networks. The
// guest has arrived if KubeVirt says so, or if the node daemon has heard it.
func LauncherOf(pod *corev1.Pod, networks Networks) Launcher {
	l := Launcher{Name: pod.Name, Created: pod.CreationTimestamp.Time, Leaving: pod.DeletionTimestamp != nil}
	if l.Target = pod.Labels[labelMigrationJob] != ""; !l.Target {
		return l
	}
	l.Arrived = pod.Annotations[annotationTargetReady] != "" || migrationEnded(pod) || heardByNode(networks)
	return l
}

// migrationEnded reports whether a target's labels show that the migration to it has ended. Those of a receiver
// never do: a receiving instance has had no node before, and gets that of its pod before the copy starts.
func migrationEnded(target *corev1.Pod) bool {
	if target.Annotations[annotationReceiver] == "true" {
		return false
	}
	return target.Spec.NodeName != "" && target.Labels[labelNodeName] == target.Spec.NodeName
}

// heardByNode reports whether the node daemon has noted the guest's arrival on any interface.
func heardByNode(networks Networks) bool {
	return slices.ContainsFunc(networks.Keys(), func(key string) bool {
		e, _, err := networks.Entry(key)
		return err == nil && e.Migration != nil && e.Migration.Arrived
	})
}

// GuestPod returns the index of the pod in which a virtual machine's guest runs; -1 if
// it runs in none. pods are all pods of the machine that have not completed. The guest
// runs in the pod that it was started in, until it has arrived in a later one.
func GuestPod(pods []Launcher) int {
	order := make([]int, len(pods))
	for i := range pods {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b := pods[i], pods[j]
		return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(number(a.Target), number(b.Target)), cmp.Compare(a.Name, b.Name))
	})
	guest := -1
	for _, i := range order {
		switch p := pods[i]; {
		case p.Arrived, !p.Target && (guest < 0 || pods[guest].Leaving):
			guest = i
		}
	}
	return guest
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Elsewhere finds the guest of pod's virtual machine among all pods. If the guest
// doesn't run in pod, elsewhere is true, and source is the pod that it runs in. A nil
// source says that it runs in none: it comes from another cluster.
func (k AnnotationKey) Elsewhere(pod *corev1.Pod, all []*corev1.Pod) (source *corev1.Pod, elsewhere bool) {
	pods := []*corev1.Pod{pod}
	for _, p := range all {
		if SameVM(p, pod) && !completed(p) {
			pods = append(pods, p)
		}
	}
	var launchers []Launcher
	for _, p := range pods {
		networks, _ := k.Networks(p) // an annotation that can't be read counts as empty
		launchers = append(launchers, LauncherOf(p, networks))
	}
	switch guest := GuestPod(launchers); guest {
	case 0:
		return nil, false
	case -1:
		return nil, true
	default:
		return pods[guest], true
	}
}

func completed(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}
