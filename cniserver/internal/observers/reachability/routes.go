// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// readRoutes finds out which members a silent gateway concerns. A pod has a route through it only if somebody has asked for one.
func (m *Monitor) readRoutes(s *subnet) {
	var workloads []workload
	m.locked(func() {
		if s.last == nil || !s.last.HasAnswered || siterules.Judge(s.last.Observation).Reason != podevent.GatewaySilent {
			return
		}
		for _, each := range s.members {
			workloads = append(workloads, each.workload)
		}
	})
	for _, w := range workloads {
		lacksRoute := m.lacksRoute(w)
		m.withMember(s, w, func(read *member) { read.lacksRoute = lacksRoute })
	}
}

func (m *Monitor) lacksRoute(w workload) bool {
	return m.cfg.LacksRouteVia != nil && m.cfg.LacksRouteVia(w.Attachment, w.nextHop)
}
