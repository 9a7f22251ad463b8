//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// forgeMessage returns a frame with a message of one kind about the victim's lease, in a generated form.
func (w *serviceWorld) forgeMessage(random *rand.Rand, kind dhcpv4.MessageType, from, victim *station) []byte {
	w.t.Helper()
	victimID, server := dhcpv4.OptClientIdentifier(append([]byte{1}, victim.mac...)), w.service.Addr(0)
	m, err := dhcpv4.New(dhcpv4.WithHwAddr(from.mac), dhcpv4.WithMessageType(kind), dhcpv4.WithOption(victimID),
		dhcpv4.WithOption(dhcpv4.OptServerIdentifier(server.AsSlice())))
	w.must(err)
	if kind == dhcpv4.MessageTypeRelease || kind == dhcpv4.MessageTypeRequest && random.IntN(2) == 0 {
		m.ClientIPAddr = victim.addr.AsSlice()
	} else {
		m.UpdateOption(dhcpv4.OptRequestedIPAddress(victim.addr.AsSlice()))
	}
	if random.IntN(2) == 0 { // The host name's code is lower than that of the message type.
		m.UpdateOption(dhcpv4.OptHostName("forged"))
	}
	payload := m.ToBytes()
	switch random.IntN(3) {
	case 0:
		payload = dhcpwire.Encode(m)
	case 1: // The victim's identifier follows the sender's own.
		const afterOwnID = 240 + 3 + 9
		payload = slices.Insert([]byte(withOwnClientID(m)), afterOwnID, dhcpv4.OptionsFromList(victimID).ToBytes()...)
	}
	source := []netip.Addr{from.addr, netip.IPv4Unspecified()}[random.IntN(2)]
	return udpFrame(broadcast, from.mac, source, broadcastIPv4, [2]uint16{dhcpv4.ClientPort, dhcpv4.ServerPort}, string(payload))
}

// waitForServerToCatchUp returns when the server has answered a message that a member sends after all its others.
func (w *serviceWorld) waitForServerToCatchUp(m *member) {
	w.t.Helper()
	discover, err := dhcpv4.NewDiscovery(m.mac, dhcpv4.WithBroadcast(true))
	w.must(err)
	w.waitForDHCPReply(m, discover, dhcpv4.MessageTypeOffer)
}

// TestMessagesAffectOnlyOwnLease has a pod that sends generated DHCP messages with another client's identifier.
func TestMessagesAffectOnlyOwnLease(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	withEachServer(t, func(w *serviceWorld) {
		random := rand.New(rand.NewPCG(seed.FromEnv(w.t), 0))
		w.startServer(0)
		victim, pod := w.attachMember("default", "victim", 1, nil), w.attachMember("default", "forger", 0, nil)
		records := func() []string {
			lines, err := w.service.LeaseRecords(0, victim.addr)
			w.must(err)
			return lines
		}
		var before []string
		w.eventually(func() string {
			if before = records(); len(before) == 0 {
				return "the server has no record of the victim's lease"
			}
			return ""
		})
		kinds := []dhcpv4.MessageType{dhcpv4.MessageTypeRelease, dhcpv4.MessageTypeDecline, dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeDiscover}
		for range 60 { // That is within the burst of the rate limit.
			w.send(pod.station, broadcast, w.forgeMessage(random, kinds[random.IntN(len(kinds))], pod.station, victim.station))
		}
		w.waitForServerToCatchUp(pod)
		w.eventually(func() string { // dnsmasq may just be rewriting its file.
			if now := records(); !slices.Equal(now, before) {
				return fmt.Sprintf("the records of the victim's lease are %q, and were %q", now, before)
			}
			return ""
		})

		// From outside the cluster, such a message does end the lease.
		outside := w.openStation(w.addSiteHost("outside", "02:70:00:00:00:01", w.hostPrefix(40)), "eth0", net.HardwareAddr{2, 0x70, 0, 0, 0, 1}, w.hostPrefix(40).Addr())
		w.eventually(func() string {
			w.send(outside, broadcast, w.forgeMessage(random, dhcpv4.MessageTypeRelease, outside, victim.station))
			if slices.Equal(records(), before) {
				return "the forged messages are harmless even without the node's filters"
			}
			return ""
		})
	}, lab.ServerDnsmasq)
}
