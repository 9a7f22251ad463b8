// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kuberules

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// AddNode adds a Node. Add all of them before the pods.
func (f *Facts) AddNode(node *corev1.Node) {
	if f.nodes == nil {
		f.nodes = map[string]*corev1.Node{}
	}
	kept := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node.Name, Labels: node.Labels}}
	if c := unreadiness(node); c != nil {
		kept.Status.Conditions = []corev1.NodeCondition{*c}
	}
	f.nodes[node.Name] = kept
}

// unreadiness returns a Node's condition Ready, or nil if that is true or missing. node may be nil.
func unreadiness(node *corev1.Node) *corev1.NodeCondition {
	if node == nil {
		return nil
	}
	i := slices.IndexFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue
	})
	if i < 0 {
		return nil
	}
	return &node.Status.Conditions[i]
}

// IsUnreachable reports whether a Node's kubelet has stopped reporting. The status of its pods is then out of date, and an exec
// into one of them hangs. node may be nil.
func IsUnreachable(node *corev1.Node) bool {
	c := unreadiness(node)
	return c != nil && c.Status == corev1.ConditionUnknown
}

// IsUnreachable is like the function of that name, for a node that was added.
func (f *Facts) IsUnreachable(node string) bool { return IsUnreachable(f.nodes[node]) }

// IsUnreachable is like the function of that name, for one of the report's nodes.
func (r *Report) IsUnreachable(node string) bool { return r != nil && IsUnreachable(r.nodes[node]) }

// OfNode returns the obstacle of all pods on a Node that is not ready, or nil.
func (r *Report) OfNode(node string) *Obstacle {
	if r == nil {
		return nil
	}
	if o, isFound := obstacleOfNode(r.nodes[node]); isFound {
		return &o
	}
	return nil
}

func obstacleOfNode(node *corev1.Node) (Obstacle, bool) {
	c := unreadiness(node)
	if c == nil {
		return Obstacle{}, false
	}
	o := Obstacle{
		UnreadyNode: node.Name,
		Observed:    fmt.Sprintf("Node %s is not ready", node.Name),
		Cause:       finding.Cause{Name: NodeNotReady, Text: fmt.Sprintf("Node %s has Ready=%s: %s", node.Name, c.Status, withMessage(c.Reason, c.Message))},
		Remedy:      "correct what the node's kubelet reports",
		fault:       NodeNotReady + " " + node.Name,
	}
	if IsUnreachable(node) {
		o.Remedy = "check the node's power, its network and its kubelet; if it is gone for good, delete the Node"
	}
	return o, true
}
