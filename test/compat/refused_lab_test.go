// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/tools/txtar"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const (
	// refusedReason is the released reason of the finding that the server won't renew a guest's lease.
	refusedReason = "DHCPRenewalEnded"
	// refusedLeaseTime is the length of the lease that the guest was given.
	refusedLeaseTime = time.Hour
	// reservedInstead is the address that the server offers in place of the refused one.
	reservedInstead = "10.1.192.50"
)

// TestStoredRefusedLease upgrades a node whose guest has missed the NAK to its renewal, after a new reservation. The guest must
// keep its address until the lease that it was given runs out, and no longer.
func TestStoredRefusedLease(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	forEachFormat(t, "stored-refused.txtar", recordRefusedLease, func(t *testing.T, name string, archive []byte) {
		s, sandboxes := replay(t, archive)
		box := sandboxes[0]
		kea, err := s.Lab.StartKea(t.Context(), refusedLeaseTime)
		must(t, err)
		s.reserveOtherAddress(kea, box)
		s.addRunningGuest(box, box.Pod)
		stored := s.facts(sandboxes)

		s.upgrade(sandboxes)
		s.awaitRisksInStatus(refusedReason, 1)
		s.awaitGuest(box)
		s.checkKept(stored, s.facts(sandboxes), migrated[name]...)

		s.restartNodeLater(refusedLeaseTime)
		s.awaitEntry(box, "a lost lease", func(e podnet.Entry) bool { return e.DHCP.State == podnet.StateLost })
		poll.Eventually(t, poll.True("port security to stop the refused address", func() bool {
			return s.Lab.InPhys(t.Context(), "ping", "-c1", "-W1", box.Leased).Run() != nil
		}))
		must(t, s.call("DEL", box))
		s.awaitNothingLeft(sandboxes)
	})
}

func recordRefusedLease(t *testing.T, source string) []byte {
	s := setup{}.start(t, source)
	kea, err := s.Lab.StartKea(t.Context(), refusedLeaseTime)
	must(t, err)
	box := s.bootVMThatLeasesOnce("refused", "lan")
	s.reserveOtherAddress(kea, box)
	s.sendRenewal(box)
	s.awaitEntry(box, "the address on offer", func(e podnet.Entry) bool { return e.DHCP.Renewal.Refusal.Offered.String() == reservedInstead })
	s.awaitRisksInStatus(refusedReason, 1)
	s.awaitGuest(box)
	s.awaitPinnedPort(box)
	files := slices.Concat(s.stopAndRecord([]sandbox{box}), readTree(t, "objects", s.Objects))
	return txtar.Format(&txtar.Archive{Files: files})
}

func (s testSite) reserveOtherAddress(kea *lab.Kea, box sandbox) {
	mac, err := net.ParseMAC(box.MAC)
	must(s.t, err)
	must(s.t, kea.Reserve(s.t.Context(), mac, netip.MustParseAddr(reservedInstead)))
}

// sendRenewal sends the REQUEST by which a guest's udhcpc renews its lease. Nothing in the guest reads the answer.
func (s testSite) sendRenewal(box sandbox) {
	mac, err := net.ParseMAC(box.MAC)
	must(s.t, err)
	addr := net.ParseIP(box.Leased)
	request, err := dhcpv4.New(dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest), dhcpv4.WithHwAddr(mac), dhcpv4.WithClientIP(addr),
		dhcpv4.WithOption(dhcpv4.OptClientIdentifier(append([]byte{1}, mac...))))
	must(s.t, err)
	server := &net.UDPAddr{IP: s.Lab.Phys.Gateway.AsSlice(), Port: dhcpv4.ServerPort}
	must(s.t, ns.WithNetNSPath(s.Lab.NetnsPath(lab.GuestNetns(box.Call.ContainerID, box.Call.IfName)), func(ns.NetNS) error {
		conn, err := net.DialUDP("udp4", &net.UDPAddr{IP: addr, Port: dhcpv4.ClientPort}, server)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write(request.ToBytes())
		return err
	}))
}
