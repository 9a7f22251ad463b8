// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

// pingTime is how long ISC dhcpd waits before it makes an offer.
const pingTime = time.Second

// serverFaults are apart from simFaults, whose number decides which site a seed has.
var serverFaults = map[oracle.Fault]simInjection{
	oracle.ForeignServer:  func(b *simBed) func() { return b.plugInHomeRouter(oracle.HomeSubnet) },
	oracle.ServerInSubnet: func(b *simBed) func() { return b.plugInHomeRouter(b.site.Victim.Subnet) },
}

func simFaultOf(fault oracle.Fault) simInjection {
	if inject, ok := serverFaults[fault]; ok {
		return inject
	}
	return simFaults[fault]
}

// TestSitesWithSeveralServers is TestNoFalseAlarm for sites with further DHCP servers.
func TestSitesWithSeveralServers(t *testing.T) {
	traits := simTraits
	traits.Servers = []oracle.ServerKind{oracle.OneServer, oracle.FailoverPair, oracle.SplitScope, oracle.Superscope, oracle.Renumbering}
	traits.Faults = append(oracle.FaultsIn(serverFaults), oracle.GatewayDown)
	tally := oracle.NewTally(t)
	simulate(t, 12, failoverNoise, func(s *simulation) { s.testSite(oracle.Generate(s.seed, traits), tally) })
	tally.Require(t, map[oracle.Fault]oracle.Score{oracle.ForeignServer: {Single: 4}, oracle.ServerInSubnet: {Single: 4}})
}

// TestSitesWithTwoRouters has seeds of its own, because few sites can have a server on their gateway.
func TestSitesWithTwoRouters(t *testing.T) {
	traits := simTraits
	traits.Servers = []oracle.ServerKind{oracle.TwoRouters}
	traits.Faults = oracle.FaultsIn(serverFaults)
	tally := oracle.NewTally(t)
	simulate(t, 4, failoverNoise, func(s *simulation) { s.testSite(oracle.Generate(s.seed, traits), tally) })
}

// surveyMAC is the MAC address from which the node looks for DHCP servers.
var surveyMAC = podnet.DeriveMAC("cluster", simNodeName, "physnet", "survey of 0")

// beginAdd does what the first record of an ADD causes.
func (s *simulation) beginAdd() {
	adding := state.Attachment{State: state.Adding, OnNetwork: state.OnNetwork{PhysicalNetwork: "physnet"}}
	_, err := s.daemon.site.Check().Run(s.t.Context(), adding)
	s.must(err)
	time.Sleep(time.Millisecond)
}

// askAsOutsider has a host beside the cluster ask for a lease a few times, so that the node hears the replies in spite of losses.
func (s *simulation) askAsOutsider(servers map[*simnet.DHCPServer]netip.Addr) {
	host := s.AddHost(s.NewMAC())
	for server, addr := range servers {
		server.Reserve(host.MAC, addr)
	}
	for range 3 {
		host.StartOver()
		time.Sleep(2 * pingTime)
	}
	host.SetPaused(true)
}

// hearSiteAlone lets the node hear so many searches that a server that appears afterwards is a newcomer.
func (s *simulation) hearSiteAlone(servers map[*simnet.DHCPServer]netip.Addr) {
	for range 3 {
		s.askAsOutsider(servers)
	}
}

func (b *simBed) addServers() {
	subnet := b.site.Subnets[0]
	if b.site.Servers.IsOnGateway {
		b.DHCP.PretendRelay(subnet.Router())
	}
	kind := b.site.Servers.Kind
	if kind == oracle.OneServer {
		return
	}
	if kind == oracle.Superscope || kind == oracle.Renumbering {
		subnet = b.site.SpareSubnet()
		for _, gateway := range b.gateways {
			if subnet.IsRouted() {
				gateway.AddAddr(subnet.Router())
			}
		}
	}
	own := subnet.Host(oracle.SecondServerHost)
	router := subnet.Router()
	if kind == oracle.TwoRouters {
		router = own.Addr
	}
	server := b.AddDHCPServer(own.MAC, subnet.OnLink(own.Addr), router)
	for i, w := range b.site.Workloads {
		switch {
		case kind != oracle.FailoverPair:
			server.Reserve(w.NIC.MAC, subnet.Host(oracle.FirstSpareHost+1+byte(i)).Addr)
		case w.Subnet == subnet:
			server.Reserve(w.NIC.MAC, w.NIC.Addr)
		}
	}
	if kind == oracle.FailoverPair {
		b.partner = server
	} else {
		server.DelayOffers(pingTime)
		server.Discard(isDHCPRequest) // A workload that has missed the first offer must still get the address that the site expects.
	}
	b.beginAdd()
	if kind == oracle.Renumbering || kind == oracle.TwoRouters {
		b.DHCP.SetPaused(true)
		b.askAsOutsider(map[*simnet.DHCPServer]netip.Addr{server: subnet.Host(oracle.FirstSpareHost).Addr})
		b.DHCP.SetPaused(false)
	}
}

