// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// The reasons and messages in this file are those of Kubernetes' kubelet and controllers.

const (
	missingImage = "registry.example/ovn-dhcp-ipam@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	readyStatus  = `phase: Running, conditions: [{type: Ready, status: "True"}]`
	pullStatus   = `phase: Pending, initContainerStatuses: [{name: main, state: {waiting: {reason: ImagePullBackOff, message: Back-off pulling image}}}]`
	crashStatus  = `phase: Running, containerStatuses: [{name: main, state: {waiting: {reason: CrashLoopBackOff}},
  lastState: {terminated: {exitCode: 1, reason: Error, message: "level=INFO msg=starting\novn-dhcp-ipam: no such \e[2Jsocket\n"}}}]`
	// A pod on a lost node keeps the status of its containers.
	lostStatus = `phase: Running, conditions: [{type: Ready, status: "False"}], containerStatuses: [{name: main, ready: true, state: {running: {}}}]`
	lostNode   = `{apiVersion: v1, kind: Node, metadata: {name: node1},
  status: {conditions: [{type: Ready, status: Unknown, reason: NodeStatusUnknown, message: Kubelet stopped posting node status.}]}}`
)

// daemonPodText returns a pod of a daemon, which belongs to an owner of some kind.
func daemonPodText(daemon, kind, node, status string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: ovn-dhcp-ipam, name: %[1]s-on-%[3]s,
  labels: {app.kubernetes.io/name: ovn-dhcp-ipam-%[1]s}, ownerReferences: [{kind: %[2]s, controller: true}]},
  spec: {nodeName: %[3]s, containers: [{name: main, image: %[5]q}]}, status: {%[4]s}}`, daemon, kind, node, status, missingImage)
}

func ownerText(daemon, kind, status string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: %[2]s, metadata: {namespace: ovn-dhcp-ipam, name: ovn-dhcp-ipam-%[1]s},
  spec: {template: {metadata: {labels: {app.kubernetes.io/name: ovn-dhcp-ipam-%[1]s}}}}, status: {%[3]s}}`, daemon, kind, status)
}

const quotaEvent = `{apiVersion: v1, kind: Event, metadata: {namespace: ovn-dhcp-ipam, name: e}, type: Warning, reason: FailedCreate,
  involvedObject: {kind: DaemonSet, name: ovn-dhcp-ipam-node},
  message: 'Error creating: pods "ovn-dhcp-ipam-node-x" is forbidden: failed quota: q: must specify limits.cpu for: install'}`

// waitingPod is a pod that can't start, because the node lacks our plugin.
var waitingPod = []string{
	`{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: new, uid: new, annotations: {k8s.v1.cni.cncf.io/networks: lan}},
  spec: {nodeName: node1}, status: {phase: Pending}}`,
	`{apiVersion: v1, kind: Event, metadata: {namespace: default, name: e}, type: Warning, reason: FailedCreatePodSandBox,
  involvedObject: {kind: Pod, namespace: default, name: new, uid: new}, message: 'failed to find plugin "ovn-k8s-cni-overlay" in path [/opt/cni/bin]'}`,
}

// serveDaemonObjects serves the network and the workloads of workingCluster, the nodes node2 and node3, and further objects.
// It answers requests for a resource in forbidden with an error, and counts those that need the kubelet of node1.
func serveDaemonObjects(t *testing.T, objects []string, forbidden ...string) (flags string, execs *atomic.Int32) {
	nodes := []string{"{apiVersion: v1, kind: Node, metadata: {name: node2}}", "{apiVersion: v1, kind: Node, metadata: {name: node3}}"}
	if !slices.Contains(objects, lostNode) {
		nodes = append(nodes, workingCluster()[2])
	}
	all := slices.Concat(workingCluster()[3:], nodes, objects)
	execs = &atomic.Int32{}
	return serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		selector := r.URL.Query().Get("fieldSelector")
		served := all
		switch _, node, hasNode := strings.Cut(selector, "spec.nodeName="); {
		case slices.ContainsFunc(forbidden, func(resource string) bool { return strings.HasSuffix(r.URL.Path, "/"+resource) }):
			w.WriteHeader(http.StatusForbidden)
			return
		case r.URL.Path == "/version":
			fmt.Fprint(w, "{}")
			return
		case strings.HasSuffix(r.URL.Path, "/exec"), strings.HasSuffix(r.URL.Path, "/log"):
			if strings.Contains(r.URL.Path, "-on-node1") {
				execs.Add(1)
			}
			w.WriteHeader(http.StatusBadGateway)
			return
		case strings.Contains(selector, "type=Warning"):
			r.URL.RawQuery = "" // objectHandler would leave out the Events of pods.
		case hasNode:
			served = slices.DeleteFunc(slices.Clone(all), func(o string) bool { return !strings.Contains(o, "nodeName: "+node) })
		}
		objectHandler(t, served...)(w, r)
	}), execs
}

