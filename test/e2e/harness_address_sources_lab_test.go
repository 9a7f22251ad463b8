// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// lifecycleRanges are the static ranges with which the guests of addressSources start.
const lifecycleRanges = `
- {network: lan, range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [imported], adopt: true}
- {network: lan, range: "2001:db8:1::10-2001:db8:1::49", subnet: "2001:db8:1::/64", namespaces: [imported], adopt: true}
- {network: lan, range: 10.1.192.50-10.1.192.59, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default]}
- {network: lan, range: "2001:db8:1::50-2001:db8:1::59", subnet: "2001:db8:1::/64", namespaces: [default]}
- {network: lan, stations: 3, namespaces: [default]}
- {network: lan, routedPrefixes: [198.51.100.1/32], subnet: 10.1.192.0/24, namespaces: [default]}
- {network: lan, routedPrefixes: ["2001:db8:9::1/128"], subnet: "2001:db8:1::/64", namespaces: [default]}
- {network: no-server, range: 10.1.192.80, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [no-server]}
- {network: answered, range: 10.1.192.70-10.1.192.79, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [answered], adopt: true}
- {network: answered, stations: 3, namespaces: [answered]}`

// lifecycleNetworks holds the settings of the NAD lan in each namespace. All these networks are on one VLAN.
var lifecycleNetworks = map[string]map[string]any{
	"default":   {"ipam": lifecycleIPAM("", "")},
	"imported":  {"ipam": lifecycleIPAM("", "")},
	"answered":  {"ipam": lifecycleIPAM("", podnet.AnswerOVN), "name": "answered"},
	"learning":  {"ipam": lifecycleIPAM("", ""), "name": "learning", "learn": podnet.LearnAll},
	"no-server": {"ipam": lifecycleIPAM(podnet.IPv4Static, ""), "name": "no-server", "learn": podnet.LearnAll},
	"ipv6-only": {"ipam": lifecycleIPAM(podnet.IPv4Off, ""), "name": "ipv6-only"},
}

func lifecycleIPAM(ipv4, answer string) podnet.IPAM {
	return podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv4: ipv4, IPv6: podnet.IPv6Auto, Answer: answer}
}

// addressSource is a guest that gets its addresses in one way. Each guest also has a link-local address, and one by SLAAC.
type addressSource struct {
	name string
	// namespace is a key of lifecycleNetworks.
	namespace             string
	static, virtual       []string
	isAppliance, hasTrunk bool
	// setUp gives the guest its addresses.
	setUp func(g *quietGuest)
}

var addressSources = []addressSource{
	{name: "leased", namespace: "default", setUp: func(g *quietGuest) {
		g.lease()
		g.home.acquireGuestLease6(&dualGuest{g.guest, g.vm}, outsideHost6.Addr())
	}},
	{name: "answered", namespace: "answered", setUp: (*quietGuest).lease},
	{name: "learned", namespace: "learning", setUp: func(g *quietGuest) { g.choose("10.1.192.60/24") }},
	// Without a server, this guest's address also tells the controller the subnet from which the next guest may choose.
	{name: "granted", namespace: "no-server", static: []string{"10.1.192.80"}, setUp: (*quietGuest).lease},
	{name: "chosen", namespace: "no-server", setUp: func(g *quietGuest) { g.choose("10.1.192.61/24") }},
	{name: "slaac", namespace: "ipv6-only", setUp: func(*quietGuest) {}},
	{name: "static", namespace: "default", static: []string{"10.1.192.50", "2001:db8:1::50"}, setUp: func(g *quietGuest) {
		g.lease()
		g.addAddress(netip.MustParsePrefix("2001:db8:1::50/64"))
	}},
	{name: "virtual", namespace: "default", virtual: []string{"10.1.192.51", "2001:db8:1::51"}, isAppliance: true, setUp: func(g *quietGuest) {
		g.lease()
		g.addAddress(netip.MustParsePrefix("10.1.192.51/24"))
		g.addAddress(netip.MustParsePrefix("2001:db8:1::51/64"))
		g.route("198.51.100.1", "10.1.192.51")
		g.route("2001:db8:9::1", "2001:db8:1::51")
	}},
	{name: "adopted", namespace: "imported", setUp: func(g *quietGuest) {
		g.adopt("10.1.192.10/24")
		g.adopt("2001:db8:1::10/64")
	}},
	{name: "adopter", namespace: "answered", setUp: func(g *quietGuest) { g.adopt("10.1.192.70/24") }},
	{name: "stations", namespace: "default", isAppliance: true, setUp: func(g *quietGuest) {
		g.lease()
		g.startStation(1)
	}},
	{name: "trunk", namespace: "default", hasTrunk: true, setUp: func(g *quietGuest) {
		g.lease()
		g.tagged = g.home.leaseOnVLAN(g.guest, g.vm, g.vlan)
	}},
	{name: "nested", namespace: "answered", isAppliance: true, setUp: func(g *quietGuest) {
		g.lease()
		g.startStation(2)
	}},
}

// quietGuest is a running guest that only answers, once it is set up.
type quietGuest struct {
	*importedVM
	name string
	// addrs are the addresses of the guest and of its station.
	addrs []netip.Addr
	// tagged is the address on vlan, if the guest has a trunk.
	tagged netip.Addr
	vlan   siteVLAN
}

