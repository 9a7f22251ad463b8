// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Address is an IP or MAC address that somebody looks for. Exactly one field is set.
type Address struct {
	IP netip.Addr
	// MAC is in lower case, with colons.
	MAC string
}

func (a Address) String() string { return cmp.Or(a.MAC, a.IP.String()) }

var (
	invisible = regexp.MustCompile(`\p{Cf}`)
	dash      = regexp.MustCompile(`\p{Pd}`)
	// pasted matches an address in quotes or brackets, before punctuation, and before a remark such as ipconfig's "(Preferred)".
	pasted = regexp.MustCompile(`(?s)^[\s"'\x60„\p{Pi}(\[<]*(.*?)\s*(?:\([\pL ]+\))?[\s"'\x60\p{Pi}\p{Pf})\]>.,;]*$`)
)

// Plain undoes what terminals, spreadsheets and word processors do to a pasted argument: surrounding spaces, invisible
// characters, and typographic forms of digits and dashes.
func Plain(text string) string {
	text = norm.NFKC.String(invisible.ReplaceAllString(text, ""))
	return strings.TrimSpace(dash.ReplaceAllString(text, "-"))
}

// Bare is like Plain, and also removes what is copied along with an address.
func Bare(text string) string { return pasted.ReplaceAllString(Plain(text), "$1") }

// ParseAddress parses an address as people paste it, for all commands. An IP address may have a prefix length or a zone. A MAC
// address may be written as by Linux, Windows (0A-58-0A-01-02-03), Cisco (0a58.0a01.0203), Huawei (0a58-0a01-0203),
// HP (0a580a-010203) or macOS (a:58:a:1:2:3), with spaces, without separators, or as a DHCP client ID (010a.580a.0102.03).
func ParseAddress(text string) (Address, error) {
	bare := Bare(text)
	if prefix, err := netip.ParsePrefix(bare); err == nil {
		if prefix == prefix.Masked() && prefix.Bits() < prefix.Addr().BitLen()-1 {
			return Address{}, fmt.Errorf("%q is a subnet, not a single address", text)
		}
		return Address{IP: prefix.Addr().Unmap()}, nil
	}
	if ip, err := netip.ParseAddr(bare); err == nil {
		return Address{IP: ip.WithZone("").Unmap()}, nil
	}
	for _, separator := range []string{":", "-", ".", " "} {
		if mac := macOfGroups(strings.Split(bare, separator)); mac != nil {
			return Address{MAC: mac.String()}, nil
		}
	}
	return Address{}, fmt.Errorf("%q is not a valid IP or MAC address", text)
}

// macOfGroups returns the MAC address that some groups of hexadecimal digits spell, or nil.
func macOfGroups(groups []string) (mac net.HardwareAddr) {
	const length, ethernet = 6, 1 // A client ID has the hardware type in front of the address.
	width := max(1, len(groups[0])/2)
	for i, group := range groups {
		if len(group) == 1 && width == 1 {
			group = "0" + group
		}
		octets, err := hex.DecodeString(group)
		endsClientID := i == len(groups)-1 && len(mac) == length && len(octets) == 1
		if err != nil || len(octets) != width && !endsClientID {
			return nil
		}
		mac = append(mac, octets...)
	}
	switch {
	case len(mac) == length:
		return mac
	case len(mac) == length+1 && mac[0] == ethernet:
		return mac[1:]
	}
	return nil
}
