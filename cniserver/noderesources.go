// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/offering"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
)

// NodeResources is the part of the Kubernetes API through which a node offers extended resources for its networks.
// It should also implement [offering.Leases]. Otherwise nodes compare their tests through the labels of their Nodes, whose changes
// make work for other controllers.
type NodeResources interface{ offering.API }

// newOfferer returns nil if the node offers no resources.
func (s *Server) newOfferer(prober *probe.Prober) *offering.Offerer {
	if s.cfg.NodeResources == nil {
		return nil
	}
	return offering.New(offering.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, PluginType: s.cfg.PluginType, NoProbes: s.cfg.NoSiteProbes,
		API: s.cfg.NodeResources, ClusterSize: s.pods.ClusterSize, Rooms: s.ports.Rooms, Prober: prober, Workloads: s.site, Log: s.cfg.Log,
	})
}
