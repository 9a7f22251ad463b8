// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// tenantNamespace is where the user "tenant" has the role edit.
const tenantNamespace = "team"

// apiUser runs kubectl with the rights of a kubeconfig.
type apiUser struct{ kubectl, kubeconfig string }

func newAPIUser(t *testing.T, plane *kube.ControlPlane, name string, groups ...string) apiUser {
	t.Helper()
	kubeconfig, err := plane.Kubeconfig(name, groups...)
	if err != nil {
		t.Fatal(err)
	}
	return apiUser{kube.Tool(t, "kubectl"), kubeconfig}
}

// try runs kubectl with an input. The error includes the output.
func (u apiUser) try(t *testing.T, input string, args ...string) error {
	t.Helper()
	args = append(args, "--kubeconfig", u.kubeconfig, "--cache-dir", u.kubeconfig+".cache")
	cmd := exec.CommandContext(t.Context(), u.kubectl, args...)
	cmd.Stdin = strings.NewReader(input)
	return runCommand(cmd)
}

func (u apiUser) run(t *testing.T, input string, args ...string) {
	t.Helper()
	if err := u.try(t, input, args...); err != nil {
		t.Fatal(err)
	}
}

// addTenant gives a user the role edit in a new namespace. Kubernetes' own controller fills that role.
func addTenant(t *testing.T, plane *kube.ControlPlane, namespace string) (admin, tenant apiUser) {
	t.Helper()
	admin, tenant = newAPIUser(t, plane, "tenants-admin", "system:masters"), newAPIUser(t, plane, "tenant")
	manager := exec.CommandContext(t.Context(), kube.Tool(t, "kube-controller-manager"), "--kubeconfig", admin.kubeconfig,
		"--leader-elect=false", "--secure-port=0", "--controllers=clusterrole-aggregation")
	if err := manager.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = manager.Wait() }) // The end of the test's context kills it.
	admin.run(t, "", "create", "namespace", namespace)
	admin.run(t, "", "create", "rolebinding", "tenant", "--namespace", namespace, "--clusterrole=edit", "--user=tenant")
	for _, verb := range []string{"create", "get"} { // The second comes by way of the role view.
		poll.Eventually(t, func() error { return tenant.try(t, "", "auth", "can-i", verb, "pods", "--namespace", namespace) })
	}
	return admin, tenant
}

// defaultsWorld has the chart with its default values on two nodes, Multus on the first, and a tenant. The network default/lan has IPv6.
type defaultsWorld struct {
	kubeWorld
	admin, tenant apiUser
	multus        *kube.Multus
	// hostsFile has the DHCP server's reservations.
	hostsFile string
}

// quickPod names the tenant's pod that renews its lease every three seconds.
const quickPod = "quick"

func macOnLAN(namespace, pod string) net.HardwareAddr {
	return podnet.DeriveMAC("site", namespace, pod, "default/lan")
}

func newDefaultsWorld(t *testing.T) defaultsWorld {
	t.Helper()
	useChart(t, installation.InPlace, "values.yaml")
	w := defaultsWorld{hostsFile: filepath.Join(t.TempDir(), "hosts")}
	args := append([]string{
		"--dhcp-hostsfile=" + w.hostsFile, "--dhcp-mac=set:quick," + macOnLAN(tenantNamespace, quickPod).String(), "--dhcp-option=tag:quick,option:T1,3",
	}, routerAdvertisementArgs...)
	w.kubeWorld = newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: args}})
	w.enableIPv6(nil)
	w.admin, w.tenant = addTenant(t, w.api, tenantNamespace)
	var err error
	w.multus, err = w.installMultus()
	w.must(err)
	return w
}

func (w defaultsWorld) runCase(name string, test func(defaultsWorld)) {
	w.runSubtest(name, func(own *world) {
		w.world = own
		test(w)
	})
}

// tenantPod returns a pod without capabilities that selects a network.
func (w defaultsWorld) tenantPod(name, network string) *corev1.Pod {
	pod := w.Pod(tenantNamespace, name, 0, "")
	pod.Labels = map[string]string{"app": name}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: network}
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}}
	return pod
}

