// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
)

// TestRateRules checks at each end of a pod's interface that a limit's burst passes, and little more. Frames of other
// kinds must all pass. Any other host can ask for answers, so that must keep the pod neither from asking nor from answering its router.
func TestRateRules(t *testing.T) {
	t.Run("node's end", func(t *testing.T) { testRateRules(t, "other", nftables.ChainHookIngress) })
	t.Run("pod's end", func(t *testing.T) { testRateRules(t, "net1", nftables.ChainHookEgress) })
}

func testRateRules(t *testing.T, ifname string, hook *nftables.ChainHook) {
	cnitest.EnterPod(t, 1500, 0)
	for _, command := range []string{
		"link add br0 type bridge mcast_snooping 0", "link set br0 up", "link set other master br0",
		"link add out1 type veth peer name out2", "link set out1 master br0 up", "link set out2 up",
	} {
		cnitest.RunIP(t, command)
	}
	pod, outside := listenOn(t, "net1"), listenOn(t, "out2")
	from, to := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	v4 := disguise.Path{FromMAC: from, ToMAC: to, From: netip.MustParseAddr("192.0.2.1"), To: netip.MustParseAddr("192.0.2.2")}
	var b disguise.Builder
	udp := func(source, destination uint16) []byte {
		return ether.UDPFrame(from, to, netip.AddrPortFrom(v4.From, source), netip.AddrPortFrom(v4.To, destination), bytes.Repeat([]byte{1}, 32))
	}
	arp := func(sender netip.Addr) []byte {
		return slices.Concat(to, from, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, from, sender.AsSlice(), make([]byte, 6), v4.To.AsSlice())
	}
	arpReply := arp(v4.From)
	arpReply[ether.HeaderLen+7] = 2
	icmp6 := func(kind byte) []byte {
		own := podnet.LinkLocal(from).AsSlice()
		return slices.Concat(to, from, []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 24, 58, 255}, own, own, []byte{kind, 0, 0, 0, 0, 0, 0, 0}, own)
	}
	advertisement := icmp6(neighborAdvertisement)
	sentTo := func(mac net.HardwareAddr, frame []byte) []byte { return slices.Concat(mac, frame[len(mac):]) }
	allNodes, router, learner := net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}, topology.MACOf(v4.To), topology.LearnerMAC("blue")
	plain := state.Attachment{OnNetwork: state.OnNetwork{Network: "blue", MAC: from.String()}}
	plain.IPv6 = &state.IPv6{}
	plain.RouterKnown = true
	server, routed, choosing, upgraded := plain, plain, plain, plain
	choosing.Chooses = true
	upgraded.Watched = &state.GuestPort{}
	upgraded.Watched.State.Chooses = true
	server.Router = true
	routed.Topology = podnet.TopologyLayer2
	unlimited := rateLimit{burst: 2 * neighborLimit.burst}
	marker := b.Whole(v4, 9)[0].Frames[0]

	for name, test := range map[string]struct {
		attachment state.Attachment
		frame      []byte
		want       rateLimit
	}{
		"client's message":          {plain, udp(68, 67), dhcpLimit},
		"relay agent's message":     {plain, udp(67, 67), dhcpLimit},
		"another port":              {plain, udp(68, 69), unlimited},
		"server as a client":        {server, udp(68, 67), dhcpLimit},
		"server's message":          {server, udp(67, 67), unlimited},
		"role of a server":          {withRoles(plain, podnet.RoleDHCPServer), udp(67, 67), unlimited},
		"role of a relay agent":     {withRoles(plain, podnet.RoleDHCPRelay), udp(67, 67), unlimited},
		"relay agent as a client":   {withRoles(plain, podnet.RoleDHCPRelay), udp(68, 67), dhcpLimit},
		"relay agent on layer2":     {withRoles(routed, podnet.RoleDHCPRelay), udp(67, 67), dhcpLimit},
		"ARP probe":                 {plain, arp(netip.IPv4Unspecified()), neighborLimit},
		"ARP on localnet":           {plain, arp(v4.From), unlimited},
		"ARP with learn: all":       {choosing, arp(v4.From), neighborLimit},
		"the same after an upgrade": {upgraded, arp(v4.From), neighborLimit},
		"ARP reply on localnet":     {plain, arpReply, unlimited},
		"ARP reply on layer2":       {routed, arpReply, unlimited},
		"ARP reply to the router":   {routed, sentTo(router, arpReply), neighborLimit},
		"ARP reply to all":          {routed, sentTo(ether.Broadcast(), arpReply), neighborLimit},
		"ARP reply to the learner":  {choosing, sentTo(learner, arpReply), neighborLimit},
		"ARP on layer2":             {routed, arp(v4.From), neighborLimit},
		"neighbor solicitation":     {plain, icmp6(neighborSolicitation), neighborLimit},
		"neighbor advertisement":    {plain, advertisement, unlimited},
		"advertisement to all":      {plain, sentTo(allNodes, advertisement), neighborLimit},
		"echo request":              {plain, icmp6(128), unlimited},
	} {
		began := time.Now()
		if err := replaceChain(ifname, ifname, hook, leaseIndependentFilterRules(test.attachment)); err != nil {
			t.Fatal(err)
		}
		got := countPassing(t, pod, outside, test.frame, int(unlimited.burst), marker)
		least := int(test.want.burst)
		most := least + 1 + int(time.Since(began).Seconds()*float64(test.want.perSecond))
		if got < least || got > most {
			t.Errorf("%s: %d of %d frames pass, want %d to %d", name, got, unlimited.burst, least, most)
		}
	}
	for name, test := range map[string]struct {
		attachment    state.Attachment
		answer, other []byte
	}{
		"ARP request with learn: all": {choosing, sentTo(learner, arpReply), arp(v4.From)},
		"ARP request on layer2":       {routed, sentTo(router, arpReply), arp(v4.From)},
		"ARP reply to the router":     {routed, arpReply, sentTo(router, arpReply)},
		"neighbor solicitation":       {plain, sentTo(allNodes, advertisement), icmp6(neighborSolicitation)},
		"advertisement to one host":   {plain, sentTo(allNodes, advertisement), advertisement},
	} {
		if err := replaceChain(ifname, ifname, hook, leaseIndependentFilterRules(test.attachment)); err != nil {
			t.Fatal(err)
		}
		countPassing(t, pod, outside, test.answer, int(unlimited.burst), marker)
		want := int(neighborLimit.burst)
		if got := countPassing(t, pod, outside, test.other, want, marker); got != want {
			t.Errorf("%s: after many other answers, only %d of %d frames pass", name, got, want)
		}
	}
}

