// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"net/netip"
	"slices"
	"strings"
	"unique"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Summary holds what derivations need to know about the existing database rows of one port, network or other group
// of rows.
type Summary struct {
	Present bool
	Network string
	// MAC is a port's MAC address. Addrs are its own IP addresses and Virtual its virtual IPs, separated by spaces.
	MAC, Addrs, Virtual string
	// ClientID is a port's DHCP client identifier; "" for the default.
	ClientID string
	// Stations is the value of StationsKey, and OpenStations the result of openStationsOf. Read both through stationRows.
	Stations, OpenStations string
	// Open means that port_security allows the port all IPv4 addresses. Disabled means that OVN forwards nothing for the
	// port.
	Open, Disabled bool
	// Audited means that the port is in audit mode. The other fields describe it as it would be otherwise.
	Audited bool
	// UplinkEdited means that the port has UplinkEditedKey.
	UplinkEdited bool
	// Arrived is the value of ArrivedKey.
	Arrived string
	// GrantedSources is what the port_security of an open port lists after AnyAddress, such as virtual IPs and routed prefixes.
	GrantedSources string
	// standby is read through AsForwarded. A port on standby counts as disabled.
	standby standbySummary
	// dhcpOptionsUUID is the UUID of the row with which OVN answers the port's guest; "" for none.
	dhcpOptionsUUID string
	portTraits
	// Bound means that OVN has bound the port, as the northbound database says.
	Bound bool
	// Plugin is the plugin type that has written a switch or port.
	Plugin string
	// networkSettings is read through the method Settings. It is a handle, because the summary of every port would
	// otherwise carry a large unused struct.
	networkSettings unique.Handle[netsettings.Settings]
	// LeaseJSON is a stored lease, as JSON.
	LeaseJSON string
	// ReplySlots is the size of a network's pool for policy.ReplyGuard.
	ReplySlots int
}

// storedSummary is the compact form of a Summary. Apart from their addresses and client identifiers, most ports of a
// network have the same summary, so they share it.
type storedSummary struct {
	mac, addrs, clientID string
	rest                 unique.Handle[Summary]
}

func (h Summary) stored() storedSummary {
	rest := h
	rest.MAC, rest.Addrs, rest.ClientID = "", "", ""
	return storedSummary{mac: h.MAC, addrs: h.Addrs, clientID: h.ClientID, rest: unique.Make(rest)}
}

func (s storedSummary) summary() Summary {
	if s.rest == (unique.Handle[Summary]{}) {
		return Summary{}
	}
	h := s.rest.Value()
	h.MAC, h.Addrs, h.ClientID = s.mac, s.addrs, s.clientID
	return h
}

// portTraits say how to treat an existing port that can't be derived, or is no longer wanted.
type portTraits struct {
	// SendsRelease means that a DHCP RELEASE may have to pass the port after its pod has ended.
	SendsRelease bool
	// needsGuard means that the port, if it is a guest's, is restricted by ACLs while its port security allows all IPv4
	// addresses.
	needsGuard bool
	// UnknownAddresses means that the pod may use addresses that are not known.
	UnknownAddresses bool
	// OutlivesNAD means that the port stays, in its port groups, even if its NAD is not one of ours.
	OutlivesNAD bool
}

// portTraitsOf returns the traits of an existing port. guest means that it is a virtual machine's.
func portTraitsOf(h Summary, guest bool) portTraits {
	if h.Plugin == "" {
		// The port is still as OVN-Kubernetes created it. It has no ACL that allows its own addresses, so our ACLs
		// against spoofing would disconnect it. Nor is it kept for a DHCP RELEASE: we would send none, and the port
		// would wait outside its port groups.
		return portTraits{UnknownAddresses: h.Addrs == "", OutlivesNAD: true}
	}
	return portTraits{SendsRelease: !guest, needsGuard: h.Open || h.Addrs == ""}
}

// ParseIPv4List returns the IPv4 addresses in a list that is separated by spaces.
func ParseIPv4List(list string) []netip.Addr {
	var out []netip.Addr
	for text := range strings.FieldsSeq(list) {
		if a, err := netip.ParseAddr(text); err == nil && a.Is4() {
			out = append(out, a)
		}
	}
	return out
}

