// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/scheduling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/offering"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// NodeResources is the part of the Kubernetes API through which a node offers extended resources for its networks.
// It should also implement [offering.Leases]. Otherwise nodes compare their tests through the labels of their Nodes, whose changes
// make work for other controllers.
type NodeResources interface{ offering.API }

// newOfferer returns nil if the node offers no resources.
func (s *Server) newOfferer(prober *probe.Prober) *scheduling.Offerer {
	if s.cfg.NodeResources == nil {
		return nil
	}
	started := time.Now()
	return scheduling.New(scheduling.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, PluginType: s.cfg.PluginType, NoProbes: s.cfg.NoSiteProbes,
		API: s.cfg.NodeResources, ClusterSize: s.pods.ClusterSize, Rooms: s.ports.Rooms, Prober: prober, Workloads: s.site, Log: s.cfg.Log,
		FaultSince: func() time.Time { return s.faultSince(started) },
	})
}

// faultSince returns since when a fault of this node keeps it from attaching pods, or the zero time.
func (s *Server) faultSince(started time.Time) time.Time {
	if checkPrivilege(s.missing) != nil || s.checkNetnsVisible() != nil {
		return started
	}
	return ownFaultSince(s.dependencies.Readiness())
}

// ownFaultSince leaves out the faults that all nodes may have at once, since those must change no Node. The API's faults are
// either of that kind, or keep this node from changing its offer.
func ownFaultSince(all dependency.States) (since time.Time) {
	for _, fault := range append(all.PortFaults(), all.InError().Only(dependency.StateDirectory)...) {
		if !fault.OwnSince.IsZero() && (since.IsZero() || fault.OwnSince.Before(since)) {
			since = fault.OwnSince
		}
	}
	return since
}