func isDHCPRequest(frame []byte) bool {
	d, _ := ether.ParseDatagram(frame)
	m, err := dhcpv4.FromBytes(d.Payload)
	return err == nil && m.MessageType() == dhcpv4.MessageTypeRequest
}

func (b *simBed) delayOffers(d time.Duration) {
	b.DHCP.DelayOffers(d)
	if b.partner != nil {
		b.partner.DelayOffers(d)
	}
}

// plugInHomeRouter lets the victim start over, and take an address from a server that names itself as the gateway.
func (b *simBed) plugInHomeRouter(subnet oracle.Subnet) (undo func()) {
	victim := b.workloads[slices.IndexFunc(b.workloads, func(w *simWorkload) bool { return slices.Equal(w.MAC, b.site.Victim.NIC.MAC) })]
	outsiders := map[*simnet.DHCPServer]netip.Addr{b.DHCP: b.site.Victim.Subnet.Host(oracle.FirstSpareHost + 20).Addr}
	b.hearSiteAlone(outsiders)
	own := subnet.Host(oracle.HomeRouterHost)
	router := b.AddDHCPServer(own.MAC, subnet.OnLink(own.Addr), own.Addr)
	router.Reserve(surveyMAC, subnet.Host(oracle.FirstSpareHost+23).Addr)
	router.Reserve(victim.MAC, subnet.Host(oracle.FirstSpareHost+22).Addr)
	b.delayOffers(pingTime)
	outsiders[router] = subnet.Host(oracle.FirstSpareHost + 21).Addr
	b.askAsOutsider(outsiders)
	b.startOverUntil(victim, own.Addr)
	return func() {
		router.SetPaused(true)
		b.delayOffers(0)
		b.startOverUntil(victim, b.site.Victim.Subnet.Router())
	}
}

// startOverUntil has a guest ask for a new lease until it gets one with a gateway, which may be the zero Addr.
func (s *simulation) startOverUntil(w *simWorkload, gateway netip.Addr) {
	s.t.Helper()
	w.SetRouter(gateway)
	for range 10 {
		w.StartOver()
		time.Sleep(3 * pingTime)
		e := s.entryOf(w)
		if w.Addr().IsValid() && e.Leased().Addr() == w.Addr() && e.DHCP.State == podnet.StateBound && cmp.Or(e.Gateways...) == gateway {
			return
		}
	}
	s.t.Fatalf("the guest has got no lease with the gateway %v: %+v", gateway, s.entryOf(w))
}

// addRouter connects a DHCP server that names itself as the gateway.
func (s *simulation) addRouter(own string) *simnet.DHCPServer {
	prefix := netip.MustParsePrefix(own)
	return s.addOpenServer(prefix, prefix.Addr())
}

// addOpenServer connects a DHCP server that answers the node's search too.
func (s *simulation) addOpenServer(own netip.Prefix, gateway netip.Addr) *simnet.DHCPServer {
	server := s.AddDHCPServer(s.NewMAC(), own, gateway)
	server.Reserve(surveyMAC, own.Addr().Next().Next())
	return server
}

// addGuestOf starts a guest that gets an offer from a router too.
func (s *simulation) addGuestOf(router *simnet.DHCPServer) *simWorkload {
	s.beginAdd()
	return s.addGuest(func(a *state.Attachment) { router.Reserve(a.HardwareAddr(), router.Addr().Next()) })
}

// serverFindingIn returns the finding about a second server in a version of a pod, or the zero value.
func (s *simulation) serverFindingIn(pod *corev1.Pod) finding.Finding {
	for _, f := range assess.Recorded(assess.RecordOf(pod, simNADKey, s.entryIn(pod))) {
		if f.Reason == podevent.DHCPServersDiffer {
			return f
		}
	}
	return finding.Finding{}
}

func (s *simulation) checkNeverBlamed(w *simWorkload) {
	s.t.Helper()
	for _, pod := range s.api.Versions(w.record.Pod) {
		if f := s.serverFindingIn(pod); f.Reason != "" {
			s.t.Fatalf("%s has had a finding: %s", pod.Name, f.Message())
		}
	}
}

