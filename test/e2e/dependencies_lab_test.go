//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A dependencyFault breaks a dependency of the first node's daemons.
type dependencyFault struct {
	name  dependency.Name
	how   string
	begin breakage
	inCI  bool
	// needsWork says that a daemon uses the dependency only when something changes. The test then starts a pod.
	needsWork bool
	// stopsForwarding says that OVN or Open vSwitch itself stops the traffic. The userspace datapath does while its database is gone.
	stopsForwarding bool
	stalesPolicies  bool
	// alert selects the alert, unless that names the dependency.
	alert string
}

type breakage func(dependencyWorld) (repair func())

const (
	noControllerAlert    = `alertname="OVNDHCPNoController"`
	noVSwitchAlert       = `alertname="OVNDHCPNoOpenvSwitch"`
	noSouthboundAlert    = `alertname="OVNDHCPNoSouthbound"`
	noOVNControllerAlert = `dependency="ovn-controller"`
)

var dependencyFaults = []dependencyFault{
	{name: dependency.APIRead, how: "refused", begin: filteredAPI("reject with tcp reset")},
	{name: dependency.APIRead, how: "hanging", begin: filteredAPI("drop")},
	{name: dependency.APIRead, how: "misconfigured", begin: dependencyWorld.revokeControllerRights, stalesPolicies: true},
	{name: dependency.Node, how: "deleted", begin: dependencyWorld.deleteNode},
	{name: dependency.APIWrite, how: "refused", begin: brokenWebhook(false), needsWork: true},
	{name: dependency.APIWrite, how: "hanging", begin: brokenWebhook(true), needsWork: true},
	{name: dependency.Northbound, how: "refused", begin: killed("central/ovnnb_db"), stalesPolicies: true, alert: noControllerAlert},
	{name: dependency.Northbound, how: "hanging", begin: frozen("central/ovnnb_db"), stalesPolicies: true, alert: noControllerAlert},
	{name: dependency.Southbound, how: "refused", begin: killed("central/ovnsb_db"), stalesPolicies: true, alert: noOVNControllerAlert},
	{name: dependency.Southbound, how: "hanging", begin: frozen("central/ovnsb_db"), stalesPolicies: true, alert: noSouthboundAlert},
	{name: dependency.Northd, how: "hanging", begin: frozen("central/ovn-northd"), stalesPolicies: true, needsWork: true},
	{name: dependency.Northd, how: "policy", begin: dependencyWorld.changePolicyWithoutNorthd, stalesPolicies: true},
	{name: dependency.OVSDatabase, how: "refused", begin: killed("node1/db"), stalesPolicies: true, stopsForwarding: true, alert: noVSwitchAlert},
	{name: dependency.OVSDatabase, how: "hanging", begin: frozen("node1/db"), stalesPolicies: true, alert: noVSwitchAlert},
	{name: dependency.VSwitchd, how: "hanging", begin: frozen("node1/ovs-vswitchd"), stalesPolicies: true, stopsForwarding: true},
	{name: dependency.OVNController, how: "refused", begin: killed("node1/ovn-controller"), stalesPolicies: true},
	{name: dependency.OVNController, how: "hanging", begin: frozen("node1/ovn-controller"), stalesPolicies: true},
	{name: dependency.OVNController, how: "misconfigured", begin: wrongExternalID("ovn-remote", "unix:missing.sock"), stalesPolicies: true, inCI: true},
	{name: dependency.Chassis, how: "misconfigured", begin: dependencyWorld.requestOtherChassis, stalesPolicies: true, stopsForwarding: true},
	{name: dependency.Chassis, how: "refused", begin: dependencyWorld.takeTunnelAddress, stalesPolicies: true, stopsForwarding: true},
	{name: dependency.StateDirectory, how: "refused", begin: dependencyWorld.makeDiskReadOnly, needsWork: true},
}

// TestFailedDependencyIsNamed breaks each dependency in turn, and logs how long health takes to follow.
func TestFailedDependencyIsNamed(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	keepSetup(t, "the lab's tokens for that form would end with their Node, unlike those of pods")
	for _, fault := range dependencyFaults {
		if fault.inCI || testenv.AllCases(t) {
			t.Run(fmt.Sprintf("%s,%s", fault.name, fault.how), func(t *testing.T) {
				t.Parallel()
				newDependencyWorld(t).testFault(fault)
			})
		}
	}
	if testenv.AllCases(t) {
		t.Run("paused controller", func(t *testing.T) {
			t.Parallel()
			w := newDependencyWorld(t)
			w.attachMember("default", "running", 0, nil)
			w.assertPortNeedsController(0, "running")
		})
	}
}