// TestCommandsQuoteKubernetes checks that each command names the cause once, and blames none of its consequences.
func TestCommandsQuoteKubernetes(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	controller := daemonPodText("controller", "ReplicaSet", "node2", readyStatus)
	onNodes := func(daemon string, statuses ...string) (pods []string) {
		for i, status := range statuses {
			pods = append(pods, daemonPodText(daemon, "DaemonSet", fmt.Sprint("node", i+1), status))
		}
		return pods
	}
	for name, test := range map[string]struct {
		objects       []string
		reason, quote string
	}{
		"quota": {
			[]string{ownerText("node", "DaemonSet", "desiredNumberScheduled: 3"), quotaEvent, controller},
			"NodeDaemonNotReady", "must specify limits.cpu for: install",
		},
		"quota in a rollout": {
			append(onNodes("node", readyStatus, readyStatus, readyStatus)[1:], ownerText("node", "DaemonSet", "desiredNumberScheduled: 3, currentNumberScheduled: 2"), quotaEvent, controller),
			"NodeDaemonNotReady", "must specify limits.cpu for: install",
		},
		"missing tag": {
			append(onNodes("node", pullStatus, pullStatus, pullStatus), daemonPodText("controller", "ReplicaSet", "node2", pullStatus)),
			"NodeDaemonNotReady", missingImage + " with ImagePullBackOff",
		},
		"crash": {
			append(onNodes("node", crashStatus, crashStatus, readyStatus), controller),
			"NodeDaemonNotReady", `exited with status 1: ovn-dhcp-ipam: no such \x1b[2Jsocket`,
		},
		"lost node": {
			append(onNodes("node", lostStatus, readyStatus, readyStatus), lostNode, controller, daemonPodText("controller", "ReplicaSet", "node1", lostStatus)),
			"NodeNotReady", "Kubelet stopped posting node status.",
		},
		"lost zone whose pods still seem ready": {
			slices.Concat(onNodes("node", readyStatus, readyStatus, readyStatus), onNodes("controller", readyStatus, readyStatus, readyStatus), []string{lostNode}),
			"NodeNotReady", "Kubelet stopped posting node status.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			flags, execs := serveDaemonObjects(t, slices.Concat(test.objects, waitingPod))
			blamed := regexp.MustCompile(`not installed|PluginNotInstalled|FailedCreatePodSandBox|find plugin|NAD's type|[Rr]ead the log|\x1b`)
			for _, line := range []string{"health", "health --full", "status", "trace pod web", "trace pod new", "trace network lan --node node1"} {
				out, messages := runMain(t, strings.Fields(line+flags))
				text := strings.Join(strings.Fields(out+messages), " ")
				quotes := strings.Count(text, test.quote)
				if quotes == 0 || quotes > 1 && !strings.HasPrefix(line, "trace") || blamed.MatchString(text) {
					t.Errorf("%s must quote %q once, and blame nothing else:\n%s%s", line, test.quote, out, messages)
				}
				before, _, _ := strings.Cut(text, test.quote)
				if line != "status" && strings.Count(before, "observed:") != 1 {
					t.Errorf("%s doesn't begin with the cause:\n%s", line, out)
				}
			}
			if h := healthOf(t, flags); len(h.Findings) != 1 || h.Findings[0].Reason != test.reason {
				t.Errorf("health has these findings, want one %s: %+v", test.reason, h.Findings)
			}
			if test.reason != "NodeNotReady" {
				return
			}
			wantSaid(t, "health"+flags, "3 (3 down or unknown)")
			wantSaid(t, "capture web"+flags, "Node node1 is not ready")
			unpackedBundle(t, flags)
			if execs.Load() > 0 {
				t.Errorf("the commands have sent %d requests to the lost node", execs.Load())
			}
		})
	}
}

// TestCommandsFindTheDaemonBesideAnInjectedContainer checks that each exec names its container, which the API server demands if a pod has several.
func TestCommandsFindTheDaemonBesideAnInjectedContainer(t *testing.T) {
	const status = readyStatus + `, containerStatuses: [{name: main, ready: true, state: {running: {}}}]`
	objects := slices.Clone(workingCluster()[2:])
	for daemon, kind := range map[string]string{"node": "DaemonSet", "controller": "ReplicaSet"} {
		pod := strings.ReplaceAll(daemonPodText(daemon, kind, "node1", status), "name: main", "name: "+daemon)
		objects = append(objects, strings.Replace(pod, "containers: [", `containers: [{name: mesh, image: "mesh:v77"}, `, 1))
	}
	var execs atomic.Int32
	flags := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/exec") {
			objectHandler(t, objects...)(w, r)
			return
		}
		execs.Add(1)
		if container := r.URL.Query().Get("container"); !strings.HasSuffix(r.URL.Path, "/"+container+"-on-node1/exec") {
			t.Errorf("%s has the container %q", r.URL.Path, container)
		}
		w.WriteHeader(http.StatusBadGateway)
	})
	for _, line := range []string{"health --full", "trace pod web", "trace network lan --node node1", "capture web"} {
		out, messages := runMain(t, strings.Fields(line+flags))
		if execs.Swap(0) == 0 || strings.Contains(out, "v77") {
			t.Errorf("%s has asked no daemon, or shows the other container's version:\n%s%s", line, out, messages)
		}
	}
}

