// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// Annotations of nodes that OVN-Kubernetes writes.
const (
	nodeChassisAnnotation = "k8s.ovn.org/node-chassis-id"
	NodeZoneAnnotation    = "k8s.ovn.org/zone-name"
	NodeIDAnnotation      = "k8s.ovn.org/node-id"
)

// MaxNodeID is the highest tunnel key of a port.
const MaxNodeID = 1<<15 - 1

// DefaultZone is the zone of all nodes that have no zone annotation.
const DefaultZone = "global"

// Node holds the parts of a Node that affect the rows. It is immutable.
type Node struct {
	chassis string // the name of the node's OVN chassis
	zones   []string
	// ID is the tunnel key of the node's ports on transit switches, or 0 if it has no valid one.
	ID       int
	Cordoned bool
	// Dead means that the node's condition Ready is false or unknown.
	Dead bool
	// DeadSince is when the Ready condition last changed. It is zero if the node is alive, or the condition has no time.
	DeadSince time.Time
	// ReadySince is the same for a node that is alive.
	ReadySince time.Time
}

func (n *Node) same(other *Node) bool {
	return n.chassis == other.chassis && slices.Equal(n.zones, other.zones) && n.ID == other.ID && n.Cordoned == other.Cordoned &&
		n.Dead == other.Dead && n.DeadSince.Equal(other.DeadSince) && n.ReadySince.Equal(other.ReadySince)
}

// zonesOf returns the zones of a node. Up to v1.3, OVN-Kubernetes names the zone in an annotation.
// Later versions write none, and each node is the zone of its own name.
func zonesOf(n *corev1.Node) []string {
	if zone := n.Annotations[NodeZoneAnnotation]; zone != "" {
		return []string{zone}
	}
	return []string{DefaultZone, n.Name}
}

// InZone reports whether a node exists and is in a zone.
func (n *Node) InZone(zone string) bool { return n != nil && slices.Contains(n.zones, zone) }

// InZone reports whether a node, which may be nil, is in a zone.
func InZone(n *corev1.Node, zone string) bool { return n != nil && slices.Contains(zonesOf(n), zone) }

// ChassisOf returns the name or host name of the chassis that a node's ports request.
func ChassisOf(n *corev1.Node) string { return cmp.Or(n.Annotations[nodeChassisAnnotation], n.Name) }

func parseNode(n *corev1.Node) *Node {
	parsed := &Node{
		chassis:  ChassisOf(n),
		zones:    zonesOf(n),
		Cordoned: n.Spec.Unschedulable,
	}
	if id, err := strconv.Atoi(n.Annotations[NodeIDAnnotation]); err == nil && id > 0 && id <= MaxNodeID {
		parsed.ID = id
	}
	for _, c := range n.Status.Conditions {
		switch {
		case c.Type != corev1.NodeReady:
		case c.Status == corev1.ConditionTrue:
			parsed.ReadySince = c.LastTransitionTime.Time
		default:
			parsed.Dead = true
			parsed.DeadSince = c.LastTransitionTime.Time
		}
	}
	return parsed
}

// Location says where a pod runs, relative to this controller's zone.
type Location int

const (
	OnUnknownNode Location = iota // the pod's node is not known
	InOurZone                     // in our zone, or there are no zones
	InOtherZone                   // in another zone
)

// LocationOf returns where a pod runs. For nil, which is a deleted pod, it returns OnUnknownNode.
func (s *Objects) LocationOf(p *Pod) Location {
	if p == nil {
		return OnUnknownNode
	}
	n := s.Nodes.Get(p.Node)
	switch {
	case s.Zone == "":
		return InOurZone
	case n == nil:
		return OnUnknownNode
	case n.InZone(s.Zone):
		return InOurZone
	}
	return InOtherZone
}

// IsNodeMissing reports whether a node is known not to exist. That is never known if the controller sees no nodes at
// all, as may be the case in standalone mode, where it reads its objects from a directory.
func (s *Objects) IsNodeMissing(name string) bool {
	return s.Nodes.Get(name) == nil && s.allNodes.Has("")
}

// IsNodeDeleted is like IsNodeMissing, but returns true only if the controller sees at least one live node. The
// directory of objects in standalone mode may list only the dead nodes, and a node that is missing from it may then be
// alive.
func (s *Objects) IsNodeDeleted(name string) bool {
	return s.Nodes.Get(name) == nil && s.liveNodes.Has("")
}

// indexNode adds a node, which may be nil, to the indexes if count is 1, and removes it if count is -1.
func (s *Objects) indexNode(name string, n *Node, count int) {
	if n == nil {
		return
	}
	s.allNodes.Add("", name, count)
	if n.InZone(s.Zone) {
		s.zoneNodes.Add("", name, count)
	} else {
		s.otherNodes.Add("", name, count)
	}
	if !n.Dead {
		s.liveNodes.Add("", name, count)
	}
}

