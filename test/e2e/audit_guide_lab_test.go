// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestImportGuide follows docs/guides/import-vms.md from the network to Enforce, with its own manifests and commands.
func TestImportGuide(t *testing.T) {
	t.Parallel()
	const page = "docs/guides/import-vms.md"
	w := newKubeWorld(t, site.Options{Form: string(installation.InPlace)})
	manifests := w.yamlBlocksOf(page)
	var nad struct{ Spec struct{ Config string } }
	w.must(yaml.Unmarshal([]byte(manifests[0]), &nad))
	w.lan = site.Network{Namespace: "default", Name: "servers"}
	w.must(json.Unmarshal([]byte(nad.Spec.Config), &w.lan.Config))
	w.must(w.PutNetwork(w.lan))
	w.applyGrant(manifests[1])

	pods := w.startStandInVMs()
	addrs := []netip.Addr{w.hostPrefix(20).Addr(), w.hostPrefix(21).Addr()}
	for _, addr := range addrs {
		w.waitForReachable(addr.String())
	}
	pings, _ := w.startPingRounds(addrs)
	w.waitForAuditInManual(manual.Output{Page: page, Command: "kubectl ovn-dhcp audit", Await: []string{"10.1.192.20", "10.1.192.21", "NetworkGrants: 1"}})
	w.waitForAuditInManual(manual.Output{
		Page:    page,
		Command: "kubectl ovn-dhcp audit --gateway 10.1.192.1 -o yaml",
		Await:   []string{"gateway: 10.1.192.1", "10.1.192.20-10.1.192.21"},
		Varies:  []string{`-[0-9a-f]{6}\b`}, // The hash in the grant's name depends on the namespace.
	})
	w.waitForAdminReport([]string{"status"}, "audit:not-ready -")
	w.waitForAdminReport([]string{"status", "--problems"}, "No attachments")
	w.waitForAdminReport(append([]string{"trace", "vm/db"}, w.socketArgs(0)...), "with Enforce: port security drops the frames from 10.1.192.20", "allow adoption")

	if out, err := w.auditCommand("-o", "yaml").CombinedOutput(); !strings.Contains(string(out), "Warning: no gateway is known in 10.1.192.0/24") {
		t.Errorf("without --gateway, audit ends with %v, and prints:\n%s", err, out)
	}
	proposed := w.runAudit("-o", "yaml")
	w.applyGrant(proposed)
	for _, pod := range pods {
		w.waitForAuditState(pod, assess.AuditReady)
	}
	w.eventually(func() string {
		if out := w.runAudit(); !strings.Contains(out, "Ready for Enforce: 2 of 2") {
			return "the audit reports:\n" + out
		}
		return ""
	})
	pings.assertNoLoss("with the grant")

	w.deleteObject("NetworkGrant", "", "audit")
	for _, pod := range pods {
		w.waitForAuditState(pod, "")
	}
	w.waitForStatusWith("--network servers", "10.1.192.20/24 adopted never address -")
	pings.assertNoLoss("with Enforce")
	w.applyGrant(strings.Replace(proposed, "    subnet:", "    gateway: 10.1.192.1\n    subnet:", 1))
	w.waitForAdminReport(append([]string{"trace", "vm/db"}, w.socketArgs(0)...), "gateway answers the node")
	w.waitForAdminReport([]string{"status", "-o", "json"}, `"10.1.192.1"`)
	w.applyGrant(manifests[2])
	pings.assertNoLoss("with the whole range")
}

// waitForAuditInManual compares only the standard output, since a busy machine adds lines of progress.
func (w kubeWorld) waitForAuditInManual(o manual.Output) {
	w.t.Helper()
	manual.Shows(w.t, o, func() string { return w.runAudit(strings.Fields(o.Command)[3:]...) })
}

// startStandInVMs attaches the pods of the example, and runs their scripts with BusyBox's commands.
func (w kubeWorld) startStandInVMs() (pods []*corev1.Pod) {
	w.t.Helper()
	text := manual.ReadInDefault(w.t, "deploy/examples/stand-in-vms.yaml")
	for manifest := range strings.SplitSeq(text, "\n---\n") {
		pod := &corev1.Pod{}
		w.must(yaml.UnmarshalStrict([]byte(manifest), pod))
		pod.Spec.NodeName = w.Lab.Nodes[0].Name
		w.must(w.PutPod(pod))
		netns := w.addNetns(pod.Name)
		w.callCNI(0, w.AttachAs("ADD", pod, w.lan, netns, "net1"))
		script := strings.NewReplacer("ip ", "busybox ip ", "arping ", "busybox arping ").Replace(pod.Spec.Containers[0].Command[2])
		guest := w.Lab.InNetns(w.t.Context(), netns, "busybox", "sh", "-c", script)
		w.must(guest.Start())
		w.t.Cleanup(func() { _ = guest.Wait() }) // The test's context has killed it.
		pods = append(pods, pod)
	}
	return pods
}
