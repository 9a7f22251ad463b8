// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Summary reports whether the site answers any of the node's workloads on a segment, and if so, who does. It sends nothing.
func (m *Monitor) Summary(on state.Segment) (outcome.Result, probe.Neighbor) {
	m.mu.Lock()
	defer m.mu.Unlock()
	result := outcome.Untested
	for _, s := range m.subnetsOn(on) {
		switch e := s.accepted; {
		case e == nil || len(s.members) == 0:
		case e.Reply == outcome.Passed:
			return outcome.Passed, e.hop
		case e.Witness.IsValid():
			return outcome.Passed, e.witness
		case e.Reply == outcome.Failed:
			result = outcome.Failed
		}
	}
	return result, probe.Neighbor{}
}

// IsOwnWorkload reports whether a host runs on this node, and so answers even if the node is cut off.
func (m *Monitor) IsOwnWorkload(on state.Segment, host probe.Neighbor) bool {
	reply := sitesurvey.Result{Question: sitesurvey.Question{Host: host.Addr}, MAC: host.MAC.String()}
	return len(m.withoutOwnWorkloads(on, sitesurvey.Results{reply})) == 0
}