// Summarize returns the summary of the rows of the group k.
func Summarize(k rowgroup.Key, owned nbdb.Rows) Summary {
	h := Summary{Present: !owned.Empty(), ReplySlots: policy.CountReplySlots(owned)}
	for _, s := range owned.Switches {
		if text := s.ExternalIDs[SettingsKey]; text != "" { // the uplink switch of a layer2 network has no settings
			h.networkSettings = unique.Make(netsettings.Parse(text))
		}
		h.Plugin = s.ExternalIDs[PluginKey]
	}
	for _, row := range owned.DHCPOptions {
		h.LeaseJSON = row.ExternalIDs[LeaseKey]
	}
	if !k.IsPort() || !h.Present {
		return h
	}
	guest := false
	for _, p := range owned.Ports {
		h.Network, h.ClientID, h.Bound = NetworkIn(p.ExternalIDs), p.ExternalIDs[ClientIDKey], p.Up
		h.Plugin = p.ExternalIDs[PluginKey]
		h.Virtual = p.ExternalIDs[VirtualKey]
		h.Stations, h.OpenStations = p.ExternalIDs[StationsKey], openStationsOf(p)
		h.dhcpOptionsUUID = p.DHCPv4Options
		h.Disabled = p.Enabled != nil && !*p.Enabled
		guest = p.Options[OptionNoAnnouncement] != "" && p.ExternalIDs[AnnouncedByNodeKey] == ""
		h.UplinkEdited = p.ExternalIDs[UplinkEditedKey] != ""
		h.Arrived = p.ExternalIDs[ArrivedKey]
		h.Audited = IsAudited(p)
		security := OwnElements(p, PortSecurityOf(p))
		own := slices.Concat(OwnElements(p, AddressesOf(p)), security)
		if len(own) > 0 && own[0] == PlaceholderMAC {
			own = own[1:]
		}
		// A disabled port has no addresses, but port security has its MAC address.
		if len(own) > 0 {
			h.MAC, h.Addrs, _ = strings.Cut(own[0], " ")
		}
		if all := p.ExternalIDs[OwnAddressesKey]; all != "" {
			h.Addrs = all
		}
		h.Open = allowsAnyIPv4(security)
		if h.Open && len(security) > 0 {
			_, h.GrantedSources, _ = strings.Cut(security[0], AnyAddress)
		}
		if p.ExternalIDs[IsolatedKey] != "" {
			h.Disabled, h.Addrs = true, ""
		}
		if IsOnStandby(p) {
			h = h.onStandby()
		}
	}
	h.portTraits = portTraitsOf(h, guest)
	return h
}

// Settings returns the network settings in the summary of a network's rows, or the zero settings.
func (h Summary) Settings() netsettings.Settings {
	if h.networkSettings == (unique.Handle[netsettings.Settings]{}) {
		return netsettings.Settings{}
	}
	return h.networkSettings.Value()
}

// AllAddrs returns a port's own addresses, its virtual IPs and the addresses of its stations.
func (h Summary) AllAddrs() []string {
	return slices.Concat(strings.Fields(h.Addrs), strings.Fields(h.Virtual), h.stationAddrs())
}

// HasAddr reports whether an address is among AllAddrs.
func (h Summary) HasAddr(a netip.Addr) bool {
	text := a.String()
	return hasWord(h.Addrs, text) || hasWord(h.Virtual, text) || slices.Contains(h.stationAddrs(), text)
}

// hasWord reports whether a list that is separated by spaces has a word. It doesn't split the list, because it is called
// for each of hundreds of virtual IPs.
func hasWord(list, word string) bool {
	return list == word || strings.HasPrefix(list, word+" ") || strings.HasSuffix(list, " "+word) || strings.Contains(list, " "+word+" ")
}

// OwnIPv4 returns a port's own IPv4 addresses.
func (h Summary) OwnIPv4() []netip.Addr { return ParseIPv4List(h.Addrs) }

// NeedsAntiSpoofingACLs reports whether the MAC address of a guest's port belongs in the address set through which ACLs
// restrict the ports whose port security allows all IPv4 addresses. That of a disabled port doesn't, because the port
// of the pod that runs the guest is using the same MAC address.
func (h Summary) NeedsAntiSpoofingACLs() bool { return h.needsGuard && h.Open && !h.Disabled }

// portSecurityMetricLabel returns a port's value for the label "security" of the metric that counts ports.
func (h Summary) portSecurityMetricLabel() string {
	switch {
	case h.Audited:
		return "audit"
	case h.Open:
		return "open"
	case h.Addrs == "":
		return "dhcp"
	}
	return "pinned"
}

