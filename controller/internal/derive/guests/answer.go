// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// On a network with ipam.answer, the node daemon maintains the lease of a VM, and OVN answers the guest's DHCP client
// from a row of DHCP_Options (ovn-nb(5)). All ports of a network that have the same options share one row. A port refers
// to the row only once the row exists.

// DHCPAnswers derives the DHCP_Options rows from which OVN answers the DHCP clients of guests.
type DHCPAnswers struct {
	objects  *input.Objects
	rows     *nbrows.Existing
	members  *nbrows.Memberships
	networks *netdef.Networks
	arbiter  *arbiter.Arbiter
}

// NewDHCPAnswers returns the rules for OVN's DHCP answers.
func NewDHCPAnswers(in input.Facts, nets *netdef.Networks, arb *arbiter.Arbiter) *DHCPAnswers {
	return &DHCPAnswers{
		objects:  in.Objects,
		rows:     in.Rows,
		members:  in.Members,
		networks: nets,
		arbiter:  arb,
	}
}

// longestRenewal caps the renewal time (T1) that a guest is given. A guest learns of changed options only when it
// renews.
const longestRenewal = 5 * time.Minute

// shouldAnswer reports whether OVN should answer the DHCP requests of a VM's guest now. A live node decides whether the
// guest keeps its address beyond the lease, and otherwise removes it from the entry.
func (da *DHCPAnswers) shouldAnswer(p *input.Pod, e input.Entry, addrs []netip.Addr) bool {
	if p.VM == "" || e.Answer == nil || e.Answer.LeaseTime == 0 || len(addrs) == 0 || len(e.Addrs) == 0 {
		return false
	}
	return !da.arbiter.LeaseExpiredOnDeadNode(p, e)
}

func ovnAddressList(addrs []netip.Addr) string {
	return "{" + strings.Join(podnet.Texts(addrs), ", ") + "}"
}

// GroupsOfAnsweredPort returns what a port is a member of if its guest gets its DHCP replies from OVN: the port group of
// all such ports and, while OVN should answer, the users of its DHCP_Options row, which causes that row to exist.
func (da *DHCPAnswers) GroupsOfAnsweredPort(k rowgroup.Key, p *input.Pod, e input.Entry, network string) []nbrows.Membership {
	if p.VM == "" || e.Answer == nil || da.objects.LocationOf(p) != input.InOurZone {
		return nil
	}
	out := []nbrows.Membership{{Group: rowgroup.Network(network), Row: da.networks.PolicyNetwork(network).AnsweredPorts().Name, Element: k.PortName()}}
	if allowed, _, _ := da.arbiter.AllowedAddresses(e, network); da.shouldAnswer(p, e, allowed.Own().Addrs()) {
		id := DHCPOptionsOf(e, network).ExternalIDs[nbdb.OwnIDKey]
		out = append(out, nbrows.Membership{Group: rowgroup.DHCPOptions(network, id), Row: id, Element: k.String()})
	}
	return out
}

// OptionsUUID returns the UUID of the DHCP_Options row from which OVN should answer a port's guest, or "" if there is
// none.
func (da *DHCPAnswers) OptionsUUID(p *input.Pod, e input.Entry, addrs []netip.Addr, network string) string {
	if !da.shouldAnswer(p, e, addrs) {
		return ""
	}
	id := DHCPOptionsOf(e, network).ExternalIDs[nbdb.OwnIDKey]
	if !da.rows.Get(rowgroup.DHCPOptions(network, id)).Present {
		return "" // the database would drop a reference to a missing row
	}
	return nbdb.DHCPOptionsUUID(id)
}

// DesiredOptions returns a DHCP_Options row. It is built from any one of the ports that need it, because they all need
// the same options. The row is kept until no port refers to it.
func (da *DHCPAnswers) DesiredOptions(k rowgroup.Key) derived.Outcome {
	for port := range da.members.MembersOf(k.Name()).All() {
		of, _ := rowgroup.Parse(port)
		if _, e, ok := da.objects.EntryOf(of); ok && e.Answer != nil && len(e.Addrs) > 0 {
			if row := DHCPOptionsOf(e, k.Network()); row.ExternalIDs[nbdb.OwnIDKey] == k.Name() {
				return derived.Outcome{Rows: nbdb.Rows{DHCPOptions: []nbdb.DHCPOptions{row}}}
			}
		}
	}
	return derived.Outcome{Keep: da.rows.ByOptions.Has(nbdb.DHCPOptionsUUID(k.Name()))}
}

// DHCPOptionsOf returns the DHCP_Options row from which OVN answers the guest's DHCP requests on this attachment.
func DHCPOptionsOf(e input.Entry, network string) nbdb.DHCPOptions {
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
	if len(e.Gateways) > 0 && e.Gateways[0].Is4() {
		options["router"] = e.Gateways[0].String()
		routes = append(routes, "0.0.0.0/0,"+e.Gateways[0].String())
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
	row := nbdb.DHCPOptions{CIDR: e.Addrs[0].Masked().String(), Options: options}
	text := network + " " + row.CIDR
	for _, name := range slices.Sorted(maps.Keys(options)) {
		text += fmt.Sprintf(" %s=%s", name, options[name])
	}
	row.ExternalIDs = map[string]string{nbdb.OwnIDKey: nbdb.HashedName(text)}
	return row
}
