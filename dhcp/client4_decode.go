// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// Offsets in a message (RFC 2131, figure 1).
const (
	snameOffset   = 44
	fileOffset    = 108
	cookieOffset  = 236
	optionsOffset = 240
)

// Bits of option 52 (RFC 2132, 9.3).
const (
	overloadFile  = 1
	overloadSname = 2
)

// Decode decodes a DHCP message as leniently as ISC dhclient. That includes the options that the server has put into
// the fields file and sname, because the options field had no room for them (RFC 2131, 4.1). No field needs an End
// option. In an OFFER, ACK or NAK, an option that overruns its field ends that field. In a reply, the options that this
// package reads are truncated after their last complete value.
func Decode(payload []byte) (*dhcpv4.DHCPv4, error) {
	m, _, err := decode(payload)
	return m, err
}

// decode is Decode, and also describes what it has left out.
func decode(payload []byte) (m *dhcpv4.DHCPv4, ignored []string, err error) {
	if len(payload) < optionsOffset {
		return nil, nil, fmt.Errorf("DHCP message of %d bytes, want at least %d", len(payload), optionsOffset)
	}
	// Pass only the header to the library, because it rejects options without End.
	m, err = dhcpv4.FromBytes(slices.Concat(payload[:optionsOffset], []byte{dhcpv4.OptionEnd.Code()}))
	if err != nil {
		return nil, nil, err
	}
	overruns := readOptions(m.Options, payload[optionsOffset:])
	if overload := m.Options.Get(dhcpv4.OptionOptionOverload); len(overload) > 0 {
		if overload[0]&overloadFile != 0 {
			overruns = append(overruns, readOptions(m.Options, payload[fileOffset:cookieOffset])...)
		}
		if overload[0]&overloadSname != 0 {
			overruns = append(overruns, readOptions(m.Options, payload[snameOffset:fileOffset])...)
		}
	}
	if m.OpCode == dhcpv4.OpcodeBootReply {
		ignored = trimIncompleteValues(m.Options)
	}
	kind := m.MessageType()
	isReply := kind == dhcpv4.MessageTypeOffer || kind == dhcpv4.MessageTypeAck || kind == dhcpv4.MessageTypeNak
	if len(overruns) > 0 && !isReply {
		return nil, nil, fmt.Errorf("decode DHCP message: %s", overruns[0])
	}
	return m, append(ignored, overruns...), nil
}

// readOptions adds a field's options to o, and joins those with the same code (RFC 3396). It describes
// the option that overruns the field, if there is one.
func readOptions(o dhcpv4.Options, field []byte) []string {
	for len(field) > 0 && field[0] != dhcpv4.OptionEnd.Code() {
		code := field[0]
		if code == dhcpv4.OptionPad.Code() {
			field = field[1:]
			continue
		}
		if len(field) < 2 || len(field) < 2+int(field[1]) {
			return []string{fmt.Sprintf("option %d is cut off", code)}
		}
		end := 2 + int(field[1])
		o[code] = append(o[code], field[2:end]...)
		field = field[end:]
	}
	return nil
}

// valueSizes are the options that hold one value of a fixed size, or a list of such values.
var valueSizes = []struct {
	code dhcpv4.OptionCode
	size int
	list bool
}{
	{code: dhcpv4.OptionSubnetMask, size: 4},
	{code: dhcpv4.OptionRouter, size: 4, list: true},
	{code: dhcpv4.OptionDomainNameServer, size: 4, list: true},
	{code: dhcpv4.OptionInterfaceMTU, size: 2},
	{code: dhcpv4.OptionStaticRoutingTable, size: 8, list: true},
	{code: dhcpv4.OptionNTPServers, size: 4, list: true},
	{code: dhcpv4.OptionIPAddressLeaseTime, size: 4},
	{code: dhcpv4.OptionDHCPMessageType, size: 1},
	{code: dhcpv4.OptionServerIdentifier, size: 4},
	{code: dhcpv4.OptionRenewTimeValue, size: 4},
	{code: dhcpv4.OptionRebindingTimeValue, size: 4},
}

// trimIncompleteValues truncates options after their last complete value, and describes what it has removed.
func trimIncompleteValues(o dhcpv4.Options) (ignored []string) {
	for _, format := range valueSizes {
		code := format.code.Code()
		value := o[code]
		keep := len(value) - len(value)%format.size
		if !format.list {
			keep = min(keep, format.size)
		}
		if keep == len(value) {
			continue
		}
		if keep == 0 {
			delete(o, code)
			ignored = append(ignored, describeBadOption(int(code), value, "is too short"))
			continue
		}
		o[code] = value[:keep]
		if repeated := bytes.Repeat(value[:keep], len(value)/keep); !bytes.Equal(value, repeated) {
			ignored = append(ignored, describeBadOption(int(code), value, "has extra bytes"))
		}
	}
	return ignored
}

