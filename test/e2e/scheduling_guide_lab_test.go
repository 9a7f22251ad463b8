//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestSchedulingGuide follows the guide with a node that lacks the VLAN. A lab has no scheduler, so its pod stays pending.
func TestSchedulingGuide(t *testing.T) {
	t.Parallel()
	const guide = "scheduling.md"
	const page = "docs/guides/" + guide
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.addSiteVLAN(100)
	worldNode{w.world, 1}.removeVLAN()
	patchNode := func(name, patch string, subresource ...string) {
		_, err := w.api.Client.CoreV1().Nodes().Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}, subresource...)
		w.must(err)
	}
	// Nodes compare themselves only with ready ones, and a lab has no kubelet to report that.
	patchNode("node1", `{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`, "status")
	nad := w.guideObject(guide, "NetworkAttachmentDefinition")

	w.apply(strings.Replace(nad, "physnet.100", "office", 1))
	w.waitForWarning("NetworkAttachmentDefinition", "office", podevent.WrongResourceName, "must be ovn-dhcp-ipam.io/physnet.100")

	w.apply(nad)
	w.waitForManual(manual.Output{Page: page, Command: "kubectl ovn-dhcp health", Only: []string{"^Offered"}, Await: []string{"by node1; not by node2 (CutOff)"}})

	// The API server taints a new Node as not ready, and a lab has no controller that removes the taint.
	patchNode("node2", `{"spec": {"taints": null}}`)
	patchNode("node1", `{"spec": {"unschedulable": true}}`)
	w.apply(w.guideObject(guide, "Pod"))
	w.waitForFailure("trace pod/printer "+strings.Join(w.socketArgs(0), " "), "OUTAGE: NoNodeForNetwork", "on node2, ovn-dhcp-ipam.io/physnet.100 is not offered", "on node1, scheduling is disabled")
	w.waitForAdminReport([]string{"status", "--problems"}, "printer", "NoNodeForNetwork")
	w.waitForFailure("health", "1 in outage", "NoNodeForNetwork (pod default/printer)")
}

// TestClusterNetworkNamesResource annotates a ClusterUserDefinedNetwork whose NADs exist already.
func TestClusterNetworkNamesResource(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{})
	w.declareNetwork("office")
	networks := w.api.Dynamic.Resource(v1.GroupVersion().WithResource("clusteruserdefinednetworks"))
	const patch = `{"metadata": {"annotations": {"k8s.v1.cni.cncf.io/resourceName": "ovn-dhcp-ipam.io/physnet.untagged"}}}`
	_, err := networks.Patch(t.Context(), "lan", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	w.must(err)
	w.waitForAdminReport([]string{"health"}, "ovn-dhcp-ipam.io/physnet.untagged by node1")
}
