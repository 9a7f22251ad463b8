//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// operatorWorld is a cluster of two nodes with all that an operator looks at. Prometheus scrapes only the node daemons.
type operatorWorld struct {
	kubeWorld
	monitor *monitoredWorld
}

// troubledNode has the pods that the operator asks about.
const troubledNode = 1

func newOperatorWorld(t *testing.T, o site.Options) operatorWorld {
	t.Helper()
	o.Lab.Nodes = 2
	o.NodeArgs = slices.Concat(metricsArgs, []string{"--add-timeout", "30s", "--install-timeout", "25s"})
	w := newKubeWorld(t, o)
	for i, node := range w.Lab.Nodes {
		w.serveExec(i)
		for _, daemon := range []string{"node", "controller"} {
			w.runAsDaemon(w.Pod("ovn-dhcp-ipam", daemon+"-"+node.Name, i, ""), daemon, true, true)
		}
	}
	monitor := &monitoredWorld{world: w.world, dir: t.TempDir(), prometheus: nextMonitoringAddress()}
	monitor.watchTargets(monitor.forwardNodeMetrics(0), monitor.forwardNodeMetrics(1))
	return operatorWorld{w, monitor}
}

// startResidents starts the pod running on the troubled node, and the pod other on the other one.
func (w operatorWorld) startResidents() *corev1.Pod {
	w.t.Helper()
	w.attachMember("default", "other", 0, nil)
	running := w.attachMember("default", "running", troubledNode, nil)
	// An entry says "reachable" from the ADD on, but a fault must not begin before the nodes' first probes.
	w.monitor.waitForSeries(`sum(ovn_dhcp_ipam_node_network_attachments{verdict="reachable"}) == 2`)
	w.waitForHealthy()
	return running.pod
}

// keepStarting repeats a failing ADD until the test ends, with the kubelet's DEL and Event. It returns the first error.
func (w operatorWorld) keepStarting(pod *corev1.Pod, network site.Network) string {
	w.t.Helper()
	ctx := w.t.Context()
	add := w.prepareAdd(pod, network)
	del := add
	del.Command = "DEL"
	var first atomic.Pointer[string]
	var kubelet sync.WaitGroup
	w.t.Cleanup(kubelet.Wait)
	kubelet.Go(func() {
		for ctx.Err() == nil {
			_, failure := w.CNI(ctx, troubledNode, add)
			if failure == nil {
				w.t.Error("the ADD has succeeded")
				return
			}
			_, err := w.CNI(ctx, troubledNode, del)
			if err == nil {
				_, err = w.api.Client.CoreV1().Events(pod.Namespace).Create(ctx, sandboxEvent(pod, network, failure), metav1.CreateOptions{})
			}
			if err != nil && ctx.Err() == nil {
				w.t.Errorf("after the failed ADD: %v", err)
				return
			}
			first.CompareAndSwap(nil, new(failure.Error()))
		}
	})
	poll.Eventually(w.t, poll.True("the ADD to fail", func() bool { return first.Load() != nil }))
	return *first.Load()
}

func sandboxEvent(pod *corev1.Pod, network site.Network, failure error) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: pod.Name + "-"},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		Source:         corev1.EventSource{Component: "kubelet"},
		Type:           corev1.EventTypeWarning,
		Reason:         podevent.FailedCreatePodSandBox,
		Message:        fmt.Sprintf("Failed to create pod sandbox: error adding container to network %q: %v", network.Name, failure),
		LastTimestamp:  metav1.Now(),
	}
}

// ask runs a command and logs its output. It returns that as one line, and whether the command has failed.
func (w operatorWorld) ask(command string) (text string, hasFailed bool) {
	w.t.Helper()
	args := strings.Fields(command)
	if args[0] == "trace" {
		args = append(args, w.nodeSockets(troubledNode), "--controller-socket", w.controllerSockets(0, troubledNode))
	}
	out, err := w.runProduct(args...)
	w.t.Logf("$ %s (error: %v)\n%s", command, err, out)
	return strings.Join(strings.Fields(out), " "), err != nil
}

// outagesIn returns the outages in the JSON of a command. It ends the test if there is none.
func (w operatorWorld) outagesIn(command string) []finding.Finding {
	w.t.Helper()
	text, _ := w.ask(command + " -o json")
	var outages []finding.Finding
	for _, match := range outageInJSON.FindAllStringSubmatch(text, -1) {
		outages = append(outages, finding.Finding{Reason: match[1], Impact: finding.Outage})
	}
	if len(outages) == 0 {
		w.t.Fatalf("%s shows no outage", command)
	}
	return outages
}

// outageInJSON captures the reason of an outage. The commands have their findings at different depths.
var outageInJSON = regexp.MustCompile(`"reason": ?"(\w+)", ?"impact": ?"outage"`)

// A trueCause is what the reports about a fault must say.
type trueCause struct {
	// words is a regular expression that names the cause.
	words string
	// ruledOut is a cause or remedy that the known facts contradict, or "".
	ruledOut string
}

// assertAllName checks that each command names a cause, and that it fails. Only status succeeds whatever it lists.
func (w operatorWorld) assertAllName(cause trueCause, commands ...string) {
	w.t.Helper()
	for _, command := range commands {
		text, hasFailed := w.ask(command)
		w.assertNames(command, text, cause.words)
		if cause.ruledOut != "" && strings.Contains(text, cause.ruledOut) {
			w.t.Errorf("%s says %q, which is ruled out", command, cause.ruledOut)
		}
		if !hasFailed && !strings.HasPrefix(command, "status") {
			w.t.Errorf("%s has succeeded", command)
		}
	}
}

// assertNames checks that a text matches the regular expression cause, and has no list of more than three candidates.
func (w operatorWorld) assertNames(source, text, cause string) {
	w.t.Helper()
	if !regexp.MustCompile(cause).MatchString(text) || strings.Contains(text, "(4) ") {
		w.t.Errorf("%s doesn't name %q among at most three causes", source, cause)
	}
}

// waitForOnlyAlert waits until an alert fires for the troubled node. No node may have another critical one then.
func (w operatorWorld) waitForOnlyAlert(name string) {
	w.t.Helper()
	w.monitor.waitForSeries(fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing", ovn_node=%q}`, name, w.Lab.Nodes[troubledNode].Name))
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	w.must(w.monitor.askPrometheus("query?query="+url.QueryEscape(`ALERTS{ovn_node!=""}`), &data))
	for _, alert := range data.Result {
		w.t.Log(alert.Metric)
		if alert.Metric["severity"] == "critical" && alert.Metric["alertname"] != name {
			w.t.Errorf("%s is raised beside %s", alert.Metric["alertname"], name)
		}
	}
}
