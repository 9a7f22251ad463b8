// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/offering"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
)

// NodeResources is the part of the Kubernetes API through which a node offers extended resources for its networks.
// It should also implement NodeLeases.
type NodeResources interface{ offering.API }

// NodeLeases is the optional part of NodeResources through which nodes compare their tests. Without it they use the labels of their
// Nodes, whose changes make work for other controllers.
type NodeLeases interface{ offering.Leases }

// newOfferer returns nil if the node offers no resources.
func (s *Server) newOfferer(prober *probe.Prober) *offering.Offerer {
	if s.cfg.NodeResources == nil {
		return nil
	}
	return offering.New(offering.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, PluginType: s.cfg.PluginType, NoProbes: s.cfg.NoSiteProbes,
		API: s.cfg.NodeResources, Rooms: s.ports.Rooms, Prober: prober, Workloads: s.site, Log: s.cfg.Log,
	})
}
