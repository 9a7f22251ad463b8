//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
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
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A partFault stops, pauses or deletes one part of the installation.
type partFault struct {
	part  healthrules.PartName
	how   string
	begin breakage
	// state is that of the part, and cause is in the first thing that health says about the cluster's state.
	state healthrules.PartState
	cause string
	// isTenants says that only the namespace shop gets that state, and the cluster stays healthy.
	isTenants bool
	// isSlow says that a daemon or its probes first wait for the fault to pass.
	isSlow bool
}

func partFaults() []partFault {
	faults := []partFault{
		{part: healthrules.NodeDaemon, how: "paused", begin: dependencyWorld.pauseNodeDaemon, state: healthrules.Unchecked, cause: "which does not answer"},
		{part: healthrules.NodeDaemon, how: "behind a hanging kubelet", begin: dependencyWorld.hangKubelet, state: healthrules.Unchecked, cause: "could not be asked", isSlow: true},
		{part: healthrules.NodeDaemon, how: "stopped", begin: dependencyWorld.stopNodeDaemon, state: healthrules.Broken, cause: podevent.NodeDaemonNotReady, isSlow: true},
		{part: healthrules.Controller, how: "paused", begin: dependencyWorld.pauseController, state: healthrules.Unchecked, cause: "the controller does not answer", isSlow: true},
		{part: healthrules.Controller, how: "stopped", begin: dependencyWorld.stopController, state: healthrules.Broken, cause: podevent.ControllerNotReady, isSlow: true},
		{part: healthrules.ServicesDaemon, how: "starting", begin: optionalPod("services", "phase: Pending"), state: healthrules.Starting, cause: "has 0 of 1 pods ready"},
		{part: healthrules.ServicesDaemon, how: "crashing", begin: optionalPod("services", crashing), state: healthrules.Broken, cause: "exited with status 1"},
		{part: healthrules.CRDInstaller, how: "crashing", begin: optionalPod("crd", crashing), state: healthrules.Broken, cause: "exited with status 1"},
		{part: healthrules.DHCPDaemon, how: "crashing", begin: optionalPod("dhcp", crashing), state: healthrules.Broken, cause: "exited with status 1"},
		{part: healthrules.PartName(dependency.Northd), how: "paused while idle", begin: frozen("central/ovn-northd"), state: healthrules.Unchecked, cause: "has no working ovn-northd"},
		{part: healthrules.PartName(dependency.AnnotationKey), how: "deleted", begin: dependencyWorld.deleteAnnotationKey, state: healthrules.Broken, cause: "annotation's key", isSlow: true},
		{part: healthrules.CNIPlugin, how: "misplaced", begin: dependencyWorld.misplacePlugin, state: healthrules.Broken, cause: podevent.PluginNotInstalled},
		{part: healthrules.AdmissionPolicies, how: "unbound", begin: dependencyWorld.deleteBinding, state: healthrules.Broken, cause: "Binding ovn-dhcp-ipam-vm-instances does not exist"},
		{part: healthrules.Networks, how: "invalid with pods", begin: dependencyWorld.spoilUsedNAD, state: healthrules.Broken, cause: podevent.InvalidNetworkConfig},
		{part: healthrules.Networks, how: "invalid without pods", begin: dependencyWorld.addInvalidNAD, state: healthrules.Broken, cause: podevent.InvalidNetworkConfig, isTenants: true},
		{part: healthrules.Networks, how: "misspelled", begin: selecting("lna", ""), state: healthrules.Broken, cause: podevent.NetworkNotFound, isTenants: true},
		{part: healthrules.Workloads, how: "with an impossible name", begin: selecting(`[{"name": "lan%"}]`, ""), state: healthrules.Broken, cause: "lan%", isTenants: true},
		{part: healthrules.Policies, how: "invalid", begin: applied(invalidShopPolicy), state: healthrules.Broken, cause: podevent.InvalidPolicy, isTenants: true},
		{part: healthrules.Grants, how: "invalid", begin: applied(grantForMissingNAD), state: healthrules.Broken, cause: podevent.InvalidGrant},
		{part: healthrules.Workloads, how: "with an unreadable selection", begin: selecting(`[{"name": lan}]`, ""), state: healthrules.Broken, cause: podevent.InvalidNetworkSelection, isTenants: true},
		{part: healthrules.Workloads, how: "refused", begin: dependencyWorld.askForInvalidMAC, state: healthrules.Broken, cause: "mac", isTenants: true},
		{part: healthrules.Workloads, how: "failing", begin: selecting("default/lan", "the plugin has crashed"), state: healthrules.Broken, cause: "the plugin has crashed"},
	}
	for _, fault := range slices.CompactFunc(slices.Clone(dependencyFaults), func(a, b dependencyFault) bool { return a.name == b.name }) {
		faults = append(faults, partFault{
			part: healthrules.PartName(fault.name), how: fault.how, begin: fault.withWork, state: healthrules.Broken, cause: fault.name.Problem(), isSlow: true,
		})
	}
	return faults
}

