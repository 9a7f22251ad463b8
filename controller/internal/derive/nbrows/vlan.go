// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// VLAN is a broadcast domain of the site.
type VLAN struct {
	PhysicalNetwork string
	ID              int
}

// VLANOf returns the VLAN that a NAD's configuration names.
func VLANOf(conf *podnet.NetConf) VLAN { return VLAN{conf.PhysicalNetworkName, conf.VLANID} }

// VLANOfSettings returns the VLAN of a network, or of its uplink.
func VLANOfSettings(s netsettings.Settings) VLAN { return VLAN{s.PhysicalNetworkName, s.VLANID} }

func (v VLAN) String() string {
	return segment.Segment{PhysicalNetwork: v.PhysicalNetwork, VLAN: v.ID}.String()
}
