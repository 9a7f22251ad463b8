// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// Annotations of nodes that OVN-Kubernetes writes.
const (
	nodeChassisAnnotation = "k8s.ovn.org/node-chassis-id"
	NodeZoneAnnotation    = "k8s.ovn.org/zone-name"
)

// DefaultZone is the zone of all nodes that have no zone annotation.
const DefaultZone = "global"

type node struct {
	chassis string // the name of the node's OVN chassis
	zones   []string
	// dead means that the node's condition Ready is false or unknown.
	dead bool
	// deadSince is when the Ready condition last changed. It is zero if the node is alive, or the condition has no time.
	deadSince time.Time
}

func (n *node) same(other *node) bool {
	return n.chassis == other.chassis && slices.Equal(n.zones, other.zones) && n.dead == other.dead && n.deadSince.Equal(other.deadSince)
}

// zonesOf returns the zones of a node. Up to v1.3, OVN-Kubernetes names the zone in an annotation.
// Later versions write none, and each node is the zone of its own name.
func zonesOf(n *corev1.Node) []string {
	if zone := n.Annotations[NodeZoneAnnotation]; zone != "" {
		return []string{zone}
	}
	return []string{DefaultZone, n.Name}
}

// inZone reports whether a node exists and is in a zone.
func (n *node) inZone(zone string) bool { return n != nil && slices.Contains(n.zones, zone) }

// InZone reports whether a node, which may be nil, is in a zone.
func InZone(n *corev1.Node, zone string) bool { return n != nil && slices.Contains(zonesOf(n), zone) }

func parseNode(n *corev1.Node) *node {
	parsed := &node{
		chassis: cmp.Or(n.Annotations[nodeChassisAnnotation], n.Name),
		zones:   zonesOf(n),
	}
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue {
			parsed.dead = true
			parsed.deadSince = c.LastTransitionTime.Time
		}
	}
	return parsed
}

// podLocation says where a pod runs, relative to this controller's zone.
type podLocation int

const (
	onUnknownNode podLocation = iota // the pod's node is not known
	inOurZone                        // in our zone, or there are no zones
	inOtherZone                      // in another zone
)

// locationOf returns where a pod runs. For nil, which is a deleted pod, it returns onUnknownNode.
func (s *sourceObjects) locationOf(p *pod) podLocation {
	if p == nil {
		return onUnknownNode
	}
	n := s.nodes.Get(p.node)
	switch {
	case s.zone == "":
		return inOurZone
	case n == nil:
		return onUnknownNode
	case n.inZone(s.zone):
		return inOurZone
	}
	return inOtherZone
}

// isNodeMissing reports whether a node is known not to exist. That is never known if the controller sees no nodes at
// all, as may be the case in standalone mode, where it reads its objects from a directory.
func (s *sourceObjects) isNodeMissing(name string) bool {
	return s.nodes.Get(name) == nil && s.allNodes.Has("")
}

// isNodeDeleted is like isNodeMissing, but returns true only if the controller sees at least one live node. The
// directory of objects in standalone mode may list only the dead nodes, and a node that is missing from it may then be
// alive.
func (s *sourceObjects) isNodeDeleted(name string) bool {
	return s.nodes.Get(name) == nil && s.liveNodes.Has("")
}

// indexNode adds a node, which may be nil, to the indexes if count is 1, and removes it if count is -1.
func (s *sourceObjects) indexNode(name string, n *node, count int) {
	if n == nil {
		return
	}
	s.allNodes.Add("", name, count)
	if !n.dead {
		s.liveNodes.Add("", name, count)
	}
}

func (s *sourceObjects) chassisOfNode(name string) string {
	if n := s.nodes.Get(name); n != nil {
		return n.chassis
	}
	return name
}

// mayBeInOtherZone reports whether the controller of another zone may be managing the ports of a pod. That is the case
// if the pod's node is in another zone. It is also the case if our zone is DefaultZone and the node has no zone
// annotation, because such a node belongs to two zones: DefaultZone, and the zone that is named after the node.
func (s *sourceObjects) mayBeInOtherZone(p *pod) bool {
	if s.locationOf(p) == inOtherZone {
		return true
	}
	return s.zone == DefaultZone && s.nodes.Get(p.node).inZone(p.node)
}

// setNode stores a node; nil means that it is deleted. If the node has changed, setNode returns the pods on it, which
// the caller has to store again.
func (s *sourceObjects) setNode(name string, from *corev1.Node) (pods []object.Ref) {
	var n *node
	if from != nil {
		n = parseNode(from)
	}
	old := s.nodes.Peek(name)
	if !s.nodes.Set(name, n, n != nil) {
		return nil
	}
	s.indexNode(name, n, +1) // add before removing, so that an unchanged element doesn't appear to change
	s.indexNode(name, old, -1)
	for pod := range s.podsByNode.Get(name) {
		pods = append(pods, object.Pod(pod))
	}
	joinedZone := n.inZone(s.zone) && !old.inZone(s.zone)
	stoppedPublishing := s.isInOtherPublishingZone(old) && !s.isInOtherPublishingZone(n)
	if joinedZone || stoppedPublishing { // no other change of its node affects how a packed pod is stored
		pods = append(pods, s.pods.packedOnNode(name)...)
	}
	return pods
}

// isTerminatingOnDeadNode reports whether a port's pod is being deleted, but its node is dead and can't finish that.
func (s *sourceObjects) isTerminatingOnDeadNode(k rowgroup.Key) bool {
	p := s.pods.Get(k.PodName())
	return p != nil && p.terminating && s.onDeadNode(p)
}

func (s *sourceObjects) onDeadNode(p *pod) bool {
	n := s.nodes.Get(p.node)
	return n != nil && n.dead
}
