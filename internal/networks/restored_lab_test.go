// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package networks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const createdInLab = "NetworkAttachmentDefinition has been created in following namespaces: [lab]"

// backUp creates a network and deletes it again. It returns the NAD as a backup has it, with its owner.
func (c cluster) backUp(name string) *podnet.NetworkAttachmentDefinition {
	c.t.Helper()
	c.network(name, "cameras", "two")
	c.says(name, "True", podevent.NetworkAttachmentDefinitionCreated, createdInLab)
	nad := c.nadsNow()["lab/"+name]
	c.delete(clusterwideResource(), "", name)
	c.awaitGone(name, "lab/"+name)
	return nad
}

// asVelero changes a NAD as Velero's resetMetadata and addRestoreLabels do. Finalizers stay.
func asVelero(nad *podnet.NetworkAttachmentDefinition) *podnet.NetworkAttachmentDefinition {
	nad.OwnerReferences = nil
	nad.Labels["velero.io/backup-name"] = "nightly"
	return nad
}

func (c cluster) restoreNAD(nad *podnet.NetworkAttachmentDefinition) metav1.Object {
	c.t.Helper()
	nad.UID = ""
	nad.ResourceVersion = ""
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(nad)
	c.must(err)
	created, err := c.Dynamic.Resource(nadResource()).Namespace(nad.Namespace).Create(c.t.Context(), &unstructured.Unstructured{Object: object}, metav1.CreateOptions{})
	c.must(err)
	return created
}

// awaitGone waits until networks ("name") and NADs ("namespace/name") are gone.
func (c cluster) awaitGone(names ...string) {
	c.t.Helper()
	c.eventually(func() string {
		versions := c.versions()
		for _, name := range names {
			if versions[name] != "" {
				return name + " still exists"
			}
		}
		return ""
	})
}

// settle returns when the controller has worked on all earlier changes of NADs: it has one worker, and
// has then seen a later one.
func (c cluster) settle() {
	c.t.Helper()
	c.network("marker", "cameras", "two")
	c.says("marker", "True", podevent.NetworkAttachmentDefinitionCreated, createdInLab)
	c.delete(nadResource(), "lab", "marker")
	c.says("marker", "False", podevent.NetworkAttachmentDefinitionDeleted, "NetworkAttachmentDefinition are being deleted: [lab/marker]")
	c.delete(clusterwideResource(), "", "marker")
	c.awaitGone("marker")
}

// TestRestoredNADIsAdopted restores a NAD that a pod uses, before or after its network.
func TestRestoredNADIsAdopted(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.namespace("lab", "two")
	stop := c.controller()
	for _, test := range []struct {
		name                     string
		keepsOwner, networkFirst bool
	}{
		{"no-owner-nad-first", false, false},
		{"no-owner-network-first", false, true},
		{"stale-owner-nad-first", true, false},
		{"stale-owner-network-first", true, true},
	} {
		backup := c.backUp(test.name)
		if !test.keepsOwner {
			backup = asVelero(backup)
		}
		c.pod("lab", "cam", test.name)
		var restored metav1.Object
		if test.networkFirst {
			stop() // or it would create the NAD
			c.network(test.name, "cameras", "two")
			restored = c.restoreNAD(backup)
			stop = c.controller()
		} else {
			restored = c.restoreNAD(backup)
			c.settle()
			c.network(test.name, "cameras", "two")
		}
		c.says(test.name, "True", podevent.NetworkAttachmentDefinitionCreated, createdInLab)
		nad := c.nadsNow()["lab/"+test.name]
		if nad.UID != restored.GetUID() || !metav1.IsControlledBy(nad, c.networks()[test.name]) {
			t.Errorf("%s: NAD = %+v, want UID %s and the network as its owner", test.name, nad.ObjectMeta, restored.GetUID())
		}
		c.delete(pods(), "lab", "cam")
		c.delete(clusterwideResource(), "", test.name)
		c.awaitGone(test.name, "lab/"+test.name)
	}
}

