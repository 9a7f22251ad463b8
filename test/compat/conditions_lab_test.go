// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/tools/txtar"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const policyKind, qosKind = "MultiNetworkPolicy", "NetworkQoS"

// TestStoredConditions upgrades the zone that collects the conditions of two zones. Of the other zone there is only the
// Lease that the release has written.
func TestStoredConditions(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	forEachFormat(t, "stored-conditions.txtar", recordConditions, func(t *testing.T, _ string, archive []byte) {
		files := parseRecording(archive)
		c := newZonedCluster(t)
		policy := decodeAll[*unstructured.Unstructured](t, files[policyKind])[0]
		qos := decodeAll[*unstructured.Unstructured](t, files[qosKind])[0]
		leases := files["Lease"]
		for _, recorded := range []*unstructured.Unstructured{policy, qos} {
			leases = bytes.ReplaceAll(leases, []byte(recorded.GetUID()), []byte(c.create(recorded).GetUID()))
		}
		for _, lease := range decodeAll[*unstructured.Unstructured](t, leases) {
			c.create(lease)
		}
		names := c.leaseNames()
		// The QoS gets no status, as if the collector had been stopped before it wrote the zones' verdicts.
		c.patch(policy, map[string]any{"status": policy.Object["status"]}, "status")
		c.patch(policy, map[string]any{"metadata": map[string]any{"managedFields": policy.GetManagedFields()}})

		c.startController(checkout, "node1")
		c.awaitConditions(qosKind, conditionFacts(t, qos))
		if diff := cmp.Diff(policy.Object["status"], c.list(policyKind)[0].Object["status"]); diff != "" {
			t.Errorf("status of the policy (-recorded +now):\n%s", diff)
		}

		c.patch(policy, map[string]any{"spec": map[string]any{"egress": nil}})
		want := conditionFacts(t, policy)
		want[0].ObservedGeneration++
		c.awaitConditions(policyKind, want)
		if got := c.leaseNames(); !slices.Equal(got, names) {
			t.Errorf("Leases = %v, want %v", got, names)
		}
	})
}

// recordConditions runs a release's controllers in two zones, and returns their Leases and the objects with their conditions.
func recordConditions(t *testing.T, source string) []byte {
	c := newZonedCluster(t)
	c.createFromYAML(string(readFile(t, "testdata/objects/policy.yaml")))
	c.createFromYAML(string(readFile(t, "testdata/objects/qos.yaml")))
	for i, zone := range []string{"node1", "node2"} {
		c.startController(source, zone)
		for _, kind := range []string{policyKind, qosKind} {
			poll.Eventually(t, poll.True("the condition of "+zone+" in the "+kind, func() bool {
				return len(conditionFacts(t, c.list(kind)[0])) == i+1
			}))
		}
	}
	var files []txtar.File
	for _, kind := range []string{policyKind, qosKind, "Lease"} {
		files = append(files, txtar.File{Name: kind, Data: encodeAll(t, c.list(kind))})
	}
	return txtar.Format(&txtar.Archive{Files: files})
}

// zonedCluster is an API server with two nodes and the network lan. All objects are in the namespace default.
type zonedCluster struct {
	*kube.ControlPlane
	t *testing.T
}

func newZonedCluster(t *testing.T) zonedCluster {
	c := zonedCluster{kube.New(t, kube.Options{}), t}
	must(t, c.InstallCRDs(t.Context()))
	for _, name := range []string{"node1", "node2"} {
		c.createFromYAML(fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}}", name))
	}
	const config = `{"cniVersion": "1.0.0", "name": "lan", "type": "ovn-dhcp", "netAttachDefName": "default/lan", "topology": "localnet", "ipam": {"type": "dhcp"}}`
	c.createFromYAML(fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: lan}, spec: {config: %q}}", config))
	return c
}

