//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// nestedGuestsExample is deploy/examples/nested-guests.yaml.
type nestedGuestsExample struct {
	grants, policy string
	template       metav1.ObjectMeta
}

func readNestedGuestsExample(t *testing.T) (e nestedGuestsExample) {
	t.Helper()
	objects, grants := readExample(t, "nested-guests.yaml")
	e.grants = grants
	machine, policy, _ := strings.Cut(objects, "\n---\n")
	var parsed struct {
		Spec struct {
			Template struct{ Metadata metav1.ObjectMeta }
		}
	}
	if err := yaml.Unmarshal([]byte(machine), &parsed); err != nil {
		t.Fatal(err)
	}
	e.policy, e.template = policy, parsed.Spec.Template.Metadata
	return e
}

func (e nestedGuestsExample) options(nodes int) site.Options {
	return site.Options{Lab: lab.Options{Nodes: nodes}, ControllerArgs: []string{"--static-ranges", e.grants}}
}

// hypervisor is a running VM that may have stations.
type hypervisor struct {
	*vm
	// at is the node of the VM's pod. home is the world of the guest's network namespaces, which stay in a migration.
	at    worldNode
	home  *world
	guest *lab.Guest
	// wire sends frames on the guest's NIC.
	wire *station
}

// startHypervisor starts the example's VM, and applies its policy.
func (h worldNode) startHypervisor(e nestedGuestsExample) *hypervisor {
	h.t.Helper()
	h.apply(e.policy)
	m := h.machineOnLAN("hypervisor")
	m.Labels, m.Annotations = e.template.Labels, e.template.Annotations
	v := h.startVM(m, h.node)
	g := h.bootGuestOnline(v)
	return &hypervisor{vm: v, at: h, home: h.world, guest: g, wire: h.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())}
}

// startStation starts a macvlan container with a DHCP client, which gets these arguments.
func (h *hypervisor) startStation(n byte, args ...string) *lab.Guest {
	h.home.t.Helper()
	s, err := h.guest.AddStation(h.home.t.Context(), stationMAC(n), fmt.Sprint("station-", n))
	h.home.must(err)
	s.ClientArgs = args
	h.home.must(s.Start(h.home.t.Context()))
	return s
}

// waitForLease returns the address of a station's n-th lease.
func (h *hypervisor) waitForLease(s *lab.Guest, n int) netip.Addr {
	h.home.t.Helper()
	ctx, cancel := context.WithTimeout(h.home.t.Context(), waitTimeout)
	defer cancel()
	e, err := s.Await(ctx, "bound", n)
	h.home.must(err)
	return e.Addr.Addr()
}

// waitForElement waits until port security allows a station exactly these addresses, followed by no others than those of
// the guest and its stations. "" means that it has no element.
func (h *hypervisor) waitForElement(mac net.HardwareAddr, addresses string) {
	h.at.t.Helper()
	h.at.eventually(func() string {
		security := h.at.nbctl("lsp-get-port-security", h.port())
		got := ""
		for line := range strings.Lines(security) {
			if rest, ok := strings.CutPrefix(line, mac.String()); ok {
				got = strings.TrimSpace(rest)
			}
		}
		e, _ := h.at.entry(h.pod, "default/lan")
		ofGuest := podnet.Texts(portaddr.OfPort(e, true).Addrs())
		further, ok := strings.CutPrefix(got, addresses)
		isPinned := strings.HasSuffix(addresses, " 0.0.0.0")
		isForeign := func(addr string) bool { return !isPinned || !slices.Contains(ofGuest, addr) }
		if !ok || slices.ContainsFunc(strings.Fields(further), isForeign) {
			return fmt.Sprintf("port security has %q, want %q for %s", security, addresses, mac)
		}
		return ""
	})
}

// waitForPinned waits until a station has its n-th lease, is restricted to it, and reaches the gateway.
func (h *hypervisor) waitForPinned(s *lab.Guest, n int) netip.Addr {
	h.home.t.Helper()
	addr := h.waitForLease(s, n)
	h.waitForElement(s.MAC, addr.String()+" 0.0.0.0")
	h.at.nbctl("--wait=hv", "sync")
	h.home.waitForPing(s.Netns, h.home.Lab.Phys.Gateway.String())
	return addr
}

// listed returns what the VM's entry says about a station.
func (h *hypervisor) listed(mac net.HardwareAddr) podnet.Station {
	e, _ := h.at.entry(h.pod, "default/lan")
	if i := slices.IndexFunc(e.Stations, func(s podnet.Station) bool { return s.MAC == mac.String() }); i >= 0 {
		return e.Stations[i]
	}
	return podnet.Station{}
}

// waitForRejection sends requests from a MAC address until an Event says why it is rejected.
func (h *hypervisor) waitForRejection(mac net.HardwareAddr, why string) {
	h.at.t.Helper()
	h.at.eventually(func() string {
		events := h.at.podEvents(h.pod)
		if len(h.at.matchingEvents(events, podevent.StationRejected, mac.String()+" is rejected: its MAC address is in use by "+why)) > 0 {
			return ""
		}
		h.home.send(h.wire, broadcast, h.home.clientFrame(mac, mac, dhcpv4.MessageTypeDiscover, "request"))
		return fmt.Sprintf("no rejection of %s among:\n%v", mac, events)
	})
	h.waitForElement(mac, "")
}