// optionClasslessRoutesMS is Microsoft's private number for option 121.
const optionClasslessRoutesMS = dhcpv4.GenericOptionCode(249)

// IsHost reports whether a can be the IPv4 address of one host. That excludes "this
// network", loopback, multicast and the broadcast address (RFC 1122, 3.2.1.3).
func IsHost(a netip.Addr) bool {
	return a.Is4() && a.As4()[0] != 0 && !a.IsLoopback() && !a.IsMulticast() && a != netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// parseAddrs returns an option's IPv4 addresses, or nil if it is malformed.
func parseAddrs(b []byte) []netip.Addr {
	if len(b)%4 != 0 {
		return nil
	}
	var out []netip.Addr
	for ; len(b) > 0; b = b[4:] {
		out = append(out, netip.AddrFrom4([4]byte(b)))
	}
	return out
}

// parseHostAddrs returns those of an option's addresses that can belong to a host.
func parseHostAddrs(b []byte) []netip.Addr {
	return slices.DeleteFunc(parseAddrs(b), func(a netip.Addr) bool { return !IsHost(a) })
}

// parseRoutes returns the default route's next hop and the static routes of a client with the address own. A classless
// routes option replaces the router and static route options (RFC 3442), unless it is malformed. Routes whose gateway
// can't be a router are unusable: see Lease.
func parseRoutes(o dhcpv4.Options, own netip.Addr) (gateway netip.Addr, routes, unusable []Route) {
	all, ok := classlessRoutes(o.Get(dhcpv4.OptionClasslessStaticRoute))
	if !ok {
		all, ok = classlessRoutes(o.Get(optionClasslessRoutesMS))
	}
	if !ok {
		for _, router := range parseAddrs(o.Get(dhcpv4.OptionRouter)) {
			all = append(all, Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Gateway: router})
		}
		all = append(all, classfulRoutes(o.Get(dhcpv4.OptionStaticRoutingTable))...)
	}
	for _, r := range all {
		onLink := r.Gateway == netip.IPv4Unspecified() // RFC 3442, "local subnet routes"
		switch {
		case !onLink && (!IsHost(r.Gateway) || r.Gateway == own), onLink && r.Dst.Bits() == 0:
			unusable = append(unusable, r)
		case r.Dst.Bits() > 0 && onLink:
			routes = append(routes, Route{Dst: r.Dst})
		case r.Dst.Bits() > 0:
			routes = append(routes, r)
		case !gateway.IsValid():
			gateway = r.Gateway // the first one is preferred, RFC 2132, 3.5
		}
	}
	if gateway.IsValid() {
		unusable = slices.DeleteFunc(unusable, func(r Route) bool { return r.Dst.Bits() == 0 })
	}
	return gateway, routes, unusable
}

// Gateway returns the next hop of the default route of a client with the address own, or the zero Addr if there is
// none.
func Gateway(o dhcpv4.Options, own netip.Addr) netip.Addr {
	gateway, _, _ := parseRoutes(o, own)
	return gateway
}

// StaticRoutes returns Lease.Routes for a client with the address own.
func StaticRoutes(o dhcpv4.Options, own netip.Addr) []Route {
	_, routes, _ := parseRoutes(o, own)
	return routes
}

// classlessRoutes decodes option 121 (RFC 3442), and returns false if it is absent or malformed.
func classlessRoutes(b []byte) ([]Route, bool) {
	var decoded dhcpv4.Routes
	if len(b) == 0 || decoded.FromBytes(b) != nil {
		return nil, false
	}
	var out []Route
	for _, r := range decoded {
		bits, _ := r.Dest.Mask.Size()
		dst := netip.PrefixFrom(netip.AddrFrom4([4]byte(r.Dest.IP)), bits).Masked()
		out = append(out, Route{Dst: dst, Gateway: netip.AddrFrom4([4]byte(r.Router))})
	}
	return out, true
}