// startController starts the controller of a source tree for a zone, with databases of its own.
func (c zonedCluster) startController(source, zone string) {
	l := lab.New(c.t, lab.Options{})
	kubeconfig, err := c.Kubeconfig(zone, "system:masters")
	must(c.t, err)
	cmd := shipped.Command(c.t.Context(), filepath.Join(commands(c.t, source), "ovn-dhcp-ipam"), "controller", "--kubeconfig", kubeconfig,
		"--nb", l.NB, "--zone", zone, "--plugin-type=ovn-dhcp", "--networks=false", "--leader-elect=false",
		"--leader-elect-resource-namespace=default", "--socket", filepath.Join(l.Dir, "controller.sock"))
	process, err := lab.StartProcess(cmd, filepath.Join(l.Dir, "controller.log"))
	must(c.t, err)
	c.t.Cleanup(func() { <-process.Ended })
}

func (c zonedCluster) resource(kind string) dynamic.ResourceInterface {
	if kind == "Node" {
		return c.Dynamic.Resource(schema.GroupVersionResource{Version: "v1", Resource: "nodes"})
	}
	resources := map[string]schema.GroupVersionResource{
		policyKind:                    {Group: "k8s.cni.cncf.io", Version: "v1beta1", Resource: "multi-networkpolicies"},
		qosKind:                       {Group: "k8s.ovn.org", Version: "v1alpha1", Resource: "networkqoses"},
		"Lease":                       {Group: "coordination.k8s.io", Version: "v1", Resource: "leases"},
		"NetworkAttachmentDefinition": {Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"},
	}
	return c.Dynamic.Resource(resources[kind]).Namespace("default")
}

func (c zonedCluster) createFromYAML(text string) {
	var object unstructured.Unstructured
	must(c.t, yaml.Unmarshal([]byte(text), &object))
	c.create(&object)
}

// create creates a copy of an object, which gets a new UID and no status.
func (c zonedCluster) create(object *unstructured.Unstructured) *unstructured.Unstructured {
	object = object.DeepCopy()
	object.SetResourceVersion("")
	created, err := c.resource(object.GetKind()).Create(c.t.Context(), object, metav1.CreateOptions{})
	must(c.t, err)
	return created
}

func (c zonedCluster) patch(object *unstructured.Unstructured, change any, subresource ...string) {
	_, err := c.resource(object.GetKind()).Patch(c.t.Context(), object.GetName(), types.MergePatchType, encodeAll(c.t, []any{change}), metav1.PatchOptions{}, subresource...)
	must(c.t, err)
}

// list returns the objects of a kind, except the Leases that are about stored leases.
func (c zonedCluster) list(kind string) (objects []*unstructured.Unstructured) {
	list, err := c.resource(kind).List(c.t.Context(), metav1.ListOptions{LabelSelector: "!" + storedlease.Key})
	must(c.t, err)
	for _, object := range list.Items {
		objects = append(objects, &object)
	}
	return objects
}

func (c zonedCluster) leaseNames() (names []string) {
	for _, lease := range c.list("Lease") {
		names = append(names, lease.GetName())
	}
	return names
}

func (c zonedCluster) awaitConditions(kind string, want []conditionFact) {
	c.t.Helper()
	poll.Eventually(c.t, poll.Missing(func() string { return cmp.Diff(want, conditionFacts(c.t, c.list(kind)[0])) }))
}

// conditionFact is the part of a condition that scripts wait for.
type conditionFact struct {
	Type, Status, Reason string
	ObservedGeneration   int
}

// conditionFacts returns an object's conditions, sorted by type.
func conditionFacts(t *testing.T, object *unstructured.Unstructured) []conditionFact {
	conditions, _, err := unstructured.NestedSlice(object.Object, "status", "conditions")
	must(t, err)
	facts := decodeAll[conditionFact](t, encodeAll(t, conditions))
	slices.SortFunc(facts, func(a, b conditionFact) int { return strings.Compare(a.Type, b.Type) })
	return facts
}
