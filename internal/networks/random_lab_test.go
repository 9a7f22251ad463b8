// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package networks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// TestRandomChanges changes everything at random while two controllers run. In the end each selected namespace must
// have its NAD, and no other namespace may have one. A controller that starts then must write nothing.
func TestRandomChanges(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	stops := []func(){c.controller(), c.controller()}
	random := rand.New(rand.NewPCG(seed.FromEnv(t), 0))
	pick := func(of ...string) string { return of[random.IntN(len(of))] }
	namespace := func() string { return pick("a", "b", "c", "d") }
	network := func() string { return pick("east", "west") }
	for _, name := range []string{"a", "b", "c", "d"} {
		c.namespace(name, pick("one", "two"))
	}
	steps := []func(){
		func() { c.namespace(namespace(), pick("one", "two")) },
		func() { c.delete(clusterwideResource(), "", network()) },
		func() {
			name := network()
			if there := c.networks()[name]; there == nil || there.DeletionTimestamp == nil {
				c.network(name, pick("cameras", "doors"), pick("one", "two"))
			}
		},
		func() { // a user changes a NAD
			patch := pick(`{"spec":{"config":"{}"}}`, `{"metadata":{"labels":null}}`, `{"metadata":{"annotations":{"mine":"too"}}}`)
			_, err := c.Dynamic.Resource(nadResource()).Namespace(namespace()).Patch(t.Context(), network(), types.MergePatchType, []byte(patch), metav1.PatchOptions{})
			if !apierrors.IsNotFound(err) {
				c.must(err)
			}
		},
		func() {
			if namespace, name, nad := namespace(), "pod-"+network(), network(); random.IntN(2) == 0 {
				c.delete(pods(), namespace, name)
				c.pod(namespace, name, nad)
			} else {
				c.delete(pods(), namespace, name)
			}
		},
	}
	for range 150 {
		steps[random.IntN(len(steps))]()
	}
	for _, name := range []string{"a", "b", "c", "d"} {
		for _, pod := range []string{"pod-east", "pod-west"} {
			c.delete(pods(), name, pod)
		}
	}
	c.eventually(c.outOfStep)
	for _, stop := range stops {
		stop()
	}

	before := c.versions()
	c.controller()
	// The controller may come to the first new network before the old ones, but not to the second.
	for _, name := range []string{"first", "second"} {
		c.network(name, "cameras", "three")
		c.says(name, "True", podevent.NetworkAttachmentDefinitionCreated, "NetworkAttachmentDefinition has been created in following namespaces: []")
	}
	after := c.versions()
	delete(after, "first")
	delete(after, "second")
	if !maps.Equal(before, after) {
		t.Errorf("a controller that begins changes what is in step: %v, before: %v", after, before)
	}
}

// outOfStep returns a difference between the networks and their NADs or conditions, or "" if there is none.
func (c cluster) outOfStep() string {
	namespaces, err := c.Client.CoreV1().Namespaces().List(c.t.Context(), metav1.ListOptions{})
	c.must(err)
	nads := c.nadsNow()
	for name, network := range c.networks() {
		if network.DeletionTimestamp != nil {
			return name + " is being deleted"
		}
		var selected []string
		for _, namespace := range namespaces.Items {
			if namespace.Labels["floor"] != network.Spec.NamespaceSelector.MatchLabels["floor"] {
				continue
			}
			selected = append(selected, namespace.Name)
			want := cudn.Render(network, namespace.Name, "ovn-k8s-cni-overlay")
			nad := nads[namespace.Name+"/"+name]
			if nad == nil {
				return name + " has no NAD in " + namespace.Name
			}
			if _, changed := restore(nad, want); changed || nad.DeletionTimestamp != nil || !metav1.IsControlledBy(nad, network) {
				return fmt.Sprintf("NAD of %s in %s: %+v", name, namespace.Name, nad)
			}
			delete(nads, namespace.Name+"/"+name)
		}
		condition := meta.FindStatusCondition(network.Status.Conditions, networkCreated)
		if want := (outcome{namespaces: selected}).condition(); condition == nil || condition.Message != want.Message {
			return fmt.Sprintf("condition of %s: %+v, want %q", name, condition, want.Message)
		}
	}
	if len(nads) > 0 {
		return fmt.Sprintf("NADs that nobody wants: %v", slices.Collect(maps.Keys(nads)))
	}
	return ""
}

// versions returns the resource versions of all networks and NADs.
func (c cluster) versions() map[string]string {
	out := map[string]string{}
	for name, network := range c.networks() {
		out[name] = network.ResourceVersion
	}
	for name, nad := range c.nadsNow() {
		out[name] = nad.ResourceVersion
	}
	return out
}