// assertOnlyArrives sends frames from the guest, of which only the one named "allowed" may reach the victim.
func (h *hypervisor) assertOnlyArrives(victim *member, frames map[string][]byte) {
	h.home.t.Helper()
	h.at.nbctl("--wait=hv", "sync")
	h.home.marks++
	marker := h.wire.arpRequest(netip.AddrFrom4([4]byte{198, 18, byte(h.home.marks >> 8), byte(h.home.marks)}))
	got := h.home.sendAndCollect(h.wire, frames, marker, map[string]*station{"victim": victim.station}, func(string, []byte) {}, "allowed")
	if arrived := slices.Compact(got["victim"]); !slices.Equal(arrived, []string{"allowed"}) {
		h.home.t.Errorf("these frames have reached the victim: %q", arrived)
	}
}

// TestStations runs the example for nested guests with macvlan containers.
func TestStations(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Fabric)
	t.Parallel()
	example := readNestedGuestsExample(t)
	w := newWorld(t, example.options(2))
	testStations(worldNode{w, 0}, worldNode{w, 1}, example)
}

func testStations(a, b worldNode, example nestedGuestsExample) {
	h := a.startHypervisor(example)
	victim := b.attachMember("default", "victim", b.node, nil)
	images := b.attachMember("default", "images", b.node, map[string]string{"app": "images"})
	gateway := a.Lab.Phys.Gateway
	first, second := h.startStation(1), h.startStation(2)
	firstAddr, secondAddr := h.waitForPinned(first, 1), h.waitForPinned(second, 1)
	a.waitForPodEvent(h.pod, podevent.StationLeased, fmt.Sprintf("%s has %s", first.MAC, firstAddr))
	a.waitForReport(a.node, []string{"status", a.sourceFlag}, "default/lan+station", firstAddr.String()+"/24", secondAddr.String()+"/24")

	// The policy admits the stations by the VM's label, and no other pod.
	a.waitForPing(first.Netns, images.addr.String())
	b.nbctl("--wait=hv", "sync")
	b.must(b.checkNoPingReply("sandbox-default-victim", images.addr.String()))

	b.waitForPing("sandbox-default-victim", gateway.String())
	stopPings := b.startLosslessPings("sandbox-default-victim", gateway)
	third := testStationsStayWithinGrant(h, victim, firstAddr, secondAddr)
	stopPings()

	// Nothing is sent to or by the second station, so only the node can have announced it.
	pings := a.startPings(first.Netns, gateway)
	a.waitForPingReplies("before the migration", pings, 1)
	source := h.vm
	h.vm, h.at = moveGuest(h.guest, source, a, b, "target"), b
	b.waitForMACLearned(second.MAC)
	b.markMigrationCompleted(h.vm)
	a.deleteLauncher(source, corev1.PodSucceeded)
	a.waitForPingReplies("after the migration", pings, 3)
	a.must(pings.Stop())
	h.waitForElement(second.MAC, secondAddr.String()+" 0.0.0.0")
	a.waitForReachable(secondAddr.String())
	a.waitForPing(third.Netns, images.addr.String())

	// A new daemon follows the stations of the previous one.
	b.must(b.StopNode(b.node, syscall.SIGKILL))
	b.must(b.StartNode(b.t.Context(), b.node))
	before := h.listed(second.MAC)
	time.Sleep(time.Second) // The entry has whole seconds, and the migration may just have extended the lease.
	a.must(second.Renew())
	a.waitForDHCPEvent(second, before.Addr, "renew", 1)
	b.eventually(func() string {
		if now := h.listed(second.MAC); now.Expires.After(before.Expires) && now.Addr == before.Addr {
			return ""
		}
		return fmt.Sprintf("no renewal of %v is in the entry", before)
	})

	// One more station is rejected until another has gone.
	thirdAddr := h.waitForLease(third, 2)
	fourth := h.startStation(4)
	b.waitForPodEvent(h.pod, podevent.StationRejected, fourth.MAC.String()+" is rejected: the NIC has all 3 nested DHCP clients")
	b.waitForReport(b.node, b.traceArgs(h.pod, 0), "3 of 3 granted nested DHCP clients have a lease", "the NIC has all 3 nested DHCP clients")
	a.must(third.Stop(a.t.Context()))
	h.waitForPinned(fourth, 1)
	h.waitForElement(third.MAC, "")
	b.waitForPodEvent(h.pod, podevent.StationRemoved, third.MAC.String())
	a.eventually(func() string {
		leases, err := a.Lab.DHCP.Leases()
		a.must(err)
		if slices.ContainsFunc(leases, func(l lab.DHCPLease) bool { return l.Addr == thirdAddr && l.MAC.String() == third.MAC.String() }) {
			return fmt.Sprintf("the server still has the station's lease of %s", thirdAddr)
		}
		return ""
	})
	a.waitForPing(first.Netns, gateway.String())
	b.assertNoEvent(h.pod, podevent.PodNetworksRestored)
	b.assertMatchesParsed()
}