// TestHiddenOVNControllerIsNotChecked gives the node daemon a directory without ovn-controller's socket.
func TestHiddenOVNControllerIsNotChecked(t *testing.T) {
	t.Parallel()
	keepSetup(t, "its world sets the form")
	w := newDependencyWorld(t)
	w.attachMember("default", "running", 0, nil)
	w.waitForAdminReport([]string{"trace", "pod", "running"}, "all in order", "ovn-controller ok")
	if out, _ := w.runProduct("health"); strings.Contains(out, "not checked") {
		t.Errorf("health doubts a check that runs:\n%s", out)
	}

	hidden := t.TempDir()
	w.FurtherNodeArgs = []string{"--ovn-run-dir", hidden}
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	const why = "not checked: the node daemon can't open its control socket"
	w.waitForFailure("health", "the state is unknown", "ovn-controller is "+why)
	w.waitForAdminReport([]string{"trace", "pod", "running"}, "ovn-controller "+why, "nothing has failed")
	w.waitForAdminReport([]string{"trace", "network", "lan"}, "unknown: ovn-controller on node1", why)

	// The check begins as soon as it can.
	sockets, err := filepath.Glob(filepath.Join(w.Lab.Nodes[0].Dir, "ovn-controller.*ctl"))
	if err != nil || len(sockets) != 1 {
		t.Fatalf("ovn-controller's sockets are %q: %v", sockets, err)
	}
	w.must(os.Symlink(sockets[0], filepath.Join(hidden, "ovn-controller.ctl")))
	w.waitForAdminReport([]string{"trace", "pod", "running"}, "all in order", "ovn-controller ok")
}

// TestDeniedWriteShowsInItsPodsTrace lets an admission policy keep the node daemon from restoring one pod's entry.
func TestDeniedWriteShowsInItsPodsTrace(t *testing.T) {
	t.Parallel()
	keepSetup(t, "its world sets the form")
	w := newDependencyWorld(t)
	w.attachMember("default", "denied", 0, nil)
	w.attachMember("default", "other", 0, nil)
	w.apply(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: deny}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}]},
  validations: [{expression: "object.metadata.name != 'denied' || !has(object.metadata.annotations) || !('` + w.Annotation() + `' in object.metadata.annotations)", message: not this pod}]}}`)
	w.apply(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: deny},
  spec: {policyName: deny, validationActions: [Deny]}}`)
	w.waitForRefusedStatus("denied")
	w.must(w.ChangePod("default", "denied", func(pod *corev1.Pod) { delete(pod.Annotations, w.Annotation()) }))
	w.waitForAdminReport([]string{"trace", "pod", "denied", "--network", "default/lan"}, dependency.APIWrite.Problem(), "not this pod")
	w.waitForAdminReport([]string{"trace", "pod", "other"}, "all in order")
	w.must(w.api.Client.AdmissionregistrationV1().ValidatingAdmissionPolicyBindings().Delete(t.Context(), "deny", metav1.DeleteOptions{}))
	w.waitForAdminReport([]string{"trace", "pod", "denied", "--network", "default/lan"}, "all in order")
}

func (w kubeWorld) waitForRefusedStatus(pod string) {
	poll.Eventually(w.t, poll.True("admission control to take effect", func() bool {
		_, err := w.api.Client.CoreV1().Pods("default").Patch(w.t.Context(), pod, types.MergePatchType, []byte("{}"), metav1.PatchOptions{}, "status")
		return err != nil
	}))
}

// dependencyWorld has a node that is a zone. Its daemons are probed and scraped, and the commands reach them through the API server.
type dependencyWorld struct{ operatorWorld }

func newDependencyWorld(t *testing.T) dependencyWorld {
	monitor := &monitoredWorld{dir: t.TempDir(), prometheus: nextMonitoringAddress(), controller: nextMonitoringAddress()}
	w := dependencyWorld{operatorWorld{monitor: monitor, kubeWorld: newKubeWorld(t, site.Options{
		Lab: lab.Options{ZonePerNode: true}, Form: string(installation.Interconnect),
		NodeArgs: append([]string{"--max-ports=150"}, metricsArgs...), ControllerArgs: []string{"--metrics-bind-address", monitor.controller},
	})}}
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.runOnNode(0, "mount", "-t", "tmpfs", "tmpfs", w.recordsDir())
	w.must(w.StartNode(t.Context(), 0))
	monitor.world = w.world
	monitor.node = monitor.forwardNodeMetrics(0)
	monitor.watchTargets(monitor.controller, monitor.node)
	w.serveExec(0)
	for daemon, address := range map[string]string{"node": monitor.node, "controller": monitor.controller} {
		pod := w.Pod(site.Namespace, daemon+"-node1", 0, "")
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: daemon, UID: "uid", Controller: new(true)}}
		w.runAsDaemon(pod, daemon, true, true)
		w.keepProbing(pod.Name, address)
	}
	return w
}

