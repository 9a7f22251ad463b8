// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// forgetDepartedStations makes the node's bridges forget the stations that an attachment's stored record admits, but its next
// one doesn't. Another guest may have them now.
func (g *Tracker) forgetDepartedStations(next state.Attachment) {
	stored, _ := g.attachments.Get(next.Key())
	var departed []string
	for _, was := range stored.Stations {
		remains := slices.ContainsFunc(next.Stations, func(s state.Station) bool { return s.MAC == was.MAC && s.Admitted })
		if was.Admitted && !remains {
			departed = append(departed, was.MAC)
		}
	}
	if len(departed) == 0 {
		return
	}
	g.vswitch.FlushLearnedMACs(next.Segment())
	if err := podif.ForgetLearnedMACs(next, departed); err != nil {
		g.log.Warn("can't remove the MAC addresses of departed DHCP clients from the bridge in a VM's pod; they will expire", "key", next.Key(), "err", err)
	}
}
