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

// On a network with ipam.answer, the node daemon maintains the lease of a VM, and OVN answers the guest's DHCP client
// from a row of DHCP_Options (ovn-nb(5)). All ports of a network that have the same options share one row. A port refers
// to the row only once the row exists.

// dhcpAnswers derives the DHCP_Options rows from which OVN answers the DHCP clients of guests.
type dhcpAnswers struct {
	derivations *graph
	objects     *sourceObjects
	rows        *existingRows
	members     *groupMemberships
	networks    *networks
	arbiter     *addressArbiter
}

func newDHCPAnswers(st *State) *dhcpAnswers {
	return &dhcpAnswers{
		derivations: st.derivations,
		objects:     st.objects,
		rows:        st.rows,
		members:     st.members,
		networks:    st.networks,
		arbiter:     st.arbiter,
	}
}

// longestRenewal caps the renewal time (T1) that a guest is given. A guest learns of changed options only when it
// renews.
const longestRenewal = 5 * time.Minute

// shouldAnswer reports whether OVN should answer the DHCP requests of a VM's guest now. The lease that the node holds
// from the site's server must last longer than the lease that OVN would give the guest.
func (da *dhcpAnswers) shouldAnswer(p *pod, e annotationEntry, addrs []netip.Addr) bool {
	if p.vm == "" || e.Answer == nil || e.Answer.LeaseTime == 0 || len(addrs) == 0 || len(e.addrs) == 0 {
		return false
	}
	return e.Expires.IsZero() || !da.derivations.Passed(e.Answer.End(e.Expires))
}

func ovnAddressList(addrs []netip.Addr) string {
	return "{" + strings.Join(podnet.Texts(addrs), ", ") + "}"
}

// groupsOfAnsweredPort returns what a port is a member of if its guest gets its DHCP replies from OVN: the port group of
// all such ports and, while OVN should answer, the users of its DHCP_Options row, which causes that row to exist.
func (da *dhcpAnswers) groupsOfAnsweredPort(k rowgroup.Key, p *pod, e annotationEntry, network string) []membership {
	if p.vm == "" || e.Answer == nil || da.objects.locationOf(p) != inOurZone {
		return nil
	}
	out := []membership{{rowgroup.Network(network), da.networks.policyNetwork(network).AnsweredPorts().Name, k.PortName()}}
	if allowed, _, _ := da.arbiter.allowedAddresses(e, network); da.shouldAnswer(p, e, allowed.Own().Addrs()) {
		id := e.dhcpOptions(network).ExternalIDs[nbdb.OwnIDKey]
		out = append(out, membership{rowgroup.DHCPOptions(network, id), id, k.String()})
	}
	return out
}

// optionsUUID returns the UUID of the DHCP_Options row from which OVN should answer a port's guest, or "" if there is
// none.
func (da *dhcpAnswers) optionsUUID(p *pod, e annotationEntry, addrs []netip.Addr, network string) string {
	if !da.shouldAnswer(p, e, addrs) {
		return ""
	}
	id := e.dhcpOptions(network).ExternalIDs[nbdb.OwnIDKey]
	if !da.rows.Get(rowgroup.DHCPOptions(network, id)).present {
		return "" // the database would drop a reference to a missing row
	}
	return nbdb.DHCPOptionsUUID(id)
}

// desiredOptions returns a DHCP_Options row. It is built from any one of the ports that need it, because they all need
// the same options. The row is kept until no port refers to it.
func (da *dhcpAnswers) desiredOptions(k rowgroup.Key) Outcome {
	for port := range da.members.membersOf(k.Name()).All() {
		of, _ := rowgroup.Parse(port)
		if _, e, ok := da.objects.annotationEntryOf(of); ok && e.Answer != nil && len(e.addrs) > 0 {
			if row := e.dhcpOptions(k.Network()); row.ExternalIDs[nbdb.OwnIDKey] == k.Name() {
				return Outcome{Rows: nbdb.Rows{DHCPOptions: []nbdb.DHCPOptions{row}}}
			}
		}
	}
	return Outcome{Keep: da.rows.byOptions.Has(nbdb.DHCPOptionsUUID(k.Name()))}
}

// dhcpOptions returns the DHCP_Options row from which OVN answers the guest's DHCP requests on this attachment.
func (e annotationEntry) dhcpOptions(network string) nbdb.DHCPOptions {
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
		options["dns_server"] = ovnAddressList(a.DNS)
	}
	if len(a.NTP) > 0 {
		options["ntp_server"] = ovnAddressList(a.NTP)
	}
	if a.MTU > 0 {
		options["mtu"] = strconv.Itoa(a.MTU)
	}
	// On-link routes come first, because some guests install routes in the order given, and the other routes may depend
	// on them.
	var onLink, routes []string
	if len(e.gateways) > 0 && e.gateways[0].Is4() {
		options["router"] = e.gateways[0].String()
		routes = append(routes, "0.0.0.0/0,"+e.gateways[0].String())
	}
	if len(a.Routes) > 0 { // classless static routes replace the router option (RFC 3442)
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