// classfulRoutes decodes option 33 (RFC 2132, 5.8): pairs of destination and router. A
// destination is a network of its address class, or a single host if it has bits beyond that.
func classfulRoutes(b []byte) []Route {
	if len(b)%8 != 0 {
		return nil
	}
	var out []Route
	for pairs := parseAddrs(b); len(pairs) > 0; pairs = pairs[2:] {
		dst, bits := pairs[0], 24
		switch first := dst.As4()[0]; {
		case !IsHost(dst): // the default route is not allowed here
			continue
		case first < 128:
			bits = 8
		case first < 192:
			bits = 16
		}
		network := netip.PrefixFrom(dst, bits).Masked()
		if network.Addr() != dst {
			network = netip.PrefixFrom(dst, 32)
		}
		out = append(out, Route{Dst: network, Gateway: pairs[1]})
	}
	return out
}

// domainNames decodes option 15, and returns nil if it is malformed. Some servers end it with a NUL, some with a dot.
// Some sites list several names in it, which dhclient takes as the search list.
func domainNames(b []byte) []string {
	var names []string
	for name := range strings.FieldsSeq(strings.TrimRight(string(b), "\x00")) {
		name = strings.TrimSuffix(name, ".")
		if !isValidDomainName(name) {
			return nil
		}
		names = append(names, name)
	}
	return names
}

// parseDomains returns the client's domain and its search list.
func parseDomains(o dhcpv4.Options) (domain string, search []string) {
	search, _ = parseSearchList(o.Get(dhcpv4.OptionDNSDomainSearchList))
	names := domainNames(o.Get(dhcpv4.OptionDomainName))
	if len(names) == 0 {
		return "", search
	}
	if len(names) > 1 && len(search) == 0 {
		return names[0], names
	}
	return names[0], search
}

// isValidDomainName reports whether s is a domain name that is safe in a file or a log: labels of letters, digits, hyphens
// and underscores (RFC 1123, 2.1; RFC 8552).
func isValidDomainName(s string) bool {
	if len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if len(label) == 0 || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		for _, c := range []byte(label) {
			if (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
				return false
			}
		}
	}
	return true
}

// interfaceMTU decodes option 26. It ignores an MTU below 576 bytes, which every
// IPv4 host has to accept (RFC 791): such a value is an error or an attack.
func interfaceMTU(b []byte) int {
	if len(b) != 2 || binary.BigEndian.Uint16(b) < 576 {
		return 0
	}
	return int(binary.BigEndian.Uint16(b))
}

// IgnoredOptions returns Lease.Ignored for a server's DHCPv4 message, or nil if Decode rejects the message.
func IgnoredOptions(payload []byte) []string {
	m, ignored, err := decode(payload)
	if err != nil {
		return nil
	}
	o := m.Options
	check := func(code dhcpv4.OptionCode, usable bool, fault string) {
		if value := o.Get(code); len(value) > 0 && !usable {
			ignored = append(ignored, describeBadOption(int(code.Code()), value, fault))
		}
	}
	_, ok := PrefixLength(o, netip.Prefix{})
	check(dhcpv4.OptionSubnetMask, ok, "is not a subnet mask of at least 8 bits")
	for _, code := range []dhcpv4.OptionCode{dhcpv4.OptionDomainNameServer, dhcpv4.OptionNTPServers, dhcpv4.OptionServerIdentifier} {
		check(code, 4*len(parseHostAddrs(o.Get(code))) == len(o.Get(code)), invalidAddress)
	}
	check(dhcpv4.OptionDomainName, len(domainNames(o.Get(dhcpv4.OptionDomainName))) > 0, invalidName)
	check(dhcpv4.OptionInterfaceMTU, interfaceMTU(o.Get(dhcpv4.OptionInterfaceMTU)) != 0, "is an MTU below 576")
	static := o.Get(dhcpv4.OptionStaticRoutingTable)
	check(dhcpv4.OptionStaticRoutingTable, 8*len(classfulRoutes(static)) == len(static), "has an invalid destination")
	_, ok = parseSearchList(o.Get(dhcpv4.OptionDNSDomainSearchList))
	check(dhcpv4.OptionDNSDomainSearchList, ok, invalidName)
	for _, code := range []dhcpv4.OptionCode{dhcpv4.OptionClasslessStaticRoute, optionClasslessRoutesMS} {
		_, ok = classlessRoutes(o.Get(code))
		check(code, ok, "is not a list of routes")
	}
	return ignored
}

// The descriptions of defects that several options can have.
const (
	invalidAddress = "has an invalid address"
	invalidName    = "has an invalid domain name"
)

// describeBadOption describes an option's defect. It shows the start of the value in hexadecimal, because a server's bytes
// are not safe to print.
func describeBadOption(code int, value []byte, fault string) string {
	const shown = 24
	if len(value) > shown {
		return fmt.Sprintf("option %d %s (%#x...)", code, fault, value[:shown])
	}
	return fmt.Sprintf("option %d %s (%#x)", code, fault, value)
}
