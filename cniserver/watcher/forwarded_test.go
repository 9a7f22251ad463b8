// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

func TestFilterAcceptsForwardedPackets(t *testing.T) {
	from4 := func(mac []byte, source string, ports ...uint16) []byte {
		frame := udp(mac, ports[0], ports[1], make([]byte, 300))
		copy(frame[ipv4Source:], addr(source).AsSlice())
		return frame
	}
	from6 := func(source string, next, kind byte) []byte {
		header := slices.Concat([]byte{0x60, 0, 0, 0, 0, 24, next, 255}, addr(source).AsSlice(), make([]byte, 16))
		return etherFrame(guestMAC(), unix.ETH_P_IPV6, slices.Concat(header, []byte{kind}, make([]byte, 23)))
	}
	ipv4 := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/25"), netip.MustParsePrefix("10.0.0.0/8")}
	both := append([]netip.Prefix{netip.MustParsePrefix("2001:db8:0:10::/60")}, ipv4...)
	var watch forwardingWatch
	watch.noteClaim(ARP{Sender: addr("203.0.113.9")})
	watch.noteClaim(Neighbor{Addr: addr("2001:db8:7::9"), Tentative: true})
	const dropped = frameClass(0)
	for name, c := range map[string]struct {
		sources []netip.Prefix
		frame   []byte
		want    frameClass
	}{
		"own subnet":             {both, from4(guestMAC(), "192.0.2.127", 1, 2), dropped},
		"beside the subnet":      {both, from4(guestMAC(), "192.0.2.128", 1, 2), forwarded},
		"granted":                {both, from4(guestMAC(), "10.9.8.7", 1, 2), dropped},
		"no address":             {both, from4(guestMAC(), "0.0.0.0", 1, 2), dropped},
		"claimed by ARP":         {both, from4(guestMAC(), "203.0.113.9", 1, 2), dropped},
		"sources are not known":  {nil, from4(guestMAC(), "198.51.100.1", 1, 2), dropped},
		"everything is granted":  {[]netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}, from4(guestMAC(), "198.51.100.1", 1, 2), dropped},
		"another MAC address":    {both, from4(serverMAC(), "198.51.100.1", 1, 2), arpAndForeign},
		"DHCP client":            {both, from4(guestMAC(), "198.51.100.1", 68, 67), messages},
		"DHCP server":            {both, from4(guestMAC(), "198.51.100.1", 67, 68), messages},
		"ARP":                    {both, arpFrame(guestMAC(), guestMAC(), "198.51.100.1", "192.0.2.1"), arpAndForeign},
		"own IPv6 subnet":        {both, from6("2001:db8:0:1f::1", unix.IPPROTO_TCP, 0), dropped},
		"beside the IPv6 subnet": {both, from6("2001:db8:0:20::1", unix.IPPROTO_TCP, 0), forwarded},
		"IPv6 echo request":      {both, from6("2001:db9:0:10::1", unix.IPPROTO_ICMPV6, 128), forwarded},
		"link-local":             {both, from6("fe80::1", unix.IPPROTO_UDP, 0), dropped},
		"claimed by discovery":   {both, from6("2001:db8:7::9", unix.IPPROTO_UDP, 0), dropped},
		"neighbor discovery":     {both, from6("2001:db8:9::1", unix.IPPROTO_ICMPV6, neighborAdvert), neighbors},
		"no IPv6 subnet":         {ipv4, from6("2001:db8:9::1", unix.IPPROTO_TCP, 0), dropped},
	} {
		port := Port{MAC: guestMAC(), expected: watch.expectedSources(c.sources)}
		vm, err := bpf.NewVM(slices.Concat(filterForwarded(port, allClasses), filterFromGuest(port.MAC, allClasses)))
		if err != nil {
			t.Fatal(name, err)
		}
		kept, err := vm.Run(c.frame)
		got := dropped
		if kept > 0 {
			got = (&frameInterpreter{mac: port.MAC}).classify(c.frame[:min(kept, len(c.frame))], false)
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got the class %q with the error %v, want %q", name, got, err, c.want)
		}
	}
}
