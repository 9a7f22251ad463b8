// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

var (
	guestMAC = net.HardwareAddr{2, 0, 0, 0, 0, 7}
	ip       = netip.MustParseAddr
)

// packet returns a frame whose IP payload begins with head.
func packet(mac net.HardwareAddr, source string, protocol byte, head ...byte) []byte {
	return ether.Encapsulate(mac, ether.Broadcast(), ip(source), ip(source), protocol, 1, append(head, make([]byte, 40)...))
}

func from(source string) []byte { return packet(guestMAC, source, unix.IPPROTO_UDP) }

func prefixes(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

// accepts reports whether a filter accepts a frame from the port.
func accepts(t *testing.T, filter program, frame []byte, vlan int) bool {
	t.Helper()
	extensions := map[bpf.Extension]uint32{} // the library's interpreter lacks these
	if vlan != untagged {
		extensions[bpf.ExtVLANTagPresent] = 1
		extensions[bpf.ExtVLANTag] = 0xe000 | uint32(vlan)
	}
	filter = slices.Clone(filter)
	for i, instruction := range filter {
		if load, ok := instruction.(bpf.LoadExtension); ok {
			filter[i] = bpf.LoadConstant{Dst: bpf.RegA, Val: extensions[load.Num]}
		}
	}
	vm, err := bpf.NewVM(filter)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := vm.Run(frame)
	if err != nil {
		t.Fatal(err)
	}
	return kept > 0
}

func TestFilterAcceptsWhatIsNotAllowed(t *testing.T) {
	station, foreign := net.HardwareAddr{2, 0, 0, 0, 1, 7}, net.HardwareAddr{6, 0, 0, 0, 0, 7}
	allowed := Allowed{
		MACs: []net.HardwareAddr{guestMAC, station}, Sources: prefixes("192.0.2.7/32", "2001:db8::7/128"),
		Routed: prefixes("192.0.0.0/9", "::/0"), OnLink: prefixes("192.0.2.0/25", "2001:db8::/63"),
	}
	arp := func(source string) []byte { return ether.ARPRequest(guestMAC, ip(source), ip("192.0.2.1")) }
	with := func(frame []byte, offset int, data ...byte) []byte {
		copy(frame[offset:], data)
		return frame
	}
	advertisement := func(target string) []byte {
		return with(packet(guestMAC, "2001:db8::7", unix.IPPROTO_ICMPV6, neighborAdvert), neighborTarget, ip(target).AsSlice()...)
	}
	var others []sender
	for name, c := range map[string]struct {
		frame []byte
		vlan  int
		// want is the protocol and the source of the sample, or "" if the frame is allowed.
		want string
	}{
		"own address":              {from("192.0.2.7"), untagged, ""},
		"own IPv6 address":         {from("2001:db8::7"), untagged, ""},
		"station":                  {packet(station, "192.0.2.7", unix.IPPROTO_TCP), untagged, ""},
		"routed":                   {from("192.0.2.128"), untagged, ""},
		"routed IPv6":              {from("2001:db8:0:2::1"), untagged, ""},
		"own ARP":                  {arp("192.0.2.7"), untagged, ""},
		"own advertisement":        {advertisement("2001:db8::7"), untagged, ""},
		"PPPoE":                    {with(from("192.0.2.8"), etherType, 0x88, 0x63), untagged, "EtherType 0x8863 invalid IP"},
		"reset":                    {with(packet(guestMAC, "10.0.0.1", unix.IPPROTO_TCP), ipv4Payload+tcpFlags, 0x14), untagged, TCPEnd + " 10.0.0.1"},
		"neighbor":                 {from("192.0.2.127"), untagged, "UDP 192.0.2.127"},
		"IPv6 neighbor":            {from("2001:db8:0:1::7"), untagged, "UDP 2001:db8:0:1::7"},
		"beside the prefix":        {from("192.128.0.1"), untagged, "UDP 192.128.0.1"},
		"renewal":                  {packet(guestMAC, "192.0.2.3", unix.IPPROTO_UDP, 0, 68, 0, 67), untagged, "DHCP 192.0.2.3"},
		"VLAN":                     {from("192.0.2.7"), 20, "UDP 192.0.2.7"},
		"priority tag":             {from("192.0.2.7"), 0, "UDP 192.0.2.7"},
		"foreign MAC address":      {packet(foreign, "192.0.2.7", unix.IPPROTO_TCP), untagged, "TCP 192.0.2.7"},
		"foreign RARP":             {with(packet(foreign, "192.0.2.7", 0), etherType, 0x80, 0x35), untagged, "RARP invalid IP"},
		"ARP for a routed address": {arp("192.0.2.128"), untagged, "ARP 192.0.2.128"},
		"ARP for a station":        {with(arp("192.0.2.7"), arpSenderMAC, station...), untagged, "ARP 192.0.2.7"},
		"routed advertisement":     {advertisement("2001:db8:9::1"), untagged, "neighbor advertisement 2001:db8:9::1"},
	} {
		sample, sentBy := parse(c.frame, c.vlan)
		accepted := accepts(t, allowed.filter(others), c.frame, c.vlan)
		if want := c.want != ""; accepted != want || allowed.Allows(sample) == want {
			t.Errorf("%s: accepted is %t, and allowed is %t", name, accepted, allowed.Allows(sample))
		}
		if c.want == "" {
			continue
		}
		if got := sample.Protocol + " " + sample.Source.String(); got != c.want {
			t.Errorf("%s: the sample is %q, want %q", name, got, c.want)
		}
		others = append(others, sentBy)
		if accepts(t, allowed.filter(others), c.frame, c.vlan) {
			t.Errorf("%s: the muted sender is accepted", name)
		}
		for length := ether.HeaderLen; length < len(c.frame); length++ {
			if short, _ := parse(slices.Clip(c.frame[:length]), c.vlan); short.SourceMAC != sample.SourceMAC {
				t.Errorf("%s: the first %d bytes give %+v", name, length, short)
			}
		}
	}
}

func TestWhichPacketsCountAsForwarded(t *testing.T) {
	ipv4 := prefixes("192.0.2.0/25", "10.0.0.0/8")
	both := append(prefixes("2001:db8:0:10::/60"), ipv4...)
	for name, c := range map[string]struct {
		allowed []netip.Prefix
		source  string
		want    bool
	}{
		"own subnet":             {both, "192.0.2.127", false},
		"beside the subnet":      {both, "192.0.2.128", true},
		"granted":                {both, "10.9.8.7", false},
		"no address":             {both, "0.0.0.0", false},
		"claimed by ARP":         {both, "203.0.113.9", false},
		"sources are not known":  {nil, "198.51.100.1", false},
		"everything is granted":  {prefixes("0.0.0.0/0"), "198.51.100.1", false},
		"own IPv6 subnet":        {both, "2001:db8:0:1f::1", false},
		"beside the IPv6 subnet": {both, "2001:db8:0:20::1", true},
		"another first word":     {both, "2001:db9:0:10::1", true},
		"link-local":             {both, "fe80::1", false},
		"claimed by discovery":   {both, "2001:db8:7::9", false},
		"no IPv6 subnet":         {ipv4, "2001:db8:9::1", false},
	} {
		var f Forwarding
		f.NoteClaim(ip("203.0.113.9"))
		f.NoteClaim(ip("2001:db8:7::9"))
		for _, after := range []time.Duration{0, time.Second, forwardedInterval} {
			now := time.Unix(0, 0).Add(after)
			allowed := Allowed{MACs: []net.HardwareAddr{guestMAC}, Sources: f.Expected(now, c.allowed)}
			sampled := accepts(t, allowed.filter(nil), from(c.source), untagged)
			taken := f.Take(now, c.allowed, Sample{Source: ip(c.source)})
			if want := c.want && after != time.Second; sampled != want || taken != want {
				t.Errorf("%s, after %v: sampled is %t and taken is %t, want %t", name, after, sampled, taken, want)
			}
		}
	}
}

func TestNeighborDiscoveryThatNamesAnotherMAC(t *testing.T) {
	allowed := Allowed{MACs: []net.HardwareAddr{guestMAC}, Sources: prefixes("2001:db8::7/128")}
	other := net.HardwareAddr{2, 0, 0, 0, 0, 8}
	option := func(kind byte, mac net.HardwareAddr) []byte { return append([]byte{kind, 1}, mac...) }
	for name, c := range map[string]struct {
		kind   byte
		option []byte
		want   string
	}{
		"own advertisement":    {neighborAdvert, option(2, guestMAC), ""},
		"bare advertisement":   {neighborAdvert, nil, ""},
		"empty MAC address":    {neighborAdvert, option(2, make([]byte, macLen)), ""},
		"forged advertisement": {neighborAdvert, option(2, other), other.String()},
		"own solicitation":     {neighborSolicit, option(1, guestMAC), ""},
		"bare solicitation":    {neighborSolicit, nil, ""},
		"nonce":                {neighborSolicit, option(14, other), ""},
		"forged solicitation":  {neighborSolicit, option(1, other), other.String()},
		"echo request":         {128, option(1, other), ""},
	} {
		for addr, isOwn := range map[netip.Addr]bool{ip("2001:db8::7"): true, ip("2001:db8::8"): false} {
			message := slices.Concat([]byte{c.kind, 7: 0}, addr.AsSlice(), c.option)
			frame := ether.Encapsulate(guestMAC, other, addr, addr, unix.IPPROTO_ICMPV6, 255, message)
			sample, _ := parse(frame[:min(len(frame), sampleSize)], untagged)
			accepted := accepts(t, allowed.filter(nil), frame, untagged)
			if sample.ARPSenderMAC != c.want || accepted != (c.want != "" || !isOwn) {
				t.Errorf("%s from %s: accepted is %t, and the sample is %+v", name, addr, accepted, sample)
			}
		}
	}
}