// countPassing sends a frame n times, and returns how many arrive. After every few frames it waits for a marker that
// nothing drops, so that no queue overflows. It stays on one processor, since frames could otherwise overtake each other.
func countPassing(t *testing.T, from, to *packet.Conn, frame []byte, n int, marker []byte) int {
	t.Helper()
	defer pinToProcessor(t)()
	if err := to.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	passed := 0
	buf := make([]byte, 2000)
	for batch := range slices.Chunk(slices.Repeat([][]byte{frame}, n), 20) {
		for _, sent := range append(batch, marker) {
			_, err := from.WriteTo(sent, &packet.Addr{HardwareAddr: sent[:6]})
			if err != nil && !errors.Is(err, unix.ENOBUFS) {
				t.Fatal(err)
			}
		}
		for got := []byte(nil); !bytes.Equal(got, marker); {
			size, _, err := to.ReadFrom(buf)
			if err != nil {
				t.Fatal(err)
			}
			got = buf[:size]
			if bytes.Equal(got, frame) {
				passed++
			}
		}
	}
	return passed
}

// pinToProcessor keeps the calling thread, which cnitest.EnterPod has locked, on one processor until undo is called.
func pinToProcessor(t *testing.T) (undo func()) {
	t.Helper()
	var all, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		t.Fatal(err)
	}
	first := 0
	for !all.IsSet(first) {
		first++
	}
	one.Set(first)
	set := func(processors *unix.CPUSet) {
		if err := unix.SchedSetaffinity(0, processors); err != nil {
			t.Fatal(err)
		}
	}
	set(&one)
	return func() { set(&all) }
}
