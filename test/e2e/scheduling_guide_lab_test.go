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
	const page = "docs/guides/scheduling.md"
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.addSiteVLAN(100)
	worldNode{w.world, 1}.removeVLAN()
	blocks := w.manifestsOn(page)

	w.apply(strings.Replace(blocks[0], "physnet.100", "office", 1))
	w.waitForWarning("NetworkAttachmentDefinition", "office", podevent.WrongResourceName, "must be ovn-dhcp-ipam.io/physnet.100")

	w.apply(blocks[0])
	w.waitForManual(manual.Output{Page: page, Command: "kubectl ovn-dhcp health", Only: []string{"^Offered"}, Await: []string{"by node1; not by node2 (CutOff)"}})

	_, err := w.api.Client.CoreV1().Nodes().Patch(t.Context(), "node1", types.MergePatchType, []byte(`{"spec": {"unschedulable": true}}`), metav1.PatchOptions{})
	w.must(err)
	w.apply(blocks[1])
	w.waitForManual(manual.Output{Page: page, Command: "kubectl ovn-dhcp trace pod/printer", Only: []string{"NoNodeForNetwork"}, Await: []string{"NoNodeForNetwork"}}, w.socketArgs(0)...)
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
