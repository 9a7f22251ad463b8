// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestSoundOfferWins has one server offer a lease with a defect at once. A sound offer that follows soon
// must win, and one that comes late must not be waited for.
func TestSoundOfferWins(t *testing.T) {
	const soon, late = 300 * time.Millisecond, time.Minute
	soundIP := netip.MustParseAddr("192.0.2.88")
	for name, defect := range map[string]edit{
		"mask with holes":       option(dhcpv4.OptionSubnetMask, 255, 0, 255, 0),
		"no mask":               option(dhcpv4.OptionSubnetMask),
		"no server identifier":  option(dhcpv4.OptionServerIdentifier),
		"no lease time":         option(dhcpv4.OptionIPAddressLeaseTime),
		"T1 after the end":      option(dhcpv4.OptionRenewTimeValue, 0, 1, 0, 0),
		"invalid router":        option(dhcpv4.OptionRouter, 224, 0, 0, 1),
		"invalid first router":  option(dhcpv4.OptionRouter, 224, 0, 0, 1, 192, 0, 2, 1),
		"client as router":      option(dhcpv4.OptionRouter, leasedIP.AsSlice()...),
		"invalid DNS server":    option(dhcpv4.OptionDomainNameServer, 0, 0, 0, 0),
		"extra bytes":           option(dhcpv4.OptionDomainNameServer, 192, 0, 2, 53, 1),
		"small MTU":             option(dhcpv4.OptionInterfaceMTU, 0, 68),
		"malformed route":       option(dhcpv4.OptionClasslessStaticRoute, 33, 1),
		"malformed search list": option(dhcpv4.OptionDNSDomainSearchList, 9, 'a'),
	} {
		for delay, want := range map[time.Duration]netip.Addr{soon: soundIP, late: leasedIP} {
			t.Run(name+"/"+delay.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWire(t, nil)
					w.script = func(s sent) [][]byte {
						sound := honest(s, func(m *dhcpv4.DHCPv4) { m.YourIPAddr = soundIP.AsSlice() })
						if s.dhcp.MessageType() == dhcpv4.MessageTypeDiscover {
							w.later(delay, sound...)
						} else if s.dhcp.RequestedIPAddress().Equal(soundIP.AsSlice()) {
							return sound
						}
						return honest(s, defect)
					}
					cfg := testConfig()
					cfg.Lenient = true
					lease, err := acquire4(t.Context(), w, cfg, keeperOptions{})
					took := time.Since(w.began)
					if err != nil || lease.Addr.Addr() != want || took != min(delay, flawlessOfferWait) || len(w.sent) != 2 {
						t.Errorf("got %v after %v and %d frames, error %v; want %v", lease.Addr, took, len(w.sent), err, want)
					}
				})
			})
		}
	}
}

// TestWaitForSoundOffer checks that a sound offer costs no wait, and that the wait doesn't use up the caller's time.
func TestWaitForSoundOffer(t *testing.T) {
	for name, test := range map[string]struct {
		offer edit
		took  time.Duration
	}{
		"sound":  {option(dhcpv4.OptionRenewTimeValue, 0, 0, 0, 60), 0},
		"broken": {option(dhcpv4.OptionSubnetMask), time.Second / 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				w := newWire(t, func(s sent) [][]byte { return honest(s, test.offer) })
				_, err := acquire4(ctx, w, testConfig(), keeperOptions{})
				if took := time.Since(w.began); err != nil || took != test.took {
					t.Errorf("error %v after %v, want a lease after %v", err, took, test.took)
				}
			})
		})
	}
}

// TestSoundAdvertiseWins has a server with the highest preference advertise an invalid DNS server.
func TestSoundAdvertiseWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sound, broken := &server6{addr: leased6}, &server6{addr: netip.MustParseAddr("2001:db8::78")}
		w := newWire(t, nil)
		w.script = func(s sent) [][]byte {
			udp, _, _ := ether.IPPayload(s.frame, ether.ProtocolUDP)
			m, err := dhcpv6.MessageFromBytes(udp[ether.UDPHeaderLen:])
			if err != nil {
				t.Fatal(err)
			}
			w.later(300*time.Millisecond, sound.reply(m))
			return [][]byte{broken.reply(m, func(r *dhcpv6.Message) {
				r.UpdateOption(dhcpv6.OptDNS(net.IPv6unspecified))
				r.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionPreference, OptionData: []byte{255}})
			})}
		}
		offer, err := newExchange(w, client6().Config).multicast6(t.Context(), query6{kind: dhcpv6.MessageTypeSolicit}, 1)
		if err != nil || offer.Addr.Addr() != leased6 {
			t.Errorf("got %v, error %v; want %v", offer.Addr, err, leased6)
		}
	})
}