// HasZones reports whether the controller serves one of several northbound databases.
func (s *Objects) HasZones() bool { return s.Zone != "" && s.Zone != NoZone }

// HasOtherZones reports whether some nodes are in another zone, whose controller has to reach the same decisions.
func (s *Objects) HasOtherZones() bool { return s.HasZones() && s.otherNodes.Has("") }

// OwnNode returns the node of our zone, or "" unless the zone has exactly one.
func (s *Objects) OwnNode() (name string) {
	for node := range s.zoneNodes.Get("") {
		if name != "" {
			return ""
		}
		name = node
	}
	return name
}

// IDOfNode returns a node's ID, or 0 if it has none.
func (s *Objects) IDOfNode(name string) int {
	if n := s.Nodes.Get(name); n != nil {
		return n.ID
	}
	return 0
}

// ChassisOfNode returns the chassis that a node's annotation names, or else the node's name.
func (s *Objects) ChassisOfNode(name string) string {
	if n := s.Nodes.Get(name); n != nil {
		return n.chassis
	}
	return name
}

// MayBeInOtherZone reports whether the controller of another zone may be managing the ports of a pod. That is the case
// if the pod's node is in another zone. It is also the case if our zone is DefaultZone and the node has no zone
// annotation, because such a node belongs to two zones: DefaultZone, and the zone that is named after the node.
func (s *Objects) MayBeInOtherZone(p *Pod) bool {
	if s.LocationOf(p) == InOtherZone {
		return true
	}
	return s.Zone == DefaultZone && s.Nodes.Get(p.Node).InZone(p.Node)
}

// SetNode stores a node; nil means that it is deleted. If the node has changed, SetNode returns the pods on it, which
// the caller has to store again.
func (s *Objects) SetNode(name string, from *corev1.Node) (pods []object.Ref) {
	var n *Node
	if from != nil {
		n = parseNode(from)
	}
	old := s.Nodes.Peek(name)
	if !s.Nodes.Set(name, n, n != nil) {
		return nil
	}
	s.indexNode(name, n, +1) // add before removing, so that an unchanged element doesn't appear to change
	s.indexNode(name, old, -1)
	for pod := range s.podsByNode.Get(name) {
		pods = append(pods, object.Pod(pod))
	}
	joinedZone := n.InZone(s.Zone) && !old.InZone(s.Zone)
	stoppedPublishing := s.isInOtherPublishingZone(old) && !s.isInOtherPublishingZone(n)
	if joinedZone || stoppedPublishing { // no other change of its node affects how a packed pod is stored
		pods = append(pods, s.Pods.packedOnNode(name)...)
	}
	return pods
}

// IsTerminatingOnDeadNode reports whether a port's pod is being deleted, but its node is dead and can't finish that.
func (s *Objects) IsTerminatingOnDeadNode(k rowgroup.Key) bool {
	p := s.Pods.Get(k.PodName())
	return p != nil && p.Terminating && s.OnDeadNode(p)
}

// OnDeadNode reports whether a pod's node exists and is not ready.
func (s *Objects) OnDeadNode(p *Pod) bool {
	n := s.Nodes.Get(p.Node)
	return n != nil && n.Dead
}

// SetZonePublishes records whether a zone publishes the leases of its VMs. If that has changed, it returns the zone's
// pods, which the caller has to store again.
func (s *Objects) SetZonePublishes(zone string, publishes bool) (pods []object.Ref) {
	if !s.publishingZones.Set(zone, publishes, publishes) {
		return nil
	}
	for name, n := range s.Nodes.All() {
		if !n.InZone(zone) {
			continue
		}
		for pod := range s.podsByNode.Peek(name) {
			pods = append(pods, object.Pod(pod))
		}
		if !publishes { // otherwise the packed pods stay packed
			pods = append(pods, s.Pods.packedOnNode(name)...)
		}
	}
	return pods
}

// StoresLeasesOf reports whether this zone stores a pod's leases. It does unless another zone publishes them.
func (s *Objects) StoresLeasesOf(p *Pod) bool {
	return !s.isInOtherPublishingZone(s.Nodes.Get(p.Node))
}

// isInOtherPublishingZone reports whether a node exists, and is in another zone that publishes its leases.
func (s *Objects) isInOtherPublishingZone(n *Node) bool {
	return s.Zone != "" && n != nil && !n.InZone(s.Zone) && slices.ContainsFunc(n.zones, s.publishingZones.Get)
}
