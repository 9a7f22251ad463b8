//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const kubectlTour = "docs/operations/kubectl.md"

// TestHealth follows the tour of the commands, as the administrator of the cluster and of one namespace.
func TestHealth(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	w.assertCommandFails([]string{"health"}, "the state is unknown")
	w.serveExec(0)
	w.createDaemonPod("ovn-dhcp-ipam", "node", true, true)
	w.createDaemonPod("ovn-dhcp-ipam", "controller", true, true)
	for _, name := range []string{"node-x", "controller-x"} {
		patch := `[{"op": "replace", "path": "/spec/containers/0/image", "value": "ovn-dhcp-ipam:v0.11.0-dev"}]`
		_, err := w.api.Client.CoreV1().Pods("ovn-dhcp-ipam").Patch(t.Context(), name, types.JSONPatchType, []byte(patch), metav1.PatchOptions{})
		w.must(err)
	}
	for _, call := range w.preparePods(39) {
		w.callCNI(0, call)
	}
	machine := w.machineOnLAN("db")
	machine.Labels = map[string]string{"app": "db"}
	machine.NICs[0].MAC = "02:00:5e:10:00:07"
	db := w.startVM(machine, 0)
	guest := w.bootGuestOnline(db)
	w.putFurtherNAD("default", "dmz", map[string]any{"name": "dmz", "vlanID": 20})
	w.waitForHealthy()
	w.waitForManual(manual.Output{Page: kubectlTour, Command: "kubectl ovn-dhcp status 0200.5e10.0007", Await: []string{db.addr.String() + " bound"}})
	w.waitForAdminReport(append([]string{"trace", db.addr.Addr().String()}, w.socketArgs(0)...), "pod default/"+db.pod.Name)
	w.testViewOfNamespaceAdmin(db)
	w.testHealthWithInvalidPolicy(guest)
	w.testHealthOfObjects()
}

func (w kubeWorld) waitForHealthy() {
	w.t.Helper()
	if out, err := w.runProduct("health", "--wait", "--timeout", (waitTimeout * 9 / 10).String()); err != nil {
		w.t.Fatalf("health --wait: %v\n%s", err, out)
	}
}

// waitForFailure waits until a command fails and prints some texts.
func (w kubeWorld) waitForFailure(line string, texts ...string) {
	w.t.Helper()
	w.eventually(func() string {
		out, err := w.runProduct(strings.Fields(line)...)
		if err == nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(unwrapped(out), text) }) {
			return fmt.Sprintf("%s: %v, want it to fail with %q:\n%s", line, err, texts, out)
		}
		return ""
	})
}

func (w kubeWorld) testViewOfNamespaceAdmin(db *vm) {
	// These make up the role admin, which stays empty without kube-controller-manager.
	for _, role := range []string{"admin", "edit", "view"} {
		_, err := w.api.Client.RbacV1().RoleBindings("default").Create(w.t.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role},
			RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "system:aggregate-to-" + role},
			Subjects:   []rbacv1.Subject{{Kind: "User", Name: "tenant"}},
		}, metav1.CreateOptions{})
		w.must(err)
	}
	w.waitForAdminReport([]string{"trace", "vm/db", "--as", "tenant"}, "runs virtual machine db", db.addr.String(), "reachability: reachable", "not checked:", "pods/exec")
	// status can read neither the daemons' pods nor the policies, and trace has one line for all that it lacks.
	for command, unread := range map[string]int{"status": 2, "trace": 1} {
		out, err := w.runProduct(command, db.addr.Addr().String(), "--as", "tenant")
		if err != nil || !strings.Contains(out, "searching only namespace default") || !strings.Contains(out, db.pod.Name) || strings.Count(out, "\nnot ") != unread {
			w.t.Errorf("%s by address, as the namespace's administrator: %v\n%s", command, err, out)
		}
	}
	w.waitForFailure("health --as tenant", "the state is unknown", "Workloads:  none seen")
	w.waitForFailure("health --as tenant -n default", "the state is unknown", "Workloads:  40")
}

func (w kubeWorld) testHealthWithInvalidPolicy(guest *lab.Guest) {
	const egress = `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
  metadata: {namespace: default, name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}},
  spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: %s}}]}]}}`
	w.apply(fmt.Sprintf(egress, "db", "10.0.0.0/33"))
	w.eventually(func() string {
		if guest.Command(w.t.Context(), "ping", "-c1", "-w1", w.Lab.Phys.Gateway.String()).Run() == nil {
			return "the invalid policy doesn't block the guest"
		}
		return ""
	})
	w.waitForManual(manual.Output{Page: kubectlTour, Command: "kubectl ovn-dhcp health -n default", Await: []string{"40 (1 in outage)", "1 broken"}, Varies: []string{`v\d+\.\S+`}})
	w.waitForAdminReport([]string{"status", "--problems"}, "virt-launcher-db", "InvalidPolicy")
	w.waitForAdminReport([]string{"status", "--as", "tenant"}, "not read: policies")
	w.waitForAdminReport([]string{"trace", "vm/db", "--as", "tenant"}, "including the policies")

	w.apply(fmt.Sprintf(egress, "all", "0.0.0.0/0"))
	w.waitForGuestOnline(guest)
	w.waitForAdminReport([]string{"status", "--problems"}, "No attachments match")
	w.waitForFailure("health -n default", "AT RISK: InvalidPolicy", "policies 2 (1 broken)")
	w.apply(fmt.Sprintf(egress, "db", "10.0.0.0/8"))
	w.waitForHealthy()
}

func (w kubeWorld) testHealthOfObjects() {
	w.apply(`{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: audit},
  spec: {network: {networkAttachmentDefinition: default/lna}, namespaces: [default], portSecurity: Audit}}`)
	w.putFurtherNAD("default", "rival", map[string]any{"vlanID": 30})
	w.putFurtherNAD("default", "invalid", map[string]any{"name": "invalid", "vlanID": 5000})
	w.waitForFailure("health", "InvalidGrant (grant audit)", "ConflictingNetworkConfig (network default/rival)", "InvalidNetworkConfig (network default/invalid)")
	w.waitForReport(0, []string{"trace", "network", "default/rival", w.sourceFlag, "--controller-socket", w.ControllerSocketFor(0, 0), w.nodeSockets(0)},
		"OUTAGE: ConflictingNetworkConfig (network default/rival)")
	w.deleteObject("NetworkGrant", "", "audit")
	w.putFurtherNAD("default", "rival", nil)
	w.must(w.Delete("nad", "default", "invalid"))
	w.waitForHealthy()

	// Nothing creates this Deployment's pods.
	w.apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {namespace: ovn-dhcp-ipam, name: services}, spec: {selector: {matchLabels: {app: a}},
  template: {metadata: {labels: {app: a, app.kubernetes.io/name: ovn-dhcp-ipam-services}}, spec: {containers: [{name: c, image: none}]}}}}`)
	w.waitForFailure("health -o yaml", "state: not-ready", "ovn-dhcp-ipam-services has 0 of 1 pods ready")
	w.must(w.Delete("pod", "ovn-dhcp-ipam", "node-x"))
	w.waitForFailure("health --wait --timeout 3s", "40 (40 at risk)", "NodeDaemonNotReady (node node1)")
}
