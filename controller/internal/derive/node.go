// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Annotations of nodes that OVN-Kubernetes writes.
const (
	nodeChassisAnnotation = "k8s.ovn.org/node-chassis-id"
	NodeZoneAnnotation    = "k8s.ovn.org/zone-name"
)

// DefaultZone is a zone of all nodes that don't name one.
const DefaultZone = "global"

type node struct {
	chassis string // in OVN
	zones   []string
	// dead means that the node's condition Ready is false or unknown.
	dead bool
	// deadSince is when that condition last changed; zero if the node lives, or doesn't say.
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

// place is where a pod is, as seen from our zone.
type place int

const (
	unknown   place = iota // there is no such node
	here                   // in our zone, or there are no zones
	elsewhere              // in another zone
)

// placeOf returns the place of a pod; unknown for nil, which is a pod that is gone.
func (s *sourceObjects) placeOf(p *pod) place {
	if p == nil {
		return unknown
	}
	n := s.nodes.Get(p.node)
	switch {
	case s.zone == "":
		return here
	case n == nil:
		return unknown
	case n.inZone(s.zone):
		return here
	}
	return elsewhere
}

// lacksNode reports whether a node is known not to exist. A directory of objects need not have any nodes.
func (s *sourceObjects) lacksNode(name string) bool {
	return s.nodes.Get(name) == nil && s.allNodes.Has("")
}

// isDeleted is lacksNode where a missing node can't be taken for a living one. A directory may have only the dead nodes.
func (s *sourceObjects) isDeleted(name string) bool {
	return s.nodes.Get(name) == nil && s.livingNodes.Has("")
}

// countNode adds a node, which may be nil, to the indexes if count is 1, and removes it if count is -1.
func (s *sourceObjects) countNode(name string, n *node, count int) {
	if n == nil {
		return
	}
	s.allNodes.Add("", name, count)
	if !n.dead {
		s.livingNodes.Add("", name, count)
	}
}

func (s *sourceObjects) chassis(name string) string {
	if n := s.nodes.Get(name); n != nil {
		return n.chassis
	}
	return name
}

// mayBeElsewhere reports whether the controller of another zone may have the ports of a pod. A node
// of DefaultZone can have a controller under its own name.
func (s *sourceObjects) mayBeElsewhere(p *pod) bool {
	if s.placeOf(p) == elsewhere {
		return true
	}
	return s.zone == DefaultZone && s.nodes.Get(p.node).inZone(p.node)
}
