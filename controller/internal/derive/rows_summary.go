// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"
	"strings"
	"unique"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// rowSummary holds what derivations need to know about the existing database rows of one port, network or other group
// of rows.
type rowSummary struct {
	present bool
	network string
	// mac is a port's MAC address. addrs are its own IP addresses and virtual its virtual IPs, separated by spaces.
	mac, addrs, virtual string
	// clientID is a port's DHCP client identifier; "" for the default.
	clientID string
	// stations is the value of stationsKey, and openStations the result of openStationsOf. Read both through stationRows.
	stations, openStations string
	// open means that port_security allows the port all IPv4 addresses. disabled means that OVN forwards nothing for the
	// port.
	open, disabled bool
	// grantedSources is what the port_security of an open port lists after anyAddress, such as virtual IPs and routed prefixes.
	grantedSources string
	// standby is read through asForwarded. A port on standby counts as disabled.
	standby standbySummary
	// dhcpOptionsUUID is the UUID of the row with which OVN answers the port's guest; "" for none.
	dhcpOptionsUUID string
	portTraits
	// bound means that OVN has bound the port, as the northbound database says.
	bound bool
	// plugin is the plugin type that has written a switch or port.
	plugin string
	// networkSettings is read through the method settings. It is a handle, because the summary of every port would
	// otherwise carry a large unused struct.
	networkSettings unique.Handle[networkSettings]
	// leaseJSON is the leaseRow of a stored lease, as JSON.
	leaseJSON string
	// replySlots is the size of a network's pool for policy.ReplyGuard.
	replySlots int
}

// storedSummary is the compact form of a rowSummary. Apart from their addresses and client identifiers, most ports of a
// network have the same summary, so they share it.
type storedSummary struct {
	mac, addrs, clientID string
	rest                 unique.Handle[rowSummary]
}

func (h rowSummary) stored() storedSummary {
	rest := h
	rest.mac, rest.addrs, rest.clientID = "", "", ""
	return storedSummary{mac: h.mac, addrs: h.addrs, clientID: h.clientID, rest: unique.Make(rest)}
}

func (s storedSummary) summary() rowSummary {
	if s.rest == (unique.Handle[rowSummary]{}) {
		return rowSummary{}
	}
	h := s.rest.Value()
	h.mac, h.addrs, h.clientID = s.mac, s.addrs, s.clientID
	return h
}

// portTraits say how to treat an existing port that can't be derived, or is no longer wanted.
type portTraits struct {
	// sendsRelease means that a DHCP RELEASE may have to pass the port after its pod has ended.
	sendsRelease bool
	// needsGuard means that the port, if it is a guest's, is restricted by ACLs while its port security allows all IPv4
	// addresses.
	needsGuard bool
	// unknownAddresses means that the pod may use addresses that are not known.
	unknownAddresses bool
	// outlivesNAD means that the port stays, in its port groups, even if its NAD is not one of ours.
	outlivesNAD bool
}

// portTraitsOf returns the traits of an existing port. guest means that it is a virtual machine's.
func portTraitsOf(h rowSummary, guest bool) portTraits {
	if h.plugin == "" {
		// The port is still as OVN-Kubernetes created it. It has no ACL that allows its own addresses, so our ACLs
		// against spoofing would disconnect it. Nor is it kept for a DHCP RELEASE: we would send none, and the port
		// would wait outside its port groups.
		return portTraits{unknownAddresses: h.addrs == "", outlivesNAD: true}
	}
	return portTraits{sendsRelease: !guest, needsGuard: h.open || h.addrs == ""}
}

// parseIPv4List returns the IPv4 addresses in a list that is separated by spaces.
func parseIPv4List(list string) []netip.Addr {
	var out []netip.Addr
	for text := range strings.FieldsSeq(list) {
		if a, err := netip.ParseAddr(text); err == nil && a.Is4() {
			out = append(out, a)
		}
	}
	return out
}

func summarizeRows(k rowgroup.Key, owned nbdb.Rows) rowSummary {
	h := rowSummary{present: !owned.Empty(), replySlots: policy.CountReplySlots(owned)}
	for _, s := range owned.Switches {
		if text := s.ExternalIDs[settingsKey]; text != "" { // the uplink switch of a layer2 network has no settings
			h.networkSettings = unique.Make(parseSettings(text))
		}
		h.plugin = s.ExternalIDs[PluginKey]
	}
	for _, row := range owned.DHCPOptions {
		h.leaseJSON = row.ExternalIDs[leaseKey]
	}
	if !k.IsPort() || !h.present {
		return h
	}
	guest := false
	for _, p := range owned.Ports {
		h.network, h.clientID, h.bound = NetworkIn(p.ExternalIDs), p.ExternalIDs[clientIDKey], p.Up
		h.plugin = p.ExternalIDs[PluginKey]
		h.virtual = p.ExternalIDs[virtualKey]
		h.stations, h.openStations = p.ExternalIDs[stationsKey], openStationsOf(p)
		h.dhcpOptionsUUID = p.DHCPv4Options
		h.disabled = p.Enabled != nil && !*p.Enabled
		guest = p.Options[optionNoAnnouncement] != ""
		security := ownElements(p, p.PortSecurity)
		own := slices.Concat(ownElements(p, AddressesOf(p)), security)
		if len(own) > 0 && own[0] == placeholderMAC {
			own = own[1:]
		}
		// A disabled port has no addresses, but port security has its MAC address.
		if len(own) > 0 {
			h.mac, h.addrs, _ = strings.Cut(own[0], " ")
		}
		if all := p.ExternalIDs[ownAddressesKey]; all != "" {
			h.addrs = all
		}
		h.open = allowsAnyIPv4(security)
		if h.open && len(security) > 0 {
			_, h.grantedSources, _ = strings.Cut(security[0], anyAddress)
		}
		if p.ExternalIDs[isolatedKey] != "" {
			h.disabled, h.addrs = true, ""
		}
		if IsOnStandby(p) {
			h = h.onStandby()
		}
	}
	h.portTraits = portTraitsOf(h, guest)
	return h
}

// settings returns the network settings in the summary of a network's rows, or the zero settings.
func (h rowSummary) settings() networkSettings {
	if h.networkSettings == (unique.Handle[networkSettings]{}) {
		return networkSettings{}
	}
	return h.networkSettings.Value()
}

// allAddrs returns a port's own addresses, its virtual IPs and the addresses of its stations.
func (h rowSummary) allAddrs() []string {
	return slices.Concat(strings.Fields(h.addrs), strings.Fields(h.virtual), h.stationAddrs())
}

func (h rowSummary) hasAddr(a netip.Addr) bool { return slices.Contains(h.allAddrs(), a.String()) }

// ownIPv4 returns a port's own IPv4 addresses.
func (h rowSummary) ownIPv4() []netip.Addr { return parseIPv4List(h.addrs) }

// needsAntiSpoofingACLs reports whether the MAC address of a guest's port belongs in the address set through which ACLs
// restrict the ports whose port security allows all IPv4 addresses. That of a disabled port doesn't, because the port
// of the pod that runs the guest is using the same MAC address.
func (h rowSummary) needsAntiSpoofingACLs() bool { return h.needsGuard && h.open && !h.disabled }

// portSecurityMetricLabel returns a port's value for the label "security" of the metric that counts ports.
func (h rowSummary) portSecurityMetricLabel() string {
	switch {
	case h.open:
		return "open"
	case h.addrs == "":
		return "dhcp"
	}
	return "pinned"
}