// change returns a copy of the frame f, with b in place of the bytes at offset.
func change(f []byte, offset int, b ...byte) []byte {
	f = bytes.Clone(f)
	copy(f[offset:], b)
	return f
}

// TestClientFrames: the filter passes DHCP answers and ARP replies. dhcpPayload accepts only valid DHCP answers.
func TestClientFrames(t *testing.T) {
	vm, err := bpf.NewVM(rawlink.IPv4Filter())
	if err != nil {
		t.Fatal(err)
	}
	good := payloadFrame([]byte("payload"))
	withOptions := change(append(bytes.Clone(good[:34]), append([]byte{1, 1, 1, 0}, good[34:]...)...), 14, 0x46)
	withOptions = change(withOptions, 16, 0, 20+4+8+7)
	reply := ether.ARPFrame(ether.ARPOpReply, clientHW, serverHW, serverIP, clientHW, leasedIP)

	for name, test := range map[string]struct {
		frame        []byte
		passes, dhcp bool
	}{
		"good":             {good, true, true},
		"padded":           {append(bytes.Clone(good), make([]byte, 18)...), true, true},
		"IP options":       {withOptions, true, true},
		"bad UDP checksum": {change(good, 40, 0xde, 0xad), true, true},
		"don't fragment":   {change(good, 20, 0x40, 0), true, true},
		"first fragment":   {change(good, 20, 0x20, 0), false, false},
		"last fragment":    {change(good, 20, 0, 1), false, false},
		"to the server":    {change(good, 36, 0, 67), false, false},
		"TCP":              {change(good, 23, 6), false, false},
		"IPv6":             {change(good, 12, 0x86, 0xdd), false, false},
		"ARP reply":        {reply, true, false},
		"ARP request":      {ether.ARPRequest(serverHW, serverIP, leasedIP), false, false},
		"short":            {good[:20], false, false},
		"cut":              {good[:len(good)-1], true, false},
		"IP too short":     {change(good, 16, 0, 27), true, false},
		"IP header short":  {change(good, 14, 0x41), false, false},
		"version":          {change(good, 14, 0x65), true, false},
		"UDP too long":     {change(good, 38, 0, 16), true, false},
		"UDP too short":    {change(good, 38, 0, 7), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			n, err := vm.Run(test.frame)
			if err != nil {
				t.Fatal(err)
			}
			if passes := n > 0; passes != test.passes {
				t.Errorf("passes the filter: %v", passes)
			}
			payload, _, from, ok := dhcpPayload(test.frame, 68)
			if ok != test.dhcp {
				t.Fatalf("is DHCP: %v", ok)
			}
			if ok && (string(payload) != "payload" || !bytes.Equal(from, serverHW)) {
				t.Errorf("payload %q from %v", payload, from)
			}
		})
	}
}

// TestClientFrames6: the filter for IPv6 passes DHCPv6 answers and the neighbor discovery that the client needs.
func TestClientFrames6(t *testing.T) {
	vm, err := bpf.NewVM(rawlink.IPv6Filter())
	if err != nil {
		t.Fatal(err)
	}
	toClient := replyFrame6([]byte("payload"))
	asksFor := ether.SolicitationFrame(serverHW, ether.LinkLocal(serverHW), leased6)
	for name, test := range map[string]struct {
		frame  []byte
		passes bool
	}{
		"to the client":                 {toClient, true},
		"to the server":                 {frameToServers6(serverHW, nil), false},
		"IPv4":                          {change(toClient, 12, 8, 0), false},
		"TCP":                           {change(toClient, 20, 6), false},
		"advertisement":                 {ether.AdvertisementFrame(serverHW, clientHW, leased6, ether.LinkLocal(clientHW)), true},
		"asks for a link-local address": {ether.SolicitationFrame(serverHW, ether.LinkLocal(serverHW), ether.LinkLocal(clientHW)), true},
		"asks for another address":      {asksFor, false},
		"wants an address for itself":   {change(asksFor, 22, make([]byte, 16)...), true},
		"router advertisement":          {change(asksFor, 54, 134), true},
		"router solicitation":           {change(asksFor, 54, 133), false},
		"short":                         {asksFor[:60], false},
	} {
		n, err := vm.Run(test.frame)
		if err != nil || n > 0 != test.passes {
			t.Errorf("%s: %d, %v", name, n, err)
		}
	}
}
