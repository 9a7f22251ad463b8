// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

// simBed is a generated site in the simulation. Its workloads have the order of the site's.
type simBed struct {
	*simulation
	// second has the bystander's node, with its own daemon and API. It is nil if there is none.
	second            *simulation
	site              oracle.Site
	gateways, clients map[oracle.Subnet]*simnet.Host
	// partner is the second server of a failover pair, or nil.
	partner *simnet.DHCPServer
	// listed saves a tenth of the time, since most versions of a pod are listed several times.
	listed map[podWithWarnings]status.Attachment
}

type podWithWarnings struct {
	pod      *corev1.Pod
	warnings int
}

func (s *simulation) buildSite(site oracle.Site) *simBed {
	b := &simBed{s, nil, site, map[oracle.Subnet]*simnet.Host{}, map[oracle.Subnet]*simnet.Host{}, nil, map[podWithWarnings]status.Attachment{}}
	s.applySettings(site.Settings)
	if site.Suppresses {
		names := slices.Sorted(maps.Keys(simnet.Leaves()))
		name := names[s.random.IntN(len(names))]
		s.log.Info("the leaves follow " + name)
		s.SuppressARP(simnet.Leaves()[name], s.node)
		b.site.AnswersUnicast = simnet.Leaves()[name].AnswersUnicast
	}
	for _, subnet := range site.Subnets {
		s.DHCP.AddScope(subnet.OnLink(subnet.Host(oracle.ServerHost).Addr), subnet.Router())
		client := subnet.Host(oracle.ClientHost)
		b.clients[subnet] = s.AddHost(client.MAC, client.Addr)
		if subnet.IsRouted() {
			b.addGateway(subnet)
		}
	}
	b.addServers()
	s.answerAsController(b.grantAll)
	for _, w := range site.Workloads {
		switch {
		case w.Node != 0:
			b.startBystander(w)
		case w.Kind == oracle.StaticPod:
			b.startPod(w)
		default:
			b.startGuest(w)
		}
		s.waitUpTo(3 * time.Second)
	}
	return b
}

var serverBehindRelay = netip.MustParseAddr("198.51.100.67")

func (s *simulation) applySettings(settings oracle.Settings) {
	if settings.HasRelay {
		s.DHCP.PretendRelay(serverBehindRelay)
	}
	if settings.OnlyReserved {
		s.DHCP.RemovePool()
	}
	if settings.FrameCap != s.frameCap {
		s.stopDaemon()
		s.frameCap = settings.FrameCap
		s.startDaemon()
	}
}

func (b *simBed) addGateway(subnet oracle.Subnet) {
	own := subnet.Host(oracle.GatewayHost)
	if subnet.Gateway == oracle.AnycastGateway {
		own = subnet.Host(oracle.LeafHost)
	}
	gateway := b.AddHost(own.MAC, own.Addr, subnet.Remote())
	b.gateways[subnet] = gateway
	if b.random.IntN(2) == 0 {
		gateway.SetReachableTime(4 * time.Hour)
	}
	switch subnet.Gateway {
	case oracle.SmallGateway:
		gateway.Discard(exceedsSmallMTU)
	case oracle.PinglessGateway:
		b.ignorePings(subnet, 0)
	case oracle.AnycastGateway:
		gateway.AddAnycast(subnet.Router(), subnet.Host(oracle.GatewayHost).MAC)
		gateway.Discard(func(frame []byte) bool {
			p, _ := ether.ParseARP(frame)
			return p.Sender.IsUnspecified()
		})
	}
}

func (b *simBed) startPod(w oracle.Workload) {
	pod := b.plug(func(a *state.Attachment) {
		a.MAC = w.NIC.MAC.String()
		a.Static = &podnet.Static{Addrs: []netip.Addr{w.Hosts[0].Addr}, Grant: &podnet.Grant{Subnet: w.Subnet.Prefix, Gateway: w.Subnet.Router()}}
	})
	pod.SetRouter(w.Subnet.Router())
	b.daemon.site.Added(&state.Add{Attachment: pod.record, NextHopAnswered: w.Subnet.IsRouted()})
}

func (b *simBed) startBystander(w oracle.Workload) {
	b.second = new(*b.simulation)
	b.second.node = b.AddNode("node2")
	b.second.api = simnet.NewAPI(b.seed, simnet.Noise{})
	b.second.stateDir = b.t.TempDir()
	b.second.datapath = &simDatapath{}
	b.second.startDaemon()
	(&simBed{simulation: b.second}).startPod(w)
}

// pods returns the pods of the site's workloads.
func (b *simBed) pods() (pods []*corev1.Pod) {
	for _, w := range b.workloads {
		pods = append(pods, b.podOf(w))
	}
	if b.second == nil {
		return pods
	}
	bystander := b.second.podOf(b.second.workloads[len(pods)]).DeepCopy()
	bystander.Spec.NodeName = "node2"
	return append(pods, bystander)
}