// TestHealthOfEachPart goes through the table of parts in one cluster, and repairs each fault before the next.
func TestHealthOfEachPart(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	keepSetup(t, "its world sets the form")
	faults := partFaults()
	for _, name := range healthrules.PartNames() {
		if !slices.ContainsFunc(faults, func(f partFault) bool { return f.part == name }) {
			t.Errorf("no row breaks the part %s", name)
		}
	}
	w := newDependencyWorld(t)
	w.stopsDaemons = true
	w.attachMember("default", "running", 0, nil)
	w.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: shop}}`)
	w.waitForHealthy()
	for _, fault := range faults {
		if !fault.isSlow || testenv.AllCases(t) {
			w.testPartFault(fault)
		}
	}
}

func (w dependencyWorld) testPartFault(fault partFault) {
	w.t.Logf("%s is %s", fault.part, fault.how)
	repair := sync.OnceFunc(fault.begin(w))
	defer repair()
	var args []string
	if fault.isTenants {
		args = []string{"-n", "shop"}
	}
	began := time.Now()
	poll.Eventually(w.t, func() error { return fault.check(w.health(args...)) })
	w.t.Logf("health has named it after %v", time.Since(began).Round(time.Second))
	if fault.isTenants {
		poll.Eventually(w.t, func() error {
			h, hasFailed := w.health()
			if hasFailed || !slices.Equal(h.NamespacesWithMistakes, []string{"shop"}) || !strings.Contains(firstCause(h), fault.cause) {
				return fmt.Errorf("health must list the mistake of shop, and succeed: %+v", h)
			}
			return nil
		})
	}
	repair()
	poll.Eventually(w.t, func() error {
		if h, hasFailed := w.health(); hasFailed || len(h.Findings) > 0 {
			return fmt.Errorf("after the repair: %+v", h)
		}
		return nil
	})
}

// health returns the JSON of that command, and whether its exit status is not 0.
func (w kubeWorld) health(args ...string) (h healthrules.Health, hasFailed bool) {
	out, err := w.runProduct(append([]string{"health", "-o", "json"}, args...)...)
	w.must(json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{\n")):])).Decode(&h))
	return h, err != nil
}

func (fault partFault) check(h healthrules.Health, hasFailed bool) error {
	want := map[healthrules.PartState]healthrules.HealthState{
		healthrules.Broken: healthrules.Unhealthy, healthrules.Starting: healthrules.NotReady, healthrules.Unchecked: healthrules.HealthUnknown,
	}[fault.state]
	hasPart := slices.Contains(h.Parts, healthrules.Part{Name: fault.part, State: fault.state})
	if !hasFailed || h.State != want || !hasPart || !strings.Contains(firstCause(h), fault.cause) {
		return fmt.Errorf("%s is %s: health must fail with the state %s, call it %s, and begin with %q: %+v", fault.part, fault.how, want, fault.state, fault.cause, h)
	}
	return nil
}

func firstCause(h healthrules.Health) string {
	if len(h.Findings) > 0 {
		return h.Findings[0].Reason + ": " + h.Findings[0].Message()
	}
	return slices.Concat(h.Pending, h.Unread, []string{""})[0]
}

// withWork begins the fault. If a daemon must have work to notice it, that is a new pod.
func (fault dependencyFault) withWork(w dependencyWorld) func() {
	if !fault.needsWork {
		return fault.begin(w)
	}
	var adds []site.Call
	for _, namespace := range []string{"default", "shop"} { // One namespace's webhook leaves the daemon ready.
		name := namespace + "-" + string(fault.name)
		adds = append(adds, w.prepareAdd(w.Pod(namespace, name, 0, "uid-"+name), w.lan))
	}
	repair := fault.begin(w)
	for _, add := range adds {
		w.addUntilItWorks(add)
	}
	return repair
}

func (w dependencyWorld) pauseNodeDaemon() func() {
	w.must(w.SignalNode(0, syscall.SIGSTOP))
	return func() { w.must(w.SignalNode(0, syscall.SIGCONT)) }
}

func (w dependencyWorld) stopNodeDaemon() func() {
	w.must(w.StopNode(0, syscall.SIGKILL))
	return func() { w.must(w.StartNode(w.t.Context(), 0)) }
}

func (w dependencyWorld) pauseController() func() {
	w.must(w.SignalController(w.LastController(), syscall.SIGSTOP))
	return func() { w.must(w.SignalController(w.LastController(), syscall.SIGCONT)) }
}

func (w dependencyWorld) stopController() func() {
	w.must(w.StopController(w.LastController(), syscall.SIGTERM))
	return func() {
		w.must(w.StartController())
		w.serveExec(0)
	}
}

// hangKubelet also checks that status blames no daemon, and still shows the pod's port.
func (w dependencyWorld) hangKubelet() func() {
	release := make(chan struct{})
	w.serveAsKubelet(0, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	if out, _ := w.runProduct("status"); !strings.Contains(out, "could not be asked") || strings.Contains(out, "does not answer") || !strings.Contains(out, " address ") {
		w.t.Errorf("status:\n%s", out)
	}
	return func() {
		close(release)
		w.serveExec(0)
	}
}

const crashing = `phase: Running, containerStatuses: [{name: c, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}}]`

// optionalPod adds the pod of an optional daemon, with a status that a kubelet would write.
func optionalPod(daemon, status string) breakage {
	return func(w dependencyWorld) func() {
		pod := w.Pod(site.Namespace, daemon+"-node1", 0, "")
		w.runAsDaemon(pod, daemon, false, false)
		w.patchStatus(pod, status)
		return func() { w.must(w.Delete("pod", pod.Namespace, pod.Name)) }
	}
}

func (w kubeWorld) patchStatus(pod *corev1.Pod, status string) {
	patch, err := yaml.YAMLToJSON([]byte("status: {" + status + "}"))
	w.must(err)
	_, err = w.api.Client.CoreV1().Pods(pod.Namespace).Patch(w.t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	w.must(err)
}

// deleteAnnotationKey leaves the node daemon like one on a new node. The controller records the key again when it starts.
func (w dependencyWorld) deleteAnnotationKey() func() {
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.api.Client.CoreV1().ConfigMaps(site.Namespace).Delete(w.t.Context(), installation.ConfigMap, metav1.DeleteOptions{}))
	w.must(os.Remove(filepath.Join(w.StateDir(0), "installation.json")))
	started := make(chan error, 1)
	go func() { started <- w.StartNode(w.t.Context(), 0) }()
	return func() {
		w.stopController()()
		w.must(<-started)
	}
}

// thickMultus looks for plugins in the directory of k3s.
const thickMultus = `{apiVersion: v1, kind: ConfigMap, metadata: {name: multus, namespace: kube-system},
  data: {daemon-config.json: '{"binDir": "/var/lib/rancher/k3s/data/cni"}'}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: multus, namespace: kube-system}, spec: {selector: {matchLabels: {app: multus}},
  template: {metadata: {labels: {app: multus}}, spec: {
    containers: [{name: multus, image: multus, command: [/usr/src/multus-cni/bin/multus-daemon], volumeMounts: [
      {name: settings, mountPath: /etc/cni/net.d/multus.d}, {name: plugins, mountPath: /host/opt/cni/bin}]}],
    volumes: [{name: settings, configMap: {name: multus}}, {name: plugins, hostPath: {path: /var/lib/rancher/k3s/data/cni}}]}}}}`

// misplacePlugin gives the node daemon's pod a directory for the plugin in which Multus doesn't look.
func (w dependencyWorld) misplacePlugin() func() {
	pod := w.Pod(site.Namespace, "node-node1", 0, "")
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	pod.Spec.InitContainers = []corev1.Container{{Name: "install", Image: "none", VolumeMounts: []corev1.VolumeMount{{Name: "cni-bin", MountPath: "/host/opt/cni/bin"}}}}
	pod.Spec.Volumes = []corev1.Volume{{Name: "cni-bin", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/opt/cni/bin"}}}}
	w.runAsDaemon(pod, "node", true, true)
	return applied(thickMultus)(w)
}

func (w dependencyWorld) deleteBinding() func() {
	w.applyFile("../../deploy/base/admission-kubevirt.yaml")
	w.waitForHealthy()
	bindings := w.api.Client.AdmissionregistrationV1().ValidatingAdmissionPolicyBindings()
	binding, err := bindings.Get(w.t.Context(), "ovn-dhcp-ipam-vm-instances", metav1.GetOptions{})
	w.must(err)
	w.must(bindings.Delete(w.t.Context(), binding.Name, metav1.DeleteOptions{}))
	return func() {
		binding.ObjectMeta = metav1.ObjectMeta{Name: binding.Name}
		_, err := bindings.Create(w.t.Context(), binding, metav1.CreateOptions{})
		w.must(err)
	}
}

func (w dependencyWorld) spoilUsedNAD() func() {
	w.putFurtherNAD("default", "lan", map[string]any{"vlanID": 5000})
	return func() { w.must(w.PutNetwork(w.lan)) }
}

func (w dependencyWorld) addInvalidNAD() func() {
	w.putFurtherNAD("shop", "invalid", map[string]any{"name": "invalid", "vlanID": 5000})
	return func() { w.must(w.Delete("nad", "shop", "invalid")) }
}

const (
	invalidShopPolicy = `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
  metadata: {namespace: shop, name: typo, annotations: {k8s.v1.cni.cncf.io/policy-for: default/lan}},
  spec: {podSelector: {}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 10.0.0.0/33}}]}]}}`
	grantForMissingNAD = `{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: audit},
  spec: {network: {networkAttachmentDefinition: default/lna}, namespaces: [default], portSecurity: Audit}}`
)

// applied creates some objects, and its repair deletes them.
func applied(stream string) breakage {
	return func(w dependencyWorld) func() {
		w.apply(stream)
		return func() {
			for doc := range strings.SplitSeq(stream, "\n---\n") {
				var object metav1.PartialObjectMetadata
				w.must(yaml.Unmarshal([]byte(doc), &object))
				resource := w.api.Dynamic.Resource(kube.ResourceOf(object.GroupVersionKind()))
				w.must(resource.Namespace(object.Namespace).Delete(w.t.Context(), object.Name, metav1.DeleteOptions{}))
			}
		}
	}
}

// selecting adds a pod in the namespace shop that has not started. failure is the error of its sandbox, or "" for that of Multus.
func selecting(selection, failure string) breakage {
	return func(w dependencyWorld) func() {
		pod := w.Pod("shop", "new", 0, "")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: selection}
		w.must(w.PutPod(pod))
		return w.failSandbox(pod, errors.New(cmp.Or(failure, "Multus can't find the network")))
	}
}

// failSandbox does what the kubelet does after a failed ADD, and returns a function that deletes the pod.
func (w dependencyWorld) failSandbox(pod *corev1.Pod, failure error) func() {
	pod, err := w.GetPod(pod.Namespace, pod.Name)
	w.must(err)
	w.patchStatus(pod, "phase: Pending")
	_, err = w.api.Client.CoreV1().Events(pod.Namespace).Create(w.t.Context(), sandboxEvent(pod, w.lan, failure), metav1.CreateOptions{})
	w.must(err)
	return func() { w.must(w.Delete("pod", pod.Namespace, pod.Name)) }
}

func (w dependencyWorld) askForInvalidMAC() func() {
	pod := w.Pod("shop", "refused", 0, "uid-refused")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"namespace": "default", "name": "lan", "mac": "01:00:5e:00:00:01"}]`}
	_, failure := w.CNI(w.t.Context(), 0, w.prepareAdd(pod, w.lan))
	if failure == nil {
		w.t.Fatal("a pod has started with a multicast MAC address")
	}
	return w.failSandbox(pod, failure)
}