// TestUnclaimedNAD checks NADs that no network takes back.
func TestUnclaimedNAD(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.namespace("lab", "two")
	c.controller()
	for _, test := range []struct {
		name       string
		floor      string // that the network selects; "" for no network
		old, new   string // a change of the configuration
		unlabelled bool
		keepsOwner bool
		released   bool
	}{
		{name: "no-network", released: true},
		{name: "not-selected", floor: "one", released: true},
		{name: "other-physical-network", floor: "two", old: "plant floor", new: "office", released: true},
		{name: "tenant-name", floor: "two", old: "cluster_udn_", new: "mine_"},
		{name: "tenant-unlabelled", floor: "two", unlabelled: true},
		{name: "other-plugin", floor: "two", old: "ovn-k8s-cni-overlay", new: "ovn-dhcp"},
		{name: "ovnk", floor: "two", old: `"ipam":{"type":"dhcp"},`},
		{name: "ovnk-stale-owner", old: `"ipam":{"type":"dhcp"},`, keepsOwner: true},
	} {
		key := "lab/" + test.name
		backup := c.backUp(test.name)
		backup.Spec.Config = strings.Replace(backup.Spec.Config, test.old, test.new, 1)
		if !test.keepsOwner {
			backup = asVelero(backup)
		}
		if test.unlabelled {
			delete(backup.Labels, cudn.Label)
		}
		restored := c.restoreNAD(backup)
		if test.floor != "" {
			c.network(test.name, "cameras", test.floor)
		}
		c.settle()
		if c.versions()[key] != restored.GetResourceVersion() {
			t.Fatalf("%s was changed: %+v", key, c.nadsNow()[key])
		}
		c.delete(nadResource(), "lab", test.name)
		c.settle()
		c.eventually(func() string {
			nad := c.nadsNow()[key]
			held := nad != nil && nad.UID == restored.GetUID() && slices.Contains(nad.Finalizers, cudn.Finalizer)
			if held == test.released {
				return fmt.Sprintf("%s: released = %v, want %v", key, !held, test.released)
			}
			return ""
		})
	}
}

// TestInvalidNetworkIsDeleted checks that an invalid network holds up neither its own deletion nor its NADs'.
func TestInvalidNetworkIsDeleted(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.namespace("lab", "two")
	c.namespace("yard", "two")
	c.controller()
	for _, test := range []struct{ name, patch, problem string }{
		{"selector", `{"spec":{"namespaceSelector":{"matchExpressions":[{"key":"a","operator":"Near"}]}}}`,
			`spec.namespaceSelector: "Near" is not a valid label selector operator`},
		{"annotation", `{"metadata":{"annotations":{"ovn-dhcp-ipam/ipv6":"yes"}}}`,
			`annotation ovn-dhcp-ipam/ipv6: Invalid value: "yes": must be one of ` + strings.Join(podnet.IPv6Modes(), ", ")},
	} {
		c.network(test.name, "cameras", "two")
		c.says(test.name, "True", podevent.NetworkAttachmentDefinitionCreated, "NetworkAttachmentDefinition has been created in following namespaces: [lab, yard]")
		_, err := c.Dynamic.Resource(clusterwideResource()).Patch(t.Context(), test.name, types.MergePatchType, []byte(test.patch), metav1.PatchOptions{})
		c.must(err)
		c.says(test.name, "False", podevent.NetworkAttachmentDefinitionSyncError, test.problem+"; until you fix this, no NetworkAttachmentDefinition is created or updated")
		c.delete(nadResource(), "yard", test.name)
		c.awaitGone("yard/" + test.name)
		if nad := c.nadsNow()["lab/"+test.name]; nad == nil || nad.DeletionTimestamp != nil {
			t.Errorf("an invalid %s has cost namespace lab its NAD", test.name)
		}
		c.delete(clusterwideResource(), "", test.name)
		c.awaitGone(test.name, "lab/"+test.name)
	}
}