func healthOf(t *testing.T, flags string) (h healthrules.Health) {
	t.Helper()
	out, _ := runMain(t, strings.Fields("health -o json"+flags))
	if err := json.Unmarshal([]byte(out), &h); err != nil {
		t.Fatal(err)
	}
	return h
}

// TestHealthOfPodsThatNoWorkloadMisses has faults that leave node1 with a working node daemon and controller.
func TestHealthOfPodsThatNoWorkloadMisses(t *testing.T) {
	working := []string{daemonPodText("node", "DaemonSet", "node1", readyStatus), daemonPodText("controller", "ReplicaSet", "node1", readyStatus)}
	const rejected = `observedGeneration: 1, replicas: 1, conditions: [{type: ReplicaFailure, status: "True", reason: FailedCreate, message: exceeded quota}]`
	for name, test := range map[string]struct {
		objects []string
		want    string
	}{
		"new controller without its image": {[]string{daemonPodText("controller", "ReplicaSet", "node2", pullStatus)}, "ControllerNotReady image-not-pulled"},
		"new controller is rejected":       {[]string{ownerText("controller", "Deployment", rejected)}, "ControllerNotReady pod-not-created"},
		"optional daemon crashes":          {[]string{daemonPodText("services", "ReplicaSet", "node2", crashStatus)}, "DaemonNotReady container-exited"},
		"Event of a quota that is gone": {
			[]string{ownerText("node", "DaemonSet", "desiredNumberScheduled: 1, currentNumberScheduled: 1, updatedNumberScheduled: 1"), quotaEvent}, "",
		},
		"evicted controller was replaced": {[]string{daemonPodText("controller", "ReplicaSet", "node2", "phase: Failed, reason: Evicted")}, ""},
	} {
		flags, _ := serveDaemonObjects(t, slices.Concat(working, test.objects))
		h := healthOf(t, flags)
		var got []string
		for _, f := range h.Findings {
			got = append(got, f.Reason, f.Causes[0].Name)
		}
		if strings.Join(got, " ") != test.want || h.Workloads.AtRisk > 0 || (h.State == healthrules.Unhealthy) != (test.want != "") {
			t.Errorf("%s: got %+v, want %q", name, h, test.want)
		}
	}
}

func TestPodWithoutNodeGetsTheDaemonsCause(t *testing.T) {
	const unscheduled = `{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: new, uid: new, annotations: {k8s.v1.cni.cncf.io/networks: lan}},
  spec: {containers: [{resources: {limits: {ovn-dhcp-ipam.io/site.1: 1}}}]}, status: {phase: Pending}}`
	flags, _ := serveDaemonObjects(t, []string{ownerText("node", "DaemonSet", "desiredNumberScheduled: 3"), quotaEvent, unscheduled})
	for _, line := range []string{"health --full", "status new", "trace pod new"} {
		out, messages := runMain(t, strings.Fields(line+flags))
		if !strings.Contains(out+messages, "failed quota") || strings.Contains(out, "NoNodeForNetwork") {
			t.Errorf("%s:\n%s%s", line, out, messages)
		}
	}
}

func TestDHCPDaemonAloneIsInstalled(t *testing.T) {
	flags, _ := serveDaemonObjects(t, []string{daemonPodText("dhcp", "DaemonSet", "node1", pullStatus)})
	if out, messages := runMain(t, strings.Fields("health"+flags)); !strings.Contains(out, "ImagePullBackOff") || strings.Contains(messages, "not installed") {
		t.Errorf("got:\n%s%s", out, messages)
	}
}

func TestMissingRightsHideTheCause(t *testing.T) {
	objects := []string{ownerText("node", "DaemonSet", "desiredNumberScheduled: 3"), quotaEvent}
	for resource, want := range map[string]string{
		"daemonsets": "you may not list DaemonSets in namespace ovn-dhcp-ipam",
		"events":     "its Events could not be read",
		"nodes":      "you may not list Nodes",
		"jobs":       "must specify limits.cpu",
	} {
		flags, _ := serveDaemonObjects(t, objects, resource)
		for _, line := range []string{"health --full", "status"} {
			out, messages := runMain(t, strings.Fields(line+flags))
			text := strings.Join(strings.Fields(out+messages), " ")
			if !strings.Contains(text, want) || strings.Contains(text, "not installed") || strings.Contains(text, "Jobs") {
				t.Errorf("%s without %s doesn't say %q:\n%s%s", line, resource, want, out, messages)
			}
		}
	}
}