func (w dependencyWorld) testFault(fault dependencyFault) {
	w.attachMember("default", "running", 0, nil)
	w.waitForHealthy()
	assertNoLoss := func() {}
	if !fault.stopsForwarding {
		assertNoLoss = w.startLosslessPings("sandbox-default-running", w.Lab.Phys.Gateway)
	}
	var adds []site.Call
	if fault.needsWork {
		adds = append(adds, w.prepareAdd(w.Pod("default", "waiting", 0, "uid-waiting"), w.lan))
	}
	if fault.name == dependency.APIWrite { // One namespace's webhook leaves the daemon ready.
		adds = append(adds, w.prepareAdd(w.Pod("other", "other", 0, "uid-other"), w.lan))
	}
	repair := sync.OnceFunc(fault.begin(w))
	defer repair()
	began := time.Now()
	for _, add := range adds {
		w.addUntilItWorks(add)
	}
	// This wait costs less than repeating the command.
	w.monitor.waitForSeries(fmt.Sprintf(`ovn_dhcp_ipam_dependency_up{dependency=%q} == 0`, fault.name))
	poll.Eventually(w.t, func() error { return w.checkHealthBlames(fault.name) })
	w.t.Logf("health has named %s after %v", fault.name, time.Since(began).Round(time.Second))
	w.assertCommandsAgree(fault)
	alert := cmp.Or(fault.alert, fmt.Sprintf(`alertstate="firing", dependency=%q`, fault.name))
	w.monitor.waitForSeries(fmt.Sprintf(`ALERTS{namespace="ovn-dhcp-ipam", %s}
		unless on () (ALERTS{severity="critical", alertstate="firing"} unless ALERTS{%[1]s})`, alert))

	repair()
	began = time.Now()
	w.waitForHealthy()
	w.t.Logf("health has succeeded %v after the repair", time.Since(began).Round(time.Second))
	w.waitForAdminReport([]string{"trace", "pod", "running"}, "all in order", "ovn-controller ok", "northbound ok")
	w.monitor.waitForSeries(`absent(ALERTS{severity="critical"})`)
	assertNoLoss()
}

