// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestReportsAfterRenewals runs status and trace after three lease times. It also flushes addresses and deletes a port.
func TestReportsAfterRenewals(t *testing.T) {
	t.Parallel()
	const leaseTime = 6 * time.Second
	w := newWorld(t, site.Options{})
	attach := func(name string) (*corev1.Pod, string, site.Call) {
		pod, netns := w.newPod(name, 0)
		call := w.Attach("ADD", pod, w.lan, netns)
		w.callCNI(0, call)
		return pod, netns, call
	}
	flushed, flushedNetns, _ := attach("flushed") // with dnsmasq's long lease, so that no renewal repairs it
	w.runIn(flushedNetns, "ip", "addr", "flush", "dev", "net1")
	w.waitForReport(0, w.traceArgs(flushed, 0), "FAILED   interface", "address of interface net1", "restores the address")
	w.waitForReport(0, []string{"status", "--problems", "-o", "wide", w.sourceFlag}, "InterfaceBroken: address of interface net1")
	w.callCNI(0, w.Attach("DEL", flushed, w.lan, flushedNetns))

	kea, err := w.Lab.StartKea(t.Context(), leaseTime)
	w.must(err)
	web, netns, call := attach("web")
	first, _ := w.entry(web, "default/lan")

	routes := w.runIn(netns, "ip", "route")
	w.runIn(netns, "ip", "addr", "flush", "dev", "net1")
	w.waitForPodEvent(web, "DHCPAddressRestored", first.Leased().String())
	if got := w.runIn(netns, "ip", "route"); got != routes {
		t.Errorf("routes after the renewal: %q, want %q", got, routes)
	}
	call.Command = "CHECK"
	w.callCNI(0, call)

	until := regexp.MustCompile(`, until (.{19})`)
	w.eventually(func() string {
		asked := time.Now()
		if asked.Before(first.DHCP.Expires.Add(2*leaseTime + time.Second)) {
			return "three lease times have not passed"
		}
		out := w.waitForReport(0, w.traceArgs(web, 0), "all in order", ", until ")
		end, err := time.ParseInLocation(time.DateTime, until.FindStringSubmatch(out)[1], time.Local)
		if err != nil || end.Before(asked.Truncate(time.Second)) || time.Until(end) > leaseTime {
			t.Errorf("at %v, trace says (%v):\n%s", asked, err, out)
		}
		return ""
	})
	if now, _ := w.entry(web, "default/lan"); !now.DHCP.Expires.Equal(first.DHCP.Expires) {
		if len(w.matchingEvents(w.podEvents(web), "DHCPLeaseLost", "")) == 0 { // on a machine that has stalled for seconds
			t.Errorf("a short lease's renewal was written: %+v", now.DHCP)
		}
	}
	w.waitForReport(0, []string{"status", w.sourceFlag}, "bound   unknown")

	// The renewal that makes it a long lease is written, and status shows its end.
	w.must(kea.SetLeaseTime(t.Context(), time.Hour))
	w.eventually(func() string {
		out := w.runReport(0, "status", w.sourceFlag, "-o", "json")
		var list struct{ Items []status.Attachment }
		w.must(json.NewDecoder(strings.NewReader(out)).Decode(&list))
		if len(list.Items) != 1 || list.Items[0].Expiry != "exact" || (time.Until(list.Items[0].Expires)-time.Hour).Abs() > waitTimeout {
			return "want an exact end in an hour: " + out
		}
		return ""
	})

	port := podnet.PortName("default/lan", "default", "web")
	host := w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+port)
	w.addRivalPort(port)
	w.vsctl(0, "del-port", host)
	out := w.waitForReport(0, append(w.traceArgs(web, 0), "-o", "json"), "the Open vSwitch port was deleted", "delete the pod and create it again")
	if strings.Count(out, "ovn-controller") > strings.Count(out, "ovn-controller ok") {
		t.Errorf("trace blames ovn-controller for a deleted port:\n%s", out)
	}
	w.vsctl(0, "del-port", rivalPort)
	w.waitForReport(0, w.traceArgs(web, 0), "all in order")
	call.Command = "DEL"
	w.callCNI(0, call)
	call.Command = "ADD"
	w.callCNI(0, call)
	w.waitForReport(0, w.traceArgs(web, 0), "all in order")
}

// createDaemonPod creates a running pod of a daemon on the first node. The lab has no kubelet to set its status.
func (w kubeWorld) createDaemonPod(namespace, daemon string, hostNetwork, ready bool) {
	w.t.Helper()
	w.runAsDaemon(w.Pod(namespace, daemon+"-x", 0, ""), daemon, hostNetwork, ready)
}

// runAsDaemon creates a pod with the label of a daemon, and marks it as running.
func (w kubeWorld) runAsDaemon(pod *corev1.Pod, daemon string, hostNetwork, ready bool) {
	w.t.Helper()
	pod.Labels = map[string]string{"app.kubernetes.io/name": "ovn-dhcp-ipam-" + daemon}
	pod.Spec.HostNetwork = hostNetwork
	w.must(w.PutPod(pod))
	pod.Status.Phase = corev1.PodRunning
	if ready {
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	}
	_, err := w.api.Client.CoreV1().Pods(pod.Namespace).UpdateStatus(w.t.Context(), pod, metav1.UpdateOptions{})
	w.must(err)
}

// testDaemonsInOtherNamespace moves the daemons' pods to another namespace, where a tenant imitates them in a third
// one.
func (w kubeWorld) testDaemonsInOtherNamespace(run func(user string, args ...string) (string, error)) {
	w.t.Helper()
	says := func(text string, args ...string) {
		w.t.Helper()
		if out, _ := run("boss", args...); !strings.Contains(out, text) {
			w.t.Errorf("%v doesn't say %q:\n%s", args, text, out)
		}
	}
	w.must(w.Delete("pod", "ovn-dhcp-ipam", "node-x"))
	w.createDaemonPod("default", "node", false, true)
	w.createDaemonPod("kube-system", "node", true, true)
	w.createDaemonPod("kube-system", "controller", false, false)
	says("exec in pod kube-system/node-x", "trace", "pod", "default/web")
	says("NodeDaemonNotReady: no pod of ovn-dhcp-ipam-node serves node another-node", "status", "-o", "wide")
	says("ControllerNotReady: pod kube-system/controller-x", "status", "-o", "wide")
	w.createDaemonPod("kube-public", "node", true, true)
	says("choose one with --daemon-namespace", "trace", "pod", "default/web")
	says("exec in pod kube-public/node-x", "trace", "pod", "default/web", "--daemon-namespace", "kube-public")
}

// testTraceWrongVLANOfCUDN checks that trace doesn't advise an edit that the controller would revert. It traces the network,
// because a silent VLAN is no fault of a pod that has not asked for a lease.
func (w kubeWorld) testTraceWrongVLANOfCUDN() {
	w.t.Helper()
	w.apply("{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: mistyped}, spec: {namespaceSelector: {}, " +
		"network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}, vlan: {mode: Access, access: {id: 77}}}}}}")
	kubeconfig, err := w.api.Kubeconfig("boss", "system:masters")
	w.must(err)
	w.waitForReport(0, []string{
		"trace", "network", "default/mistyped", "-o", "json", "--kubeconfig", kubeconfig,
		"--node-socket", w.CNISocket(0), "--controller-socket", w.ControllerSocket(0),
	}, "wrong VLAN?", "delete ClusterUserDefinedNetwork mistyped", "spec.network.localnet.vlan")
}