// startQuietGuest starts the VM of a source on the first node. The guest has no address yet.
func (w *world) startQuietGuest(source addressSource, network site.Network) *quietGuest {
	w.t.Helper()
	own := *w
	own.lan = network
	m := kubevirt.New(source.namespace, source.name, source.namespace+"/lan")
	m.Annotations = map[string]string{}
	requestStaticAddresses(m.Annotations, source.static, source.virtual)
	if source.isAppliance {
		m.Annotations[selection.ApplianceAnnotation] = "true"
	}
	g := &quietGuest{name: source.name, importedVM: &importedVM{home: &own, senders: map[netip.Prefix]func(){}}}
	if source.hasTrunk {
		g.vlan = w.addSiteVLAN(10)
		m.Annotations[trunk.Annotation] = trunkOf(g.vlan.network.Name)
	}
	g.attach(&own, m, own.putLauncher(m, 0), 0)
	g.guest = own.addGuest(g.vm)
	w.t.Cleanup(g.stopSending)
	// The node can't derive such IPv6 addresses from the MAC address, so it has to remember them.
	w.runIn(g.guest.Netns, "ip", "link", "set", "eth0", "addrgenmode", "random")
	w.must(g.guest.LinkUp(w.t.Context()))
	return g
}

// lease starts the guest's DHCP client, and waits until it has the address of the ADD.
func (g *quietGuest) lease() {
	g.home.t.Helper()
	g.addr = g.offeredAddress()
	g.home.must(g.guest.Start(g.home.t.Context()))
	g.home.waitForDHCPEvent(g.guest, g.addr, "bound", 1)
	g.waitForEntry("the state bound", func(e podnet.Entry) bool { return e.DHCP.State == podnet.StateBound })
}

// offeredAddress returns the address of the ADD. The ADD of a guest that may adopt an address waits only briefly for the
// DHCP server. On a busy machine it therefore may have none, and the node gets the lease afterwards.
func (g *quietGuest) offeredAddress() netip.Prefix {
	g.home.t.Helper()
	if len(g.result) > 0 {
		return g.result[0]
	}
	g.waitForEntry("a leased address", func(e podnet.Entry) bool { return e.Leased().IsValid() })
	return g.entry().Leased()
}

// choose makes the guest use an address, and waits until that is learned from its ARP.
func (g *quietGuest) choose(text string) {
	g.home.t.Helper()
	addr := netip.MustParsePrefix(text)
	g.useAddress(addr)
	g.waitForEntry(text, func(e podnet.Entry) bool {
		return e.Leased().Addr() == addr.Addr() && e.DHCP.State == podnet.StateBound
	})
}

// adopt makes the guest use an address of an open range, and waits until that is granted.
func (g *quietGuest) adopt(text string) {
	g.home.t.Helper()
	addr := netip.MustParsePrefix(text)
	g.useAddress(addr)
	g.waitForEntry(text, func(e podnet.Entry) bool { return e.Adoption.Grants(addr.Addr()) && e.DHCP.State == podnet.StateBound })
}

// route gives the guest an address of a routed prefix, which the site reaches through the next hop.
func (g *quietGuest) route(addr, nextHop string) {
	w := g.home
	w.t.Helper()
	w.runIn(g.guest.Netns, "ip", "link", "set", "lo", "up")
	w.runIn(g.guest.Netns, "ip", "addr", "add", addr, "dev", "lo")
	w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "route", "add", addr, "via", nextHop)))
	g.addrs = append(g.addrs, netip.MustParseAddr(addr))
}

// startStation starts a further DHCP client behind the guest's NIC, and waits until the entry has its lease.
func (g *quietGuest) startStation(n byte) {
	w := g.home
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	s, err := g.guest.AddStation(ctx, stationMAC(n), fmt.Sprint("station", n))
	w.must(err)
	w.must(s.Start(ctx))
	bound, err := s.Await(ctx, "bound", 1)
	w.must(err)
	g.waitForEntry("the station's lease", func(e podnet.Entry) bool {
		return slices.ContainsFunc(e.Stations, func(s podnet.Station) bool { return s.Addr == bound.Addr && s.State == podnet.StateBound })
	})
	g.addrs = append(g.addrs, bound.Addr.Addr())
	w.pinOutsideHost(s)
}

func (g *quietGuest) waitForEntry(what string, has func(podnet.Entry) bool) {
	g.w.t.Helper()
	g.w.eventually(func() string {
		if e := g.entry(); !has(e) {
			return fmt.Sprintf("the entry of guest %s lacks %s: %+v", g.name, what, e)
		}
		return ""
	})
}

// fallQuiet ends the set-up of a guest, and notes the addresses that it has by now.
func (g *quietGuest) fallQuiet() {
	w := g.home
	w.t.Helper()
	g.stopSending()
	var listed string
	w.eventually(func() string {
		listed = w.runIn(g.guest.Netns, "ip", "-o", "addr", "show", "dev", "eth0")
		if strings.Contains(listed, "tentative") || !strings.Contains(listed, "mngtmpaddr") {
			return fmt.Sprintf("guest %s hasn't finished SLAAC: %s", g.name, listed)
		}
		return ""
	})
	for line := range strings.Lines(listed) {
		g.addrs = append(g.addrs, netip.MustParsePrefix(strings.Fields(line)[3]).Addr())
	}
	w.pinOutsideHost(g.guest)
}