// checkHealthBlames returns nil if health names a dependency first, and blames nothing but the node.
func (w dependencyWorld) checkHealthBlames(name dependency.Name) error {
	out, _ := w.runProduct("health", "-o", "json")
	var h healthrules.Health
	err := json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{\n")):])).Decode(&h)
	blamesOthers := slices.ContainsFunc(h.Findings, func(f finding.Finding) bool { return f.Subject.Kind != finding.Node })
	if err != nil || len(h.Findings) == 0 || h.Findings[0].Dependency != string(name) || blamesOthers {
		return fmt.Errorf("health doesn't blame %s alone:\n%s", name, out)
	}
	return nil
}

func (w dependencyWorld) assertCommandsAgree(fault dependencyFault) {
	poll.Eventually(w.t, poll.True("status to name the dependency", func() bool { // It follows with the next probe.
		out, _ := w.runProduct(strings.Fields(listProblems)...)
		return strings.Contains(out, fault.name.Problem())
	}))
	w.waitForFailure("health", fault.name.Problem())
	for _, command := range []string{"trace pod running", "trace network lan"} {
		w.waitForFailure(command+" -o yaml", "dependency: "+string(fault.name))
		out, _ := w.runProduct(strings.Fields(command)...)
		w.t.Logf("$ %s\n%s", command, out)
	}
	if fault.stalesPolicies {
		w.waitForFailure("trace pod/running --to "+w.Lab.Phys.Gateway.String(), "may not be in force", "it is unknown whether")
	}
}

// addUntilItWorks repeats an ADD in the background, as a kubelet does.
func (w dependencyWorld) addUntilItWorks(add site.Call) {
	ctx := w.t.Context()
	del := add
	del.Command = "DEL"
	var kubelet sync.WaitGroup
	w.t.Cleanup(kubelet.Wait)
	kubelet.Go(func() {
		for pause := time.Duration(0); backoff.Sleep(ctx, pause) == nil; pause = 10 * time.Second {
			if _, err := w.CNI(ctx, 0, add); err == nil {
				return
			}
			_, _ = w.CNI(ctx, 0, del) // The fault may fail that too.
		}
	})
}

func killed(process string) breakage {
	return func(w dependencyWorld) func() {
		start, err := w.Lab.Kill(process)
		w.must(err)
		return func() { w.must(start()) }
	}
}

func frozen(process string) breakage {
	return func(w dependencyWorld) func() {
		thaw, err := w.Lab.Freeze(process)
		w.must(err)
		return func() { w.must(thaw()) }
	}
}

func wrongExternalID(key, value string) breakage {
	return func(w dependencyWorld) func() {
		set := func(value string) { w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:"+key+"="+value) }
		right := strings.TrimSpace(w.vsctl(0, "get", "Open_vSwitch", ".", "external_ids:"+key))
		set(`"` + value + `"`)
		return func() { set(right) }
	}
}

func filteredAPI(verdict string) breakage {
	return func(w dependencyWorld) func() {
		w.runOnNode(0, "nft", "table ip api { chain c { type filter hook output priority 0; tcp dport 6443 "+verdict+"; }; }")
		return func() { w.runOnNode(0, "nft", "delete table ip api") }
	}
}

// brokenWebhook rejects all writes of the pods' status, including the kubelet's.
func brokenWebhook(hangs bool) breakage {
	return func(w dependencyWorld) func() {
		address := nextMonitoringAddress()
		if hangs {
			listener, err := net.Listen("tcp", address)
			w.must(err)
			w.t.Cleanup(func() { listener.Close() })
		}
		w.apply(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: broken},
  webhooks: [{name: broken.example.com, clientConfig: {url: "https://` + address + `"}, sideEffects: None, admissionReviewVersions: [v1],
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}]}]}`)
		w.waitForRefusedStatus("running")
		return func() {
			w.must(w.api.Client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Delete(w.t.Context(), "broken", metav1.DeleteOptions{}))
		}
	}
}

// revokeControllerRights also restarts the API server, since open watches outlast the rights.
func (w dependencyWorld) revokeControllerRights() func() {
	ctx := w.t.Context()
	bindings := w.api.Client.RbacV1().ClusterRoleBindings()
	binding, err := bindings.Get(ctx, "ovn-dhcp-ipam-controller", metav1.GetOptions{})
	w.must(err)
	w.must(bindings.Delete(ctx, binding.Name, metav1.DeleteOptions{}))
	w.must(w.api.KillAPIServer())
	w.must(w.api.StartAPIServer(ctx))
	return func() {
		binding.ObjectMeta = metav1.ObjectMeta{Name: binding.Name}
		_, err := bindings.Create(ctx, binding, metav1.CreateOptions{})
		w.must(err)
	}
}

func (w dependencyWorld) deleteNode() func() {
	ctx := w.t.Context()
	nodes := w.api.Client.CoreV1().Nodes()
	node, err := nodes.Get(ctx, "node1", metav1.GetOptions{})
	w.must(err)
	w.must(nodes.Delete(ctx, node.Name, metav1.DeleteOptions{}))
	return func() {
		again := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node.Name, Annotations: node.Annotations}, Status: node.Status}
		_, err := nodes.Create(ctx, again, metav1.CreateOptions{})
		w.must(err)
	}
}

func (w dependencyWorld) requestOtherChassis() func() {
	request := func(chassis string) {
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {"k8s.ovn.org/node-chassis-id": %q}}}`, chassis)
		_, err := w.api.Client.CoreV1().Nodes().Patch(w.t.Context(), "node1", types.MergePatchType, patch, metav1.PatchOptions{})
		w.must(err)
	}
	request("other")
	return func() { request(w.Lab.Nodes[0].Chassis) }
}

// takeTunnelAddress leaves a chassis of another name, as a reinstalled node does. The database then rejects the node's own.
func (w dependencyWorld) takeTunnelAddress() func() {
	sbctl := func(args ...string) {
		_, err := w.Lab.Sbctl(w.t.Context(), args...)
		w.must(err)
	}
	address := strings.Trim(w.vsctl(0, "get", "Open_vSwitch", ".", "external_ids:ovn-encap-ip"), "\"\n")
	start := killed("node1/ovn-controller")(w) // That of 26.03 can crash if its chassis is replaced while it runs.
	defer start()
	sbctl("chassis-del", w.Lab.Nodes[0].Chassis, "--", "chassis-add", "former", "geneve", address)
	return func() { sbctl("chassis-del", "former") }
}

func (w dependencyWorld) changePolicyWithoutNorthd() func() {
	thaw := frozen("central/ovn-northd")(w)
	w.apply(policyYAML("p", "{podSelector: {}, ingress: [{}]}"))
	return thaw
}

func (w dependencyWorld) recordsDir() string { return filepath.Join(w.StateDir(0), "attachments") }

func (w dependencyWorld) makeDiskReadOnly() func() {
	w.runOnNode(0, "mount", "-o", "remount,ro", w.recordsDir())
	return func() { w.runOnNode(0, "mount", "-o", "remount,rw", w.recordsDir()) }
}
