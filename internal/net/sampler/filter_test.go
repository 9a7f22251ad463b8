// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"net"
	"net/netip"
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

// sampleOf returns the source that a filter samples of a frame, or "" if it drops the frame.
func sampleOf(t *testing.T, filter []bpf.Instruction, frame []byte) string {
	t.Helper()
	vm, err := bpf.NewVM(filter)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := vm.Run(frame)
	if err != nil {
		t.Fatal(err)
	}
	if kept == 0 {
		return ""
	}
	return sourceOf(frame[:kept]).String()
}

func TestFilterAcceptsEachSourceOnce(t *testing.T) {
	some := prefixes("192.0.2.1/32", "2001:db8::1/128", "192.0.2.2/32", "2001:db8::2/128")
	var many []netip.Prefix
	for addr := ip("2001:db8::100"); len(many) < maxSamples; addr = addr.Next() {
		many = append(many, netip.PrefixFrom(addr, 128))
	}
	for name, c := range map[string]struct {
		sampled []netip.Prefix
		frame   []byte
		want    string
	}{
		"first IPv4":         {nil, from("192.0.2.1"), "192.0.2.1"},
		"new IPv4":           {some, from("192.0.2.3"), "192.0.2.3"},
		"sampled IPv4":       {some, from("192.0.2.2"), ""},
		"new IPv6":           {some, from("2001:db8::3"), "2001:db8::3"},
		"other IPv6 prefix":  {some, from("2001:db8:1::2"), "2001:db8:1::2"},
		"sampled IPv6":       {some, from("2001:db8::2"), ""},
		"other vendor":       {nil, packet(net.HardwareAddr{6, 0, 0, 0, 0, 7}, "192.0.2.3", unix.IPPROTO_TCP), ""},
		"other MAC address":  {nil, packet(net.HardwareAddr{2, 0, 0, 0, 0, 8}, "192.0.2.3", unix.IPPROTO_TCP), ""},
		"ARP":                {some, ether.ARPRequest(guestMAC, ip("192.0.2.3"), ip("192.0.2.1")), ""},
		"DHCP client":        {nil, packet(guestMAC, "192.0.2.3", unix.IPPROTO_UDP, 0, 68, 0, 67), ""},
		"DHCP server":        {nil, packet(guestMAC, "192.0.2.3", unix.IPPROTO_UDP, 0, 67, 0, 68), ""},
		"neighbor discovery": {nil, packet(guestMAC, "2001:db8::3", unix.IPPROTO_ICMPV6, neighborAdvert), ""},
		"IPv6 echo request":  {nil, packet(guestMAC, "2001:db8::3", unix.IPPROTO_ICMPV6, 128), "2001:db8::3"},
		"the last sample":    {many[1:], from("2001:db8::3"), "2001:db8::3"},
		"too many samples":   {many, from("192.0.2.3"), ""},
	} {
		if got := sampleOf(t, sourceFilter(guestMAC, nil, c.sampled), c.frame); got != c.want {
			t.Errorf("%s: sampled %q, want %q", name, got, c.want)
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
			sampled := sampleOf(t, sourceFilter(guestMAC, f.Expected(now, c.allowed), nil), from(c.source)) != ""
			taken := f.Take(now, c.allowed, Sample{Source: ip(c.source)})
			if want := c.want && after != time.Second; sampled != want || taken != want {
				t.Errorf("%s, after %v: sampled is %t and taken is %t, want %t", name, after, sampled, taken, want)
			}
		}
	}
}
