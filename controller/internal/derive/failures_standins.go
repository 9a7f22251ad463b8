// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An object that causes a panic is replaced by a stand-in, which is what the State would hold if the object were invalid.
// So the rules for bad input apply, which keep existing rows, also after a restart. A stand-in is built from as little of
// the object as possible, so that it doesn't run into the same bug.

// standInPod returns a pod whose annotation can't be read. It keeps its labels, so policies go on selecting it.
func standInPod(from *corev1.Pod, bug error) *pod {
	p := podWithoutAttachments(from)
	p.annotation = bug.Error() // so that it differs from any version that can be read
	return p
}

// standInNAD returns an invalid NAD of ours. last is the version that was stored before, or nil.
func standInNAD(from *unstructured.Unstructured, last *nad, bug error) *nad {
	n := &nad{source: from, name: from.GetNamespace() + "/" + from.GetName(), created: from.GetCreationTimestamp().Time, ours: true, err: bug}
	n.config = bug.Error() // so that it differs from any version that can be read
	if last != nil {
		n.declared = last.declared
	}
	return n
}

// standInGrant returns a void grant. The ranges of last, which may be nil, stay closed to guests that choose their address.
func standInGrant(from *unstructured.Unstructured, last *networkGrant, bug error) *networkGrant {
	bare := &unstructured.Unstructured{Object: maps.Clone(from.Object)}
	network, _, _ := unstructured.NestedFieldNoCopy(from.Object, "spec", "network")
	bare.Object["spec"] = map[string]any{"network": network}
	g := parseGrant(from.GetName(), bare)
	if last != nil && last.Network == g.Network {
		g.Ranges = last.Ranges
	}
	return g.voided(bug)
}

// voided returns a copy of a grant that is void because of a bug.
func (g networkGrant) voided(bug error) *networkGrant {
	g.Item = g.Voided(bug)
	g.Selector = nil
	return &g
}

// standInAnnotation returns the ranges of a ClusterUserDefinedNetwork whose annotation can't be read. The last readable
// ranges stay closed to guests that choose their address.
func standInAnnotation(name string, last annotatedRanges, bug error) annotatedRanges {
	it := staticrange.Item{Origin: object.KindClusterNetwork + " " + name, Network: podnet.ClusterNetworkName(name)}
	for _, earlier := range last.items {
		it.Ranges = append(it.Ranges, earlier.Ranges...)
	}
	return annotatedRanges{items: []staticrange.Item{it.Voided(bug)}, err: bug}
}

// standInPolicy returns a policy that allows nothing, or a QoS without rules. The policy isolates what known isolates. If
// known is nil, it isolates all pods of the namespace, in both directions.
func standInPolicy(from *unstructured.Unstructured, known *policy.Policy, bug error) *policyObject {
	obj := &policyObject{source: from, err: bug}
	if from.GetKind() != object.KindPolicy {
		return obj
	}
	var directions []any
	for _, d := range policy.Directions() {
		if known == nil || known.Isolates(d) {
			directions = append(directions, string(d))
		}
	}
	bare := &unstructured.Unstructured{Object: maps.Clone(from.Object)}
	bare.Object["spec"] = map[string]any{"podSelector": map[string]any{}, "policyTypes": directions}
	obj.policy, _ = policy.ParsePolicy(bare) // it returns a policy in any case
	if known != nil {
		obj.policy.Pods = known.Pods
	}
	return obj
}

// isStandIn reports whether a policy or QoS, which may be nil, takes the place of one that has caused a panic.
func (obj *policyObject) isStandIn() bool { return obj != nil && panics.Is(obj.err) }