// StationsKey is the key of external_ids that lists a port's stations, separated by spaces. Each has the form of
// FormatStation.
const StationsKey = "ovn-dhcp-ipam/stations"

// FormatStation returns "MAC,ADDRESS,CLIENT-ID". The address is empty if the station may use none, and the client
// identifier if it is the default.
func FormatStation(mac string, addrs []netip.Addr, clientID string) string {
	return strings.Join([]string{mac, JoinAddrs(addrs), clientID}, ",")
}

// openStationsOf returns the MAC addresses of a port's stations that port security allows all IPv4 addresses, separated
// by spaces.
func openStationsOf(p nbdb.Port) string {
	var macs []string
	for _, element := range PortSecurityOf(p) {
		mac, _, _ := strings.Cut(element, " ")
		if strings.Contains(p.ExternalIDs[StationsKey], mac+",") && allowsAnyIPv4([]string{element}) {
			macs = append(macs, mac)
		}
	}
	return strings.Join(macs, " ")
}

// stationRows returns a summary for each of a port's stations.
func (h Summary) stationRows() (stations []Summary) {
	for text := range strings.FieldsSeq(h.Stations) {
		mac, rest, _ := strings.Cut(text, ",")
		addr, clientID, _ := strings.Cut(rest, ",")
		open := strings.Contains(h.OpenStations, mac)
		stations = append(stations, Summary{Present: true, MAC: mac, Addrs: addr, ClientID: clientID, Open: open, portTraits: portTraits{needsGuard: open}})
	}
	return stations
}

// Clients returns the summary itself, followed by those of the port's stations.
func (h Summary) Clients() []Summary { return append([]Summary{h}, h.stationRows()...) }

// HasMAC reports whether a MAC address is the port's own, or that of one of its stations.
func (h Summary) HasMAC(mac string) bool {
	return slices.ContainsFunc(h.Clients(), func(c Summary) bool { return c.MAC == mac })
}

// HasClientID reports whether the port or one of its stations sets a DHCP client identifier.
func (h Summary) HasClientID(id string) bool {
	return slices.ContainsFunc(h.Clients(), func(c Summary) bool { return c.ClientID == id })
}

// stationAddrs returns the addresses of a port's stations.
func (h Summary) stationAddrs() (addrs []string) {
	for _, station := range h.stationRows() {
		addrs = append(addrs, strings.Fields(station.Addrs)...)
	}
	return addrs
}

// IndexClients adds a port under the MAC addresses and client identifiers of its row if n is 1, and removes it if n is -1.
func (h Summary) IndexClients(k rowgroup.Key, byMAC, byClient derivation.Index[rowgroup.Key], n int) {
	for _, client := range h.Clients() {
		byMAC.Add(client.MAC, k, n)
		if client.ClientID != "" {
			byClient.Add(client.ClientID, k, n)
		}
	}
}

const (
	// UnlistedKey is the key of external_ids that holds the port's own element of the column addresses during a migration.
	UnlistedKey = "ovn-dhcp-ipam/unlisted-addresses"
	// StandbyKey is the key of external_ids that marks a port on standby.
	StandbyKey = "ovn-dhcp-ipam/standby"
)

// IsOnStandby reports whether a port is enabled for a guest that has yet to migrate to it.
func IsOnStandby(p nbdb.Port) bool { return p.ExternalIDs[StandbyKey] != "" }

// AddressesOf returns a port's column addresses, or its own element if that is unlisted during a migration.
func AddressesOf(p nbdb.Port) []string {
	if own := p.ExternalIDs[UnlistedKey]; own != "" {
		return []string{own}
	}
	return p.Addresses
}

// standbySummary holds the fields of a Summary that a port on standby only mirrors.
type standbySummary struct {
	isSet           bool
	addrs, stations string
}

// onStandby returns the summary of a port that has no claim to the addresses in h.
func (h Summary) onStandby() Summary {
	h.standby = standbySummary{isSet: true, addrs: h.Addrs, stations: h.Stations}
	h.Disabled = true
	h.Addrs, h.Virtual, h.Stations = "", "", ""
	return h
}

// AsForwarded returns the summary for the guards against spoofing, to which a port on standby is enabled.
func (h Summary) AsForwarded() Summary {
	if h.standby.isSet {
		h.Disabled = false
		h.Addrs, h.Stations = h.standby.addrs, h.standby.stations
	}
	return h
}