// blame says whom the finding about a second server is about, or is "" without one.
func (s *simulation) blame(w *simWorkload) finding.Kind {
	return s.serverFindingIn(s.podOf(w)).Subject.Kind
}

func (s *simulation) checkNoOutage(workloads ...*simWorkload) {
	s.t.Helper()
	for _, w := range workloads {
		for _, pod := range s.api.Versions(w.record.Pod) {
			if f := s.serverFindingIn(pod); f.Impact == finding.Outage {
				s.t.Fatalf("%s has had an outage: %s", pod.Name, f.Message())
			}
		}
	}
}

// TestLeaseFromSecondServer starts a guest beside a second server, and then restarts the daemon.
func TestLeaseFromSecondServer(t *testing.T) {
	const foreign, sites = "192.168.1.1/24", "10.1.9.1/16"
	onGateway := func(s *simulation) { s.DHCP.PretendRelay(s.Gateway.Addr()) }
	behindRelay := func(s *simulation) { s.DHCP.PretendRelay(serverBehindRelay) }
	for name, test := range map[string]struct {
		// gateway is a separate host that the second server names, or "".
		router, gateway string
		prepare         func(*simulation)
		hasNeighbor     bool
		// restarts says that the neighbor is older than the daemon, which so has not heard the site's server alone.
		restarts, isSiteFaster bool
		// hasOutsiders says that the node has heard the site's server answer several more clients.
		hasOutsiders bool
		want         finding.Kind
		isAdvice     bool
	}{
		"first workload":                                  {router: foreign, want: finding.Segment},
		"first workload, site's subnet":                   {router: sites, want: finding.Segment},
		"first workload, relay":                           {router: sites, prepare: behindRelay, want: finding.Workload},
		"separate gateway":                                {router: foreign, gateway: "192.168.1.254", want: finding.Segment},
		"separate gateway, neighbor":                      {router: foreign, gateway: "192.168.1.254", hasNeighbor: true, want: finding.Workload},
		"separate gateway, site's subnet":                 {router: sites, gateway: "10.1.9.254", hasNeighbor: true},
		"separate gateway, site's subnet, first workload": {router: sites, gateway: "10.1.9.254"},
		"separate gateway, site's subnet, newcomer":       {router: sites, gateway: "10.1.9.254", hasNeighbor: true, hasOutsiders: true, want: finding.Workload, isAdvice: true},
		"two routers":                                     {router: foreign, prepare: onGateway, want: finding.Segment},
		"two routers share a subnet":                      {router: sites, prepare: onGateway},
		"two routers, neighbor":                           {router: foreign, prepare: onGateway, hasNeighbor: true, want: finding.Workload},
		"two routers, site's subnet, neighbor":            {router: sites, prepare: onGateway, hasNeighbor: true},
		"two routers, site's subnet, newcomer":            {router: sites, prepare: onGateway, hasNeighbor: true, hasOutsiders: true, want: finding.Workload},
		"two routers, older neighbor":                     {router: foreign, prepare: onGateway, hasNeighbor: true, restarts: true, want: finding.Workload},
		"faster site behind a relay":                      {router: foreign, prepare: behindRelay, isSiteFaster: true},
		"faster site on the gateway":                      {router: foreign, prepare: onGateway, hasNeighbor: true, isSiteFaster: true},
		"server that is switched off":                     {router: foreign, prepare: func(s *simulation) { s.DHCP.SetPaused(true) }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				if test.prepare != nil {
					test.prepare(s)
				}
				if test.hasNeighbor {
					s.beginAdd()
					defer s.checkNeverBlamed(s.addGuest())
				}
				if test.hasOutsiders {
					s.hearSiteAlone(nil)
				}
				if test.restarts {
					s.stopDaemon()
					s.startDaemon()
					time.Sleep(time.Second)
				}
				own := netip.MustParsePrefix(test.router)
				gateway := own.Addr()
				if test.gateway != "" {
					gateway = s.AddHost(s.NewMAC(), netip.MustParseAddr(test.gateway)).Addr()
				}
				router := s.addOpenServer(own, gateway)
				slower := s.DHCP
				if test.isSiteFaster {
					slower = router
				}
				slower.DelayOffers(pingTime)
				w := s.addGuestOf(router)
				if test.want == "" {
					time.Sleep(3 * time.Minute)
					s.checkNeverBlamed(w)
					return
				}
				s.within(30*time.Second, "the finding", func() bool { return s.blame(w) == test.want })
				found := s.serverFindingIn(s.podOf(w))
				if text := found.Message(); !strings.Contains(text, router.Addr().String()+" (MAC address "+router.MAC.String()) {
					s.t.Errorf("the finding doesn't name the server: %s", text)
				}
				if (found.Impact == finding.Advice) != test.isAdvice {
					s.t.Errorf("the finding has the impact %s", found.Impact)
				}
				s.checkFindingLasts(w, found)
				router.SetPaused(true)
				s.startOverUntil(w, s.Gateway.Addr())
				s.within(2*time.Minute, "the end of the finding", func() bool { return s.blame(w) == "" })
				s.checkNoOutage(w)
			})
		})
	}
}