func (b *simBed) siteViews() siterules.Views {
	views := siterules.NewViews(time.Now(), func(string) *podnet.NetConf { return nil })
	for _, pod := range b.pods() {
		views.Add(pod)
	}
	return views
}

func (b *simBed) startGuest(w oracle.Workload) {
	station, hasStation := w.Station()
	b.DHCP.Reserve(w.NIC.MAC, w.NIC.Addr)
	vm := b.attach(func(a *state.Attachment) {
		a.VM = a.Pod
		a.MAC = w.NIC.MAC.String()
		a.Discovered = b.leaseOfADD(w)
		probed, _ := watcher.NewState(time.Now()).Next(time.Now(), watcher.Probed{Lease: *a.Discovered})
		a.Watched = &state.GuestPort{State: probed}
		if hasStation {
			one := podnet.Privileges{Stations: 1}
			a.Static = &podnet.Static{Appliance: &podnet.Appliance{Privileges: one}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: one}}}
		}
		if w.Kind == oracle.StaticGuest {
			addr := w.Hosts[0].Addr
			a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: addr, Last: addr, Gateway: w.Subnet.Router(), PerNIC: 1}}}
		}
	})
	vm.SetRouter(w.Subnet.Router())
	if w.UsesLease() {
		vm.StartDHCP()
	}
	if w.Kind == oracle.StaticGuest {
		vm.AddAddr(w.Hosts[0].Addr)
	}
	if hasStation {
		b.DHCP.Reserve(station.MAC, station.Addr)
		host := vm.port.AddHost(station.MAC)
		host.SetRouter(w.Subnet.Router())
		admit := host.Discard(func([]byte) bool { return true }) // A station gets no lease before its admission.
		host.StartDHCP()
		b.within(20*time.Second, "the station's admission", func() bool { return b.entryOf(vm).Admission.Admits(station.MAC.String()) })
		admit()
	}
}

// leaseOfADD returns the lease that a VM starts with. Half of them end before the fault unless the guest takes them over.
func (b *simBed) leaseOfADD(w oracle.Workload) *dhcp.Lease {
	now := time.Now().UTC()
	period := []time.Duration{40 * time.Second, time.Hour}[b.random.IntN(2)]
	server := w.Subnet.Host(oracle.ServerHost).Addr
	if b.site.Settings.HasRelay {
		server = serverBehindRelay
	}
	return &dhcp.Lease{
		HardwareAddr: w.NIC.MAC, Addr: w.Subnet.OnLink(w.NIC.Addr), Gateway: w.Subnet.Router(), Server: server,
		Acquired: now, Renew: now.Add(period / 2), Rebind: now.Add(period / 8 * 7), Expires: now.Add(period),
	}
}

// grantAll admits each station, and grants each claim.
func (b *simBed) grantAll(e *podnet.Entry) {
	w := b.site.Workloads[slices.IndexFunc(b.site.Workloads, func(w oracle.Workload) bool { return slices.Equal(w.NIC.MAC, e.MAC) })]
	if station, _ := w.Station(); len(e.Stations) > 0 {
		e.Admission = &podnet.Admission{Admitted: []string{station.MAC.String()}}
	}
	if e.Adoption == nil {
		return
	}
	for _, addr := range e.Adoption.Unanswered(e.Claims) {
		e.Adoption.Granted = append(e.Adoption.Granted, podnet.AdoptedAddress{Addr: w.Subnet.OnLink(addr), Gateway: w.Subnet.Router()})
	}
}

func (b *simBed) ForgetNeighbors() {
	for _, client := range b.clients {
		client.ForgetNeighbors()
	}
}

func (b *simBed) Passes(p oracle.Ping) bool {
	const tries = 7 // The node then hears three ARP requests in a row, although some are lost.
	host := b.clients[p.Subnet]
	from := host.Addr()
	if p.IsRemote {
		host = b.gateways[p.Subnet]
		from = p.Subnet.Remote()
	}
	for range tries {
		if host.PingFrom(from, p.To, p.Size) {
			return true
		}
	}
	return false
}

func (b *simBed) Status() oracle.Reports {
	var reported status.Problems
	warnings := b.api.Warnings()
	for _, e := range warnings {
		reported.Add(e)
	}
	found := oracle.Reports{}
	for i, pod := range b.pods() {
		key := podWithWarnings{pod, len(warnings)}
		if _, ok := b.listed[key]; !ok {
			b.listed[key] = status.Of(key.pod, func(string) bool { return true }, reported)[0]
		}
		listed := oracle.ReportOf(b.listed[key].At(time.Now()))
		listed.Findings = siterules.Narrowed(pod, simNADKey, listed.Findings, b.siteViews)
		found[b.site.Workloads[i].Name] = listed
	}
	return found
}
