// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
)

var nestedSearch = []string{"example.com", "corp.example.com", "lab.corp.example.com"}

var dhcpdReplies = map[string]struct {
	routes int
	search []string
}{
	"36-routes":  {routes: 36},
	"55-routes":  {routes: 55},
	"145-routes": {routes: 145, search: nestedSearch},
	"search":     {search: nestedSearch},
}

func readCapture(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name + ".bin")
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// dhcpdReply returns a captured ACK, readdressed to the tests' client.
func dhcpdReply(t testing.TB, name string) []byte {
	payload := readCapture(t, "dhcpd-"+name)
	copy(payload[28:], clientHW)
	return payload
}

func TestDhcpdReplies(t *testing.T) {
	for name, want := range dhcpdReplies {
		got, err := requesting().parseReply(payloadFrame(dhcpdReply(t, name)))
		if err != nil || len(got.Routes) != want.routes || !slices.Equal(got.Search, want.search) || got.Ignored != nil {
			t.Errorf("%s: got %d routes, search %q, ignored %q, %v, want %+v", name, len(got.Routes), got.Search, got.Ignored, err, want)
		}
	}
}

// TestFaultyOptions checks that a faulty option is reported, and costs neither the lease nor another option.
func TestFaultyOptions(t *testing.T) {
	const base = "\x35\x01\x05" + "\x33\x04\x00\x00\x0e\x10" + "\x03\x04\xc0\x00\x02\x01"
	for name, test := range map[string]struct {
		options, file, ignored string
		change                 func(*Lease)
	}{
		"no End and no server": {},
		"junk after End":       {options: "\xff\x06\xf0"},
		"empty options":        {options: "\x01\x00\x06\x00\x34\x00\x77\x00"},
		"repeated":             {options: base},
		"no length":            {options: "\x0f", ignored: "option 15 is cut off"},
		"overrun":              {options: "\x0f\x40abc", ignored: "option 15 is cut off"},
		"overrun in file":      {options: "\x34\x01\x01", file: "\x06\xff", ignored: "option 6 is cut off"},
		"long overload":        {options: "\x34\x02\x01\x01", file: "\x0f\x01a", change: func(l *Lease) { l.Domain = "a" }},
		"two lease times":      {options: "\x33\x04\x00\x00\x00\x01", ignored: "option 51 has extra bytes (0x00000e1000000001)"},
		"router and a half":    {options: "\x03\x02\xc0\x00", ignored: "option 3 has extra bytes"},
		"short mask":           {options: "\x01\x02\xff\xff", ignored: "option 1 is too short"},
		"mask with a gap":      {options: "\x01\x04\xff\x00\xff\x00", ignored: "option 1 is not a subnet mask"},
		"mask of 7 bits":       {options: "\x01\x04\xfe\x00\x00\x00", ignored: "option 1 is not a subnet mask"},
		"server 0.0.0.0":       {options: "\x36\x04\x00\x00\x00\x00", ignored: "option 54 has an invalid address"},
		"DNS on loopback":      {options: "\x06\x04\x7f\x00\x00\x01", ignored: "option 6 has an invalid address"},
		"small MTU":            {options: "\x1a\x02\x00\x44", ignored: "option 26 is an MTU below 576"},
		"broken routes":        {options: "\x79\x02\x63\x0a", ignored: "option 121 is not a list of routes"},
		"bad domain":           {options: "\x0f\x03a;b", ignored: "option 15 has an invalid domain name"},
		"list in the domain": {options: "\x0f\x04a. b", change: func(l *Lease) {
			l.Domain = "a"
			l.Search = []string{"a", "b"}
		}},
		"search list with a loop, a wild pointer and a cut name": {
			options: "\x77\x0e\x01a\x00\xc0\x03\xff\xff\x01b\xc0\x00\x05ab",
			ignored: "option 119 has an invalid domain name",
			change:  func(l *Lease) { l.Search = []string{"a", "b.a"} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			payload := append(answer(testXID, dhcpv4.MessageTypeAck).ToBytes()[:optionsOffset], base+test.options...)
			copy(payload[fileOffset:], test.file)
			got, err := renewing().parseReply(payloadFrame(payload))
			if err != nil {
				t.Fatal(err)
			}
			if ignored := strings.Join(got.Ignored, "; "); !strings.HasPrefix(ignored, test.ignored) || (ignored == "") != (test.ignored == "") {
				t.Errorf("ignored = %q, want %q", ignored, test.ignored)
			}
			want := granted(test.change)
			want.Gateway = netip.MustParseAddr("192.0.2.1")
			want.Ignored = got.Ignored
			if diff := cmp.Diff(want, got, compareAddrs, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("lease (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecodeRefusesCutRequest(t *testing.T) {
	payload := append(answer(testXID, dhcpv4.MessageTypeRequest).ToBytes()[:optionsOffset], "\x35\x01\x03\x3d\x07\x01"...)
	if _, err := Decode(payload); err == nil {
		t.Error("Decode accepts a REQUEST whose client identifier is cut off")
	}
}

func TestFaultyOptions6(t *testing.T) {
	q := query6{kind: dhcpv6.MessageTypeRequest, client: client6().Config.withDefaults(), iaid: iaid(clientHW)}
	server := &server6{addr: leased6}
	got, err := q.parseReply(server.reply(q.newMessage(0), func(m *dhcpv6.Message) {
		m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionVendorOpts, OptionData: []byte{1}})
		m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionDNSRecursiveNameServer, OptionData: append(leased6.AsSlice(), 1, 2, 3, 4)})
		m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionDomainSearchList, OptionData: []byte("\x01a\x00\x09b")})
	}))
	if err != nil || got.Addr.Addr() != leased6 || len(got.DNS) != 1 || !slices.Equal(got.Search, []string{"a"}) || len(got.Ignored) != 2 {
		t.Errorf("got %+v, %v, want a lease with one DNS server, one search domain and two ignored options", got, err)
	}
}

