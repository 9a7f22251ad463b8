// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// zonedLayer2Layout is layer2Layout with a zone on each node. The rows of its transit switch come from Transits.
type zonedLayer2Layout struct{ layer2Layout }

func (l zonedLayer2Layout) whyUnsupported() string {
	if why := l.layer2Layout.whyUnsupported(); why != "" {
		return why
	}
	switch own := l.nets.objects.OwnNode(); {
	case own == "":
		return fmt.Sprintf("needs a zone for each node, but zone %q doesn't have exactly one: use topology localnet, or leave --zone out if all nodes share this database", l.nets.objects.Zone)
	case l.nets.gateways.noSouthbound:
		return "needs the controller's flag --sb if there are zones"
	case l.nets.gateways.lacksID(own):
		return "needs an ID for each node if there are zones, but " + missingID(own)
	}
	return ""
}

func (l zonedLayer2Layout) SiteRows(pods nbdb.Switch) derived.Outcome {
	out := l.layer2Layout.SiteRows(pods)
	own := l.nets.objects.OwnNode()
	if l.nets.gateways.activeGateway(l.conf).node != own {
		out.Rows = nbdb.Rows{Switches: []nbdb.Switch{pods}}
	}
	for _, port := range out.Rows.Ports {
		if port.Name == l.names.SwitchToRouter() {
			port.Options["mcast_flood"] = "true" // otherwise OVN 26.03 gives the relay no broadcast from other zones
		}
	}
	out.Rows.Ports = append(out.Rows.Ports, nbdb.Port{
		Name:      l.names.SwitchToTransit(),
		Switch:    pods.Name,
		Type:      "switch",
		Peer:      l.names.TransitPort(own),
		Addresses: []string{nbrows.UnknownAddress},
		// OVN doesn't enforce port security on this type of port, but it stops learning there. A learned MAC address would
		// get no frames after it has moved into this zone.
		PortSecurity: []string{nbrows.PlaceholderMAC},
		ExternalIDs:  map[string]string{nbrows.OwnNetworkKey: l.conf.Name, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	})
	return out
}
