// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// stationsKey is the key of external_ids that lists a port's stations, separated by spaces. Each has the form of
// formatStation.
const stationsKey = "ovn-dhcp-ipam/stations"

// formatStation returns "MAC,ADDRESS,CLIENT-ID". The address is empty if the station may use none, and the client
// identifier if it is the default.
func formatStation(s admittedStation) string {
	return strings.Join([]string{s.entry.mac, joinAddrs(s.addrs), s.entry.ClientID}, ",")
}

// openStationsOf returns the MAC addresses of a port's stations that port security allows all IPv4 addresses, separated
// by spaces.
func openStationsOf(p nbdb.Port) string {
	var macs []string
	for _, element := range p.PortSecurity {
		mac, _, _ := strings.Cut(element, " ")
		if strings.Contains(p.ExternalIDs[stationsKey], mac+",") && allowsAnyIPv4([]string{element}) {
			macs = append(macs, mac)
		}
	}
	return strings.Join(macs, " ")
}

// stationRows returns a summary for each of a port's stations.
func (h rowSummary) stationRows() (stations []rowSummary) {
	for text := range strings.FieldsSeq(h.stations) {
		mac, rest, _ := strings.Cut(text, ",")
		addr, clientID, _ := strings.Cut(rest, ",")
		open := strings.Contains(h.openStations, mac)
		stations = append(stations, rowSummary{present: true, mac: mac, addrs: addr, clientID: clientID, open: open, portTraits: portTraits{needsGuard: open}})
	}
	return stations
}

// clients returns the summary itself, followed by those of the port's stations.
func (h rowSummary) clients() []rowSummary { return append([]rowSummary{h}, h.stationRows()...) }

// hasMAC reports whether a MAC address is the port's own, or that of one of its stations.
func (h rowSummary) hasMAC(mac string) bool {
	return slices.ContainsFunc(h.clients(), func(c rowSummary) bool { return c.mac == mac })
}

// hasClientID reports whether the port or one of its stations sets a DHCP client identifier.
func (h rowSummary) hasClientID(id string) bool {
	return slices.ContainsFunc(h.clients(), func(c rowSummary) bool { return c.clientID == id })
}

// stationAddrs returns the addresses of a port's stations.
func (h rowSummary) stationAddrs() (addrs []string) {
	for _, station := range h.stationRows() {
		addrs = append(addrs, strings.Fields(station.addrs)...)
	}
	return addrs
}

// indexClients adds a port under the MAC addresses and client identifiers of its row if n is 1, and removes it if n is -1.
func (h rowSummary) indexClients(k rowgroup.Key, byMAC, byClient index[rowgroup.Key], n int) {
	for _, client := range h.clients() {
		byMAC.Add(client.mac, k, n)
		if client.clientID != "" {
			byClient.Add(client.clientID, k, n)
		}
	}
}
