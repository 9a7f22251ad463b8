// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// On a network with ipam.answer, the node keeps the lease of a virtual machine, and OVN answers the
// guest from a row of DHCP_Options (ovn-nb(5)). All ports of a network with the same options share
// a row. A port refers to the row once it exists.

// longestRenewal is the longest time until a guest renews its lease, and so hears of changes.
const longestRenewal = 5 * time.Minute

// asks reports whether a port's guest talks to the site's DHCPv4 server itself.
func (p *pod) asks(e entry) bool { return p.vm != "" && e.Answer == nil && !e.IPv6Only }

// answers reports whether OVN should answer a port's guest now. The node's lease must last longer
// than the one that the guest would get.
func (st *State) answers(p *pod, e entry, addrs []netip.Addr) bool {
	if p.vm == "" || e.Answer == nil || e.Answer.LeaseTime == 0 || len(addrs) == 0 {
		return false
	}
	return e.Expires.IsZero() || !st.derivations.Passed(e.Answer.End(e.Expires))
}

// dhcpOptions returns the row with which OVN answers a guest.
func (e entry) dhcpOptions(network string) nbdb.DHCPOptions {
	a, lease := e.Answer, e.Answer.LeaseTime
	options := map[string]string{
		"server_id":  podnet.AnsweringServer,
		"server_mac": podnet.AnsweringMAC,
		"lease_time": strconv.Itoa(lease),
		"T1":         strconv.Itoa(min(lease/2, int(longestRenewal/time.Second))),
		"T2":         strconv.Itoa(lease * 7 / 8),
	}
	if len(a.Domain) > 0 {
		options["domain_name"] = strconv.Quote(a.Domain)
	}
	if len(a.Search) > 0 {
		options["domain_search_list"] = strconv.Quote(strings.Join(a.Search, ","))
	}
	if len(a.DNS) > 0 {
		options["dns_server"] = list(a.DNS)
	}
	if len(a.NTP) > 0 {
		options["ntp_server"] = list(a.NTP)
	}
	if a.MTU > 0 {
		options["mtu"] = strconv.Itoa(a.MTU)
	}
	// Routes on the link come first: some guests set routes in this order, and others may need them.
	var onLink, routes []string
	if len(e.gateways) > 0 && e.gateways[0].Is4() {
		options["router"] = e.gateways[0].String()
		routes = append(routes, "0.0.0.0/0,"+e.gateways[0].String())
	}
	if len(a.Routes) > 0 { // these replace the router option (RFC 3442)
		for _, r := range a.Routes {
			if route := r.Dest.String() + "," + r.NextHop.String(); r.NextHop.IsUnspecified() {
				onLink = append(onLink, route)
			} else {
				routes = append(routes, route)
			}
		}
		options["classless_static_route"] = "{" + strings.Join(append(onLink, routes...), ", ") + "}"
		options["ms_classless_static_route"] = options["classless_static_route"]
	}
	row := nbdb.DHCPOptions{CIDR: e.addrs[0].Masked().String(), Options: options}
	text := network + " " + row.CIDR
	for _, name := range slices.Sorted(maps.Keys(options)) {
		text += fmt.Sprintf(" %s=%s", name, options[name])
	}
	row.ExternalIDs = map[string]string{nbdb.OwnIDKey: nbdb.HashedName(text)}
	return row
}

func list(addrs []netip.Addr) string {
	return "{" + strings.Join(podnet.Texts(addrs), ", ") + "}"
}

// answerMemberships returns the memberships of a port whose guest OVN answers.
func (st *State) answerMemberships(k rowgroup.Key, p *pod, e entry, network string) []membership {
	if p.vm == "" || e.Answer == nil || st.objects.placeOf(p) != here {
		return nil
	}
	out := []membership{{rowgroup.Network(network), st.networks.compiler(network).AnsweredPorts().Name, k.PortName()}}
	if addrs, _, _ := st.rights.addresses(k, e, network); st.answers(p, e, addrs) {
		id := e.dhcpOptions(network).ExternalIDs[nbdb.OwnIDKey]
		out = append(out, membership{rowgroup.DHCPOptions(network, id), id, k.String()})
	}
	return out
}

// answeredBy returns the UUID of the row with which OVN should answer a port's guest; "" for none.
func (st *State) answeredBy(p *pod, e entry, addrs []netip.Addr, network string) string {
	if !st.answers(p, e, addrs) {
		return ""
	}
	id := e.dhcpOptions(network).ExternalIDs[nbdb.OwnIDKey]
	if !st.rows.Get(rowgroup.DHCPOptions(network, id)).present {
		return "" // the database would drop a reference to a missing row
	}
	return nbdb.DHCPOptionsUUID(id)
}

// desiredOptions returns a row of DHCP options. It is made from any port that needs it, since all
// of them need the same. The row stays until no port refers to it.
func (st *State) desiredOptions(k rowgroup.Key) Outcome {
	for port := range st.members.row(k.Name()).All() {
		of, _ := rowgroup.Parse(port)
		if _, e, ok := st.objects.entryOf(of); ok && e.Answer != nil && len(e.addrs) > 0 {
			if row := e.dhcpOptions(k.Network()); row.ExternalIDs[nbdb.OwnIDKey] == k.Name() {
				return Outcome{Rows: nbdb.Rows{DHCPOptions: []nbdb.DHCPOptions{row}}}
			}
		}
	}
	return Outcome{Keep: st.rows.byOptions.Has(nbdb.DHCPOptionsUUID(k.Name()))}
}