// checkFindingLasts restarts the daemon while the second server runs.
func (s *simulation) checkFindingLasts(w *simWorkload, want finding.Finding) {
	s.t.Helper()
	seen := len(s.api.Versions(w.record.Pod))
	s.stopDaemon()
	s.startDaemon()
	time.Sleep(5 * time.Minute)
	for _, pod := range s.api.Versions(w.record.Pod)[seen:] {
		if got := s.serverFindingIn(pod); got.Impact != want.Impact || got.Message() != want.Message() {
			s.t.Fatalf("the finding has become %+v", got)
		}
	}
}

// TestUnpluggedSecondServerIsAnOutage takes the gateway from a guest that has the wrong lease, and brings it back.
func TestUnpluggedSecondServerIsAnOutage(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		s.beginAdd()
		defer s.checkNeverBlamed(s.addGuest())
		s.DHCP.DelayOffers(pingTime)
		router := s.addRouter("192.168.1.1/24")
		w := s.addGuestOf(router)
		hasOutage := func() bool {
			return slices.ContainsFunc(assess.Recorded(assess.RecordOf(s.podOf(w), simNADKey, s.entryOf(w))), func(f finding.Finding) bool {
				return f.Impact == finding.Outage && f.Causes[0].Name == finding.SecondServer.Name
			})
		}
		s.within(30*time.Second, "the risk", func() bool { return s.blame(w) == finding.Workload && !hasOutage() })
		router.SetPaused(true)
		s.within(2*time.Minute, "the outage", hasOutage)
		router.SetPaused(false)
		s.within(time.Minute, "the end of the outage", func() bool { return s.blame(w) == finding.Workload && !hasOutage() })
	})
}

// TestDeadGatewayOfSecondServer has a guest take the lease of a server whose gateway doesn't exist. In the opposite case, the guest
// has the lease of the site's older server, whose gateway fails.
func TestDeadGatewayOfSecondServer(t *testing.T) {
	faultsOf := func(s *simulation, w *simWorkload) (text string) {
		for _, f := range assess.Recorded(assess.RecordOf(s.podOf(w), simNADKey, s.entryOf(w))) {
			if assess.IsFault(f) {
				text += f.Message() + "\n"
			}
		}
		return text
	}
	for name, test := range map[string]struct {
		server, gateway string
		hasNeighbor     bool
	}{
		"first workload":                {server: "192.168.1.1/24", gateway: "192.168.1.254"},
		"neighbor":                      {server: "192.168.1.1/24", gateway: "192.168.1.254", hasNeighbor: true},
		"site's subnet, first workload": {server: "10.1.9.1/16", gateway: "10.1.9.254"},
		"site's subnet, neighbor":       {server: "10.1.9.1/16", gateway: "10.1.9.254", hasNeighbor: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				if test.hasNeighbor {
					s.beginAdd()
					defer s.checkNeverBlamed(s.addGuest())
				}
				server := s.addOpenServer(netip.MustParsePrefix(test.server), netip.MustParseAddr(test.gateway))
				s.DHCP.DelayOffers(pingTime)
				w := s.addGuestOf(server)
				time.Sleep(3 * time.Minute)
				text := faultsOf(s, w)
				if !strings.Contains(text, server.Addr().String()+" (MAC address") || !strings.Contains(text, s.DHCP.Addr().String()+" (MAC address") {
					s.t.Errorf("the findings don't name both servers: %s", text)
				}
			})
		})
	}
	t.Run("the site's gateway", func(t *testing.T) {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			s.beginAdd()
			s.addGuest()
			router := s.addRouter("192.168.1.1/24")
			router.DelayOffers(pingTime)
			w := s.addGuestOf(router)
			s.Gateway.SetPaused(true)
			time.Sleep(3 * time.Minute)
			if text := faultsOf(s, w); !strings.Contains(text, finding.GatewayDown.Text) || strings.Contains(text, finding.SecondServer.Text) {
				s.t.Errorf("want the gateway as the cause, and not the second server: %s", text)
			}
		})
	})
}