// createSandbox has a user create a pod, and returns its sandbox before the ADD.
func (w defaultsWorld) createSandbox(user apiUser, pod *corev1.Pod) kube.Sandbox {
	w.t.Helper()
	manifest, err := yaml.Marshal(pod)
	w.must(err)
	user.run(w.t, string(manifest), "create", "--validate=false", "-f", "-")
	return w.sandboxOf(pod.Namespace, pod.Name)
}

// sandboxOf returns an existing pod's sandbox before the ADD.
func (w defaultsWorld) sandboxOf(namespace, name string) kube.Sandbox {
	w.t.Helper()
	stored, err := w.GetPod(namespace, name)
	w.must(err)
	netns := w.addNetns("sandbox-" + namespace + "-" + name)
	return kube.Sandbox{Pod: stored, ContainerID: netns, Netns: w.Lab.NetnsPath(netns)}
}

// runningPod is a pod that Multus has attached.
type runningPod struct {
	*member
	sandbox kube.Sandbox
	netns   string
}

// startSandbox has Multus attach a sandbox. The pod must then reach the gateway by an interface on a NAD.
func (w defaultsWorld) startSandbox(s kube.Sandbox, nad, ifname string) runningPod {
	w.t.Helper()
	_, err := w.multus.Add(w.t.Context(), s)
	w.must(err)
	w.waitForPing(s.ContainerID, "-I", ifname, w.Lab.Phys.Gateway.String())
	e, _ := w.entry(s.Pod, nad)
	addr := netip.MustParseAddr(strings.Fields(w.statusOf(s.Pod, ifname))[0])
	return runningPod{&member{w.openStation(s.ContainerID, ifname, e.MAC, addr), s.Pod}, s, s.ContainerID}
}

// startAs has a user create a pod with one network, and starts it.
func (w defaultsWorld) startAs(user apiUser, pod *corev1.Pod) runningPod {
	w.t.Helper()
	return w.startSandbox(w.createSandbox(user, pod), pod.Annotations[podnet.SelectionAnnotation], "net1")
}

// startNeighbor starts a pod of the namespace finance on default/lan.
func (w defaultsWorld) startNeighbor(name string) runningPod {
	w.t.Helper()
	pod := w.tenantPod(name, "default/lan")
	pod.Namespace = "finance"
	w.apply("{apiVersion: v1, kind: Namespace, metadata: {name: finance}}")
	return w.startAs(w.admin, pod)
}

// startTenantGuest boots a guest in the tenant's namespace. Its pod is KubeVirt's work, so the tenant doesn't create it.
func (w defaultsWorld) startTenantGuest(name string) (*dualGuest, socketHost) {
	w.t.Helper()
	machine := kubevirt.New(tenantNamespace, name, "default/lan")
	machine.Labels = map[string]string{"app": name}
	g := w.bootDualGuest(w.startVM(machine, 0), name)
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
	return g, socketHost{w.world, "guest", w.Lab.NetnsPath(g.Netns), g.vm.addr.Addr()}
}

// assertStartFails checks that Multus can't attach a sandbox, and then cleans up as a runtime does.
func (w defaultsWorld) assertStartFails(s kube.Sandbox, texts ...string) {
	w.t.Helper()
	_, err := w.multus.Add(w.t.Context(), s)
	assertErrorSays(w.t, err, texts...)
	w.must(w.multus.Del(w.t.Context(), s))
}

func assertErrorSays(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

// tenantPolicy returns a policy that isolates a workload of the tenant on default/lan in both directions. rules are further fields.
func tenantPolicy(app, rules string) string {
	spec := fmt.Sprintf("{podSelector: {matchLabels: {app: %s}}, policyTypes: [Ingress, Egress], %s}", app, rules)
	return strings.NewReplacer("namespace: default", "namespace: "+tenantNamespace, "policy-for: lan", "policy-for: default/lan").Replace(policyYAML(app, spec))
}

// reserve replaces the lines of the DHCP server's hostsFile.
func (w defaultsWorld) reserve(lines ...string) {
	w.t.Helper()
	w.must(os.WriteFile(w.hostsFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	w.must(w.Lab.DHCP.Reload())
}