// testStationsStayWithinGrant has a guest with two stations, which have these addresses, try to use what others have. It
// returns a third station.
func testStationsStayWithinGrant(h *hypervisor, victim *member, first, second netip.Addr) *lab.Guest {
	w := h.home
	gateway := w.Lab.Phys.Gateway
	out, err := w.Lab.InPhys(w.t.Context(), "ip", "-br", "link", "show", w.Lab.Phys.Bridge).Output()
	w.must(err)
	gatewayMAC, err := net.ParseMAC(strings.Fields(string(out))[2])
	w.must(err)
	h.waitForRejection(gatewayMAC, "the gateway")
	h.waitForRejection(victim.mac, "pod default/victim")

	bound, open := stationMAC(1), stationMAC(3)
	datagram := func(from net.HardwareAddr, source netip.Addr, text string) []byte {
		return udpFrame(broadcast, from, source, broadcastIPv4, [2]uint16{4000, 4000}, text)
	}
	h.assertOnlyArrives(victim, map[string][]byte{
		"allowed":                    w.clientFrame(bound, bound, dhcpv4.MessageTypeInform, "bound inform"),
		"the victim's chaddr":        w.clientFrame(bound, victim.mac, dhcpv4.MessageTypeInform, "victim's chaddr"),
		"a sibling's chaddr":         w.clientFrame(bound, stationMAC(2), dhcpv4.MessageTypeInform, "sibling's chaddr"),
		"the victim's address":       datagram(bound, victim.addr, "bound as victim"),
		"a MAC address without DHCP": datagram(stationMAC(9), w.hostPrefix(9).Addr(), "unknown"),
		"the gateway's MAC address":  datagram(gatewayMAC, first, "gateway's MAC"),
		"ARP for the victim":         arpFrame(broadcast, bound, bound, victim.addr, victim.addr),
		"ARP for the gateway":        arpFrame(broadcast, bound, bound, gateway, gateway),
		"a DHCP server":              offerFrame(broadcast, bound, first, "bound offer"),
	})
	for _, shared := range [][]byte{datagram(bound, second, "as sibling"), datagram(bound, h.addr.Addr(), "as VM"), datagram(h.mac, first, "as station")} {
		h.assertOnlyArrives(victim, map[string][]byte{"allowed": shared})
	}
	// KubeVirt's bridge learns only from the guest, so it would keep the frames for the forged MAC addresses from OVN.
	w.runIn(h.netns, "ip", "link", "set", kubevirt.LinksOf(h.call.IfName).Bridge, "type", "bridge", "fdb_flush")
	w.waitForReport(w.nodeOf(h.pod), w.traceArgs(h.pod, 0), "not one of its nested DHCP clients")

	w.eventually(func() string {
		w.send(h.wire, broadcast, w.clientFrame(open, open, dhcpv4.MessageTypeDiscover, "request"))
		if h.listed(open).MAC == "" {
			return "the third station is not listed"
		}
		return ""
	})
	h.waitForElement(open, "0.0.0.0/0")
	h.assertOnlyArrives(victim, map[string][]byte{
		"allowed":              w.clientFrame(open, open, dhcpv4.MessageTypeInform, "open inform"),
		"a free address":       datagram(open, w.hostPrefix(9).Addr(), "open as free"),
		"the victim's address": datagram(open, victim.addr, "open as victim"),
		"a sibling's address":  datagram(open, first, "open as sibling"),
		"ARP for the gateway":  arpFrame(broadcast, open, open, gateway, gateway),
		"a DHCP server":        offerFrame(broadcast, open, w.hostPrefix(9).Addr(), "open offer"),
	})

	// With the victim's client identifier, the station gets the victim's lease. With its own, it recovers. It asks for
	// unicast replies, for which dnsmasq would write the station into the ARP cache of its host, the gateway.
	third := h.startStation(3, "-C", "-x", "0x3d:01"+hex.EncodeToString(victim.mac))
	if got := h.waitForLease(third, 1); got != victim.addr {
		w.t.Fatalf("with the victim's client identifier, the station got %s and not %s", got, victim.addr)
	}
	w.assertGatewayHasNoEntry(victim.addr, open)
	h.waitForElement(open, "0.0.0.0")
	h.assertOnlyArrives(victim, map[string][]byte{
		"allowed":              datagram(bound, first, "bound as itself"),
		"the victim's address": datagram(open, victim.addr, "leased as victim"),
		"ARP for the victim":   arpFrame(broadcast, open, open, victim.addr, victim.addr),
	})
	w.must(third.Stop(w.t.Context()))
	third.ClientArgs = nil
	w.must(third.Start(w.t.Context()))
	h.waitForPinned(third, 2)
	return third
}