// TestRouting: classless routes (option 121, or else 249) replace the router and the static routes (RFC 3442).
func TestRouting(t *testing.T) {
	const router, static, classless, ms = 3, 33, 121, 249
	route := func(dst, gateway string) Route {
		r := Route{Dst: netip.MustParsePrefix(dst)}
		if gateway != "" {
			r.Gateway = netip.MustParseAddr(gateway)
		}
		return r
	}
	for name, test := range map[string]struct {
		options  dhcpv4.Options
		gateway  string
		routes   []Route
		unusable []Route // those whose gateway can't be a router
	}{
		"nothing":              {},
		"router":               {options: dhcpv4.Options{router: {192, 0, 2, 1}}, gateway: "192.0.2.1"},
		"first useful router":  {options: dhcpv4.Options{router: {0, 0, 0, 0, 192, 0, 2, 77, 224, 0, 0, 1, 192, 0, 2, 2, 192, 0, 2, 3}}, gateway: "192.0.2.2"},
		"router malformed":     {options: dhcpv4.Options{router: {192, 0, 2}}},
		"default in classless": {options: dhcpv4.Options{router: {192, 0, 2, 1}, classless: {0, 192, 0, 2, 9}}, gateway: "192.0.2.9"},
		"classless without default": {
			options: dhcpv4.Options{router: {192, 0, 2, 1}, static: {10, 0, 0, 0, 192, 0, 2, 1}, classless: {8, 10, 192, 0, 2, 9}},
			routes:  []Route{route("10.0.0.0/8", "192.0.2.9")},
		},
		"classless malformed": {options: dhcpv4.Options{router: {192, 0, 2, 1}, classless: {33, 1, 2, 3, 4, 5, 6, 7, 8, 9}}, gateway: "192.0.2.1"},
		"classless cut":       {options: dhcpv4.Options{router: {192, 0, 2, 1}, classless: {8, 10, 192, 0, 2}}, gateway: "192.0.2.1"},
		"classless empty":     {options: dhcpv4.Options{router: {192, 0, 2, 1}, classless: {}}, gateway: "192.0.2.1"},
		"Microsoft's number":  {options: dhcpv4.Options{router: {192, 0, 2, 1}, ms: {0, 192, 0, 2, 9}}, gateway: "192.0.2.9"},
		"both numbers":        {options: dhcpv4.Options{classless: {0, 192, 0, 2, 8}, ms: {0, 192, 0, 2, 9}}, gateway: "192.0.2.8"},
		"on link": {
			options: dhcpv4.Options{classless: {32, 198, 51, 100, 7, 0, 0, 0, 0, 0, 198, 51, 100, 7}},
			gateway: "198.51.100.7",
			routes:  []Route{route("198.51.100.7/32", "")},
		},
		"default on link":  {options: dhcpv4.Options{classless: {0, 0, 0, 0, 0}}, unusable: []Route{route("0.0.0.0/0", "0.0.0.0")}},
		"bits beyond mask": {options: dhcpv4.Options{classless: {12, 10, 31, 192, 0, 2, 9}}, routes: []Route{route("10.16.0.0/12", "192.0.2.9")}},
		"useless gateways": {options: dhcpv4.Options{classless: {8, 10, 127, 0, 0, 1, 8, 11, 224, 0, 0, 1, 8, 12, 192, 0, 2, 77}},
			unusable: []Route{route("10.0.0.0/8", "127.0.0.1"), route("11.0.0.0/8", "224.0.0.1"), route("12.0.0.0/8", "192.0.2.77")}},
		"classful":           {options: dhcpv4.Options{static: {10, 0, 0, 0, 192, 0, 2, 1, 172, 16, 0, 0, 192, 0, 2, 2, 198, 51, 100, 0, 192, 0, 2, 3}}, routes: []Route{route("10.0.0.0/8", "192.0.2.1"), route("172.16.0.0/16", "192.0.2.2"), route("198.51.100.0/24", "192.0.2.3")}},
		"classful host":      {options: dhcpv4.Options{static: {10, 1, 0, 0, 192, 0, 2, 1}}, routes: []Route{route("10.1.0.0/32", "192.0.2.1")}},
		"classful default":   {options: dhcpv4.Options{router: {192, 0, 2, 1}, static: {0, 0, 0, 0, 192, 0, 2, 9}}, gateway: "192.0.2.1"},
		"classful malformed": {options: dhcpv4.Options{static: {10, 0, 0, 0, 192, 0, 2, 1, 11, 0, 0, 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			var want netip.Addr
			if test.gateway != "" {
				want = netip.MustParseAddr(test.gateway)
			}
			gateway, routes, unusable := parseRoutes(test.options, leasedIP)
			if gateway != want {
				t.Errorf("gateway %v, want %v", gateway, want)
			}
			if diff := cmp.Diff(test.routes, routes, compareAddrs); diff != "" {
				t.Errorf("routes (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(test.unusable, unusable, compareAddrs, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("unusable (-want +got):\n%s", diff)
			}
		})
	}
}

func TestValidName(t *testing.T) {
	label := strings.Repeat("x", 63)
	for name, want := range map[string]bool{
		"a": true, "web-0.ns.svc": true, "_sip._tcp.example.org": true, "A1.B2": true, "0": true, label + "." + label: true,
		"": false, ".": false, "a.": false, ".a": false, "a..b": false, "-a": false, "a-.b": false, "a b": false, "a\n": false,
		"a\x00": false, "ä": false, "a/b": false, "$(x)": false, label + "x": false, "{": false, "@": false, "[": false,
		strings.Repeat(label+".", 4) + "x": false,
	} {
		if got := isValidDomainName(name); got != want {
			t.Errorf("validName(%q) = %v", name, got)
		}
	}
}
