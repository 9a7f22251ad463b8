// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kuberules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// The reasons and messages in this file are those of Kubernetes' kubelet, scheduler and controllers.

var now = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

func parse[T any](t *testing.T, format string, args ...any) *T {
	t.Helper()
	object := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), object); err != nil {
		t.Fatal(err)
	}
	return object
}

func podOn(t *testing.T, node, status string) *corev1.Pod {
	t.Helper()
	return parse[corev1.Pod](t, `{metadata: {namespace: ns, name: pod-%[1]s, uid: u, labels: {app.kubernetes.io/name: d}}, status: {%s},
  spec: {nodeName: %[1]s, initContainers: [{name: install, image: "a:v2"}, {name: sidecar, restartPolicy: Always}], containers: [{name: main}]}}`, node, status)
}

// describe returns the name and the text of a cause, after a question mark if it is tentative.
func describe(o *Obstacle) string {
	switch {
	case o == nil:
		return ""
	case o.IsTentative:
		return "?" + o.Cause.Name + ": " + o.Cause.Text
	}
	return o.Cause.Name + ": " + o.Cause.Text
}

func TestObstacleOfPod(t *testing.T) {
	const installed = `{name: install, state: {terminated: {exitCode: 0}}}`
	const creating = `phase: Pending, initContainerStatuses: [{name: install, state: {waiting: {reason: PodInitializing}}}]`
	restarted := func(finished string) string {
		return `containerStatuses: [{name: main, state: {running: {}}, lastState: {terminated: {exitCode: 1, message: failed, finishedAt: "` + finished + `"}}}]`
	}
	looping := func(end string) string {
		return `containerStatuses: [{name: main, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {` + end + `}}}]`
	}
	for name, test := range map[string]struct{ status, event, node, want string }{
		"starting": {status: creating},
		"ready":    {status: `conditions: [{type: Ready, status: "True"}], ` + restarted("2027-01-01T11:59:00Z")},
		"unschedulable": {
			status: `conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: "0/3 nodes are available: 3 Insufficient cpu."}]`,
			want:   "pod-not-scheduled: the scheduler reports Unschedulable: 0/3 nodes are available: 3 Insufficient cpu.",
		},
		"evicted": {
			status: `phase: Failed, reason: Evicted, message: "The node was low on resource: memory. "`,
			want:   "pod-failed: the kubelet has ended the pod with Evicted: The node was low on resource: memory.",
		},
		"missing pull secret": {
			status: `initContainerStatuses: [{name: install, image: "a:v1", state: {waiting: {reason: ErrImagePull, message: denied}}}]`,
			event:  `reason: FailedToRetrieveImagePullSecret, message: Unable to retrieve some image pull secrets (s)`,
			want:   "image-not-pulled: container install waits for image a:v2 with ErrImagePull: denied; the kubelet also reports: Unable to retrieve some image pull secrets (s)",
		},
		"missing ConfigMap": {
			status: `initContainerStatuses: [` + installed + `], containerStatuses: [{name: main, state: {waiting: {reason: CreateContainerConfigError, message: configmap "db" not found}}}]`,
			want:   `container-not-started: container main waits with CreateContainerConfigError: configmap "db" not found`,
		},
		"missing directory": {
			status: creating, event: `reason: FailedMount, message: hostPath type check failed`,
			want: "?container-not-started: the kubelet reports FailedMount: hostPath type check failed",
		},
		"directory is back": {status: `phase: Pending, initContainerStatuses: [{name: install, state: {running: {}}}]`, event: `reason: FailedMount`},
		"init container fails": {
			status: `initContainerStatuses: [{name: install, state: {terminated: {exitCode: 1, reason: Error, message: "earlier\novn-dhcp-ipam: wrong form\n"}}}]`,
			want:   "container-exited: container install has exited with status 1: ovn-dhcp-ipam: wrong form",
		},
		"sidecar ends": {
			status: `initContainerStatuses: [` + installed + `, {name: sidecar, state: {terminated: {exitCode: 0, reason: Completed}}}]`,
			want:   "container-exited: container sidecar has exited with status 0 (Completed) without a message",
		},
		"liveness probe": {
			status: looping("exitCode: 0"), event: `reason: Unhealthy, message: Liveness probe failed`,
			want: "container-exited: container main is in CrashLoopBackOff, and has exited with status 0 without a message; the kubelet reports: Liveness probe failed",
		},
		"panic": {
			status: looping(`exitCode: 2, message: "earlier\npanic: nil map\n\ngoroutine 1 [running]:\nmain.main()"`),
			want:   "container-exited: container main is in CrashLoopBackOff, and has exited with status 2: panic: nil map",
		},
		"out of memory": {
			status: looping("exitCode: 137, reason: OOMKilled, message: ordinary"),
			want:   "out-of-memory: container main is in CrashLoopBackOff, and has exited with status 137 (OOMKilled)",
		},
		"between two crashes": {status: restarted("2027-01-01T11:59:00Z"), want: "?container-exited: container main has exited with status 1: failed"},
		"crash of yesterday":  {status: restarted("2026-12-31T12:00:00Z")},
		"lost node":           {status: looping("exitCode: 1"), node: "Unknown", want: "node-not-ready: Node n has Ready=Unknown: R: m"},
		"unready node":        {status: creating, node: "False", want: "node-not-ready: Node n has Ready=False: R: m"},
		"crash on an unready node": {
			status: looping("exitCode: 1, message: failed"), node: "False",
			want: "container-exited: container main is in CrashLoopBackOff, and has exited with status 1: failed",
		},
	} {
		var f Facts
		if test.node != "" {
			f.AddNode(parse[corev1.Node](t, `{metadata: {name: "n"}, status: {conditions: [{type: Ready, status: %q, reason: R, message: m}]}}`, test.node))
		}
		pod := podOn(t, "x", test.status)
		pod.Spec.NodeName = "n"
		f.AddPod(pod, "n")
		f.AddEvent(parse[corev1.Event](t, `{involvedObject: {kind: Pod, name: pod-x, uid: u}, %s}`, test.event))
		if got := describe(f.Report(now).Of("d", "n")); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}

func TestObstacleOfOwner(t *testing.T) {
	const object = `{metadata: {name: d}, spec: {template: {metadata: {labels: {app.kubernetes.io/name: d}}}}, status: {%s}}`
	const failure = `replicas: 1, conditions: [{type: ReplicaFailure, status: "True", reason: FailedCreate, message: first}]`
	const started = `startTime: "2027-01-01T11:00:00Z"`
	deployment := func(status string) Owner { return OfDeployment(parse[appsv1.Deployment](t, object, status)) }
	daemonSet := func(status string) Owner { return OfDaemonSet(parse[appsv1.DaemonSet](t, object, status)) }
	job := func(status string) Owner { return OfJob(parse[batchv1.Job](t, object, status)) }
	for name, test := range map[string]struct {
		owner       Owner
		about, want string
	}{
		"DaemonSet":            {daemonSet("desiredNumberScheduled: 2"), "kind: DaemonSet, name: d", "pod-not-created: DaemonSet d reports FailedCreate: latest"},
		"earlier DaemonSet":    {daemonSet("desiredNumberScheduled: 2"), "kind: DaemonSet, name: d, uid: old", "pod-not-created: DaemonSet d lacks pods, and no Event says why"},
		"complete DaemonSet":   {daemonSet("desiredNumberScheduled: 2, currentNumberScheduled: 2"), "kind: DaemonSet, name: d", ""},
		"Deployment":           {deployment(failure), "kind: ReplicaSet, name: d-5f6d7", "pod-not-created: Deployment d reports FailedCreate: latest"},
		"another's ReplicaSet": {deployment(failure), "kind: ReplicaSet, name: d-other-5f6d7", "pod-not-created: Deployment d reports FailedCreate: first"},
		"new Deployment":       {deployment(""), "", ""},
		"ReplicaSet":           {OfReplicaSet(parse[appsv1.ReplicaSet](t, object, failure)), "", "pod-not-created: ReplicaSet d reports FailedCreate: first"},
		"StatefulSet": {
			OfStatefulSet(parse[appsv1.StatefulSet](t, object, "observedGeneration: 1")), "kind: StatefulSet, name: d",
			"pod-not-created: StatefulSet d reports FailedCreate: latest",
		},
		"Job":          {job(started), "kind: Job, name: d", "pod-not-created: Job d reports FailedCreate: latest"},
		"ending Job":   {job(started + `, uncountedTerminatedPods: {succeeded: [u]}`), "", ""},
		"failing Job":  {job(started + `, uncountedTerminatedPods: {failed: [u]}`), "", ""},
		"complete Job": {job(started + `, conditions: [{type: Complete, status: "True"}]`), "kind: Job, name: d", ""},
	} {
		f := Facts{Owners: []Owner{test.owner}}
		for message, hour := range map[string]int{"earlier": 10, "latest": 11} {
			f.AddEvent(parse[corev1.Event](t, `{involvedObject: {%s}, reason: FailedCreate, message: %s, lastTimestamp: "2027-01-01T%d:00:00Z"}`, test.about, message, hour))
		}
		node := ""
		if test.owner.Kind == "DaemonSet" {
			node = "n1"
		}
		if got := describe(f.Report(now).Of("d", node)); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}

func TestDaemonSetMissesOnlyItsNodes(t *testing.T) {
	f := Facts{Owners: []Owner{OfDaemonSet(parse[appsv1.DaemonSet](t, `{status: {desiredNumberScheduled: 2, currentNumberScheduled: 1},
  spec: {template: {metadata: {labels: {app.kubernetes.io/name: d}}, spec: {nodeSelector: {os: linux}}}}}`))}}
	for node, system := range map[string]string{"served": "linux", "missed": "linux", "other": "windows"} {
		f.AddNode(parse[corev1.Node](t, `{metadata: {name: %s, labels: {os: %s}}}`, node, system))
	}
	f.AddPod(podOn(t, "served", "phase: Pending"), "served")
	for node, want := range map[string]bool{"served": false, "missed": true, "other": false} {
		if got := f.Report(now).Of("d", node); (got != nil) != want {
			t.Errorf("node %s has the obstacle %+v", node, got)
		}
	}
}

func TestPodsShareOnlyTheSameFault(t *testing.T) {
	var f Facts
	for _, crash := range [][2]string{{"left", "node left has no socket at 12:01"}, {"right", "node right has no socket at 12:02"}, {"third", "the disk is full"}} {
		f.AddPod(podOn(t, crash[0], fmt.Sprintf(`containerStatuses: [{name: main, state: {terminated: {exitCode: 1, message: %q}}}]`, crash[1])), crash[0])
	}
	if got := f.Report(now).Faults; len(got) != 2 || len(got[0]) != 2 {
		t.Errorf("got %+v, want the first two pods together", got)
	}
}

func TestLongMessageKeepsItsEnds(t *testing.T) {
	log := strings.Repeat("an ordinary line\n", 100) + "the rule " + strings.Repeat("\x1b[2J", 1000) + " the value\n"
	got := lastWords(log)
	if len(got) > maxQuote || strings.Contains(got, "\x1b") || !strings.HasPrefix(got, "the rule") || !strings.HasSuffix(got, "the value") {
		t.Errorf("got %q", got)
	}
}