// TestSiteServesOnlyKnownClients has a new daemon hear a home router before the site's, which ignores a laptop and the node.
func TestSiteServesOnlyKnownClients(t *testing.T) {
	for _, hasOlderGuest := range []bool{true, false} {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			s.DHCP.PretendRelay(s.Gateway.Addr())
			s.DHCP.Ignore(surveyMAC)
			if hasOlderGuest {
				defer s.checkNeverBlamed(s.addGuest())
			}
			s.stopDaemon()
			s.startDaemon()
			s.beginAdd()
			router := s.addRouter("192.168.1.1/24")
			laptop := s.AddHost(s.NewMAC())
			s.DHCP.Discard(func(frame []byte) bool { return slices.Equal(frame[6:12], laptop.MAC) })
			router.Reserve(laptop.MAC, netip.MustParseAddr("192.168.1.9"))
			laptop.StartOver()
			time.Sleep(10 * time.Second)

			healthy := s.addGuest()
			s.DHCP.DelayOffers(pingTime)
			victim := s.addGuestOf(router)
			time.Sleep(10 * time.Minute)
			s.checkNoOutage(healthy, victim)
			want := []finding.Kind{finding.Segment, finding.Segment}
			if hasOlderGuest {
				want = []finding.Kind{"", finding.Workload}
			}
			if got := []finding.Kind{s.blame(healthy), s.blame(victim)}; !slices.Equal(got, want) {
				s.t.Fatalf("the findings are about %q, want %q", got, want)
			}
			if a, b := s.serverFindingIn(s.podOf(healthy)), s.serverFindingIn(s.podOf(victim)); !hasOlderGuest && a.Message() != b.Message() {
				s.t.Errorf("one fault has two messages:\n%s\n%s", a.Message(), b.Message())
			}
			events := slices.DeleteFunc(s.api.Events(), func(e string) bool { return !strings.Contains(e, podevent.DHCPServersDiffer) })
			if len(events) != 1 {
				s.t.Errorf("one fault has the Events %q", events)
			}
			s.DHCP.SetPaused(true)
			s.within(time.Hour, "the end of the finding", func() bool { return s.blame(victim) == "" })
		})
	}
}

// TestRiskEndsWithSecondServer has a guest with the right lease, on a node that can't tell which of two routers is the site's.
func TestRiskEndsWithSecondServer(t *testing.T) {
	for _, isDaemonDown := range []bool{false, true} {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			s.DHCP.PretendRelay(s.Gateway.Addr())
			router := s.addRouter("192.168.1.1/24")
			router.DelayOffers(pingTime)
			w := s.addGuestOf(router)
			s.within(30*time.Second, "the risk", func() bool { return s.blame(w) == finding.Segment })
			time.Sleep(2 * time.Hour)
			if s.blame(w) == "" {
				s.t.Fatal("the risk has ended while the second server runs")
			}
			router.SetPaused(true)
			if isDaemonDown {
				s.stopDaemon()
				s.startDaemon()
			}
			s.within(3*time.Minute, "the end of the risk", func() bool { return s.blame(w) == "" })
		})
	}
}

// TestNewRouterReplacesServer moves a VLAN to a router that has a DHCP server of its own, while the old server still answers.
func TestNewRouterReplacesServer(t *testing.T) {
	start := func(s *simulation) *simnet.DHCPServer {
		s.beginAdd()
		s.addGuest()
		s.DHCP.DelayOffers(pingTime)
		return s.addRouter("192.168.1.1/24")
	}
	t.Run("it routes the old subnet", func(t *testing.T) {
		simulate(t, 2, simnet.Noise{}, func(s *simulation) {
			router := start(s)
			s.Gateway.SetPaused(true)
			router.AddAddr(s.Gateway.Addr())
			w := s.addGuestOf(router)
			time.Sleep(3 * time.Minute)
			s.checkNeverBlamed(w)
		})
	})
	t.Run("the old server is switched off later", func(t *testing.T) {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			router := start(s)
			w := s.addGuestOf(router)
			s.within(30*time.Second, "the finding", func() bool { return s.blame(w) != "" })
			s.DHCP.SetPaused(true)
			s.within(3*time.Minute, "the end of the finding", func() bool { return s.blame(w) == "" })
		})
	})
}
