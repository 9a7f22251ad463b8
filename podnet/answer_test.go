// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

// TestAnswer checks that invalid options for OVN's DHCP answers are refused. Whoever may edit the pod can write them.
func TestAnswer(t *testing.T) {
	route := `{"dest":"198.51.100.0/24","nextHop":"192.0.2.253"}`
	for answer, want := range map[string]string{
		`{}`: "",
		`{"lease_time":900,"dns":["192.0.2.53"],"domain":"site.example","search":["a.example","_b"],"ntp":["192.0.2.123"],"mtu":1400,"routes":[` + route + `]}`: "",
		`{"routes":[{"dest":"198.51.100.0/24","nextHop":"0.0.0.0"}]}`:                                                                                           "",
		`{"lease_time":-1}`:      "lease_time",
		`{"lease_time":100000}`:  "lease_time",
		`{"domain":"a b"}`:       "domain",
		`{"domain":"a\"}, x={"}`: "domain",
		`{"domain":"a,b"}`:       "domain",
		`{"domain":"-a"}`:        "domain",
		`{"domain":"a."}`:        "domain",
		`{"domain":"a\nb"}`:      "domain",
		`{"search":["a","}"]}`:   "search",
		`{"search":["` + strings.Repeat("a.", 120) + `a"]}`:                       "search",
		`{"dns":["2001:db8::1"]}`:                                                 "dns",
		`{"dns":["0.0.0.0"]}`:                                                     "dns",
		`{"ntp":["255.255.255.255"]}`:                                             "ntp",
		`{"mtu":100}`:                                                             "mtu",
		`{"routes":[{"dest":"2001:db8::/32","nextHop":"192.0.2.1"}]}`:             "routes",
		`{"routes":[{"dest":"192.0.2.0/24","nextHop":""}]}`:                       "routes",
		`{"routes":[` + strings.Repeat(route+",", MaxAnswerRoutes) + route + `]}`: "routes",
	} {
		networks, err := ParseNetworks(fmt.Sprintf(`{"ns/net":{"mac_address":"0a:00:00:00:00:01","ipam_mode":"dhcp","dhcp":{"answer":%s}}}`, answer))
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = networks.Entry("ns/net")
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), "dhcp.answer."+want+": ")) {
			t.Errorf("%s: error %v, want one about %q", answer, err, want)
		}
	}
}

// TestAnswerEqual checks that answers differ if any one field does.
func TestAnswerEqual(t *testing.T) {
	full := func() *Answer {
		addr := netip.MustParseAddr("192.0.2.1")
		return &Answer{
			LeaseTime: 900, Routes: []Route{{netip.MustParsePrefix("198.51.100.0/24"), addr}}, DNS: []netip.Addr{addr},
			Domain: "site.example", Search: []string{"a.example"}, NTP: []netip.Addr{addr}, MTU: 1400,
		}
	}
	type test struct {
		name string
		a, b *Answer
		want bool
	}
	tests := []test{
		{"same", full(), full(), true},
		{"both nil", nil, nil, true},
		{"one nil", nil, &Answer{}, false},
		{"no DNS and an empty list", &Answer{}, &Answer{DNS: []netip.Addr{}}, true},
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Answer]()) {
		other := full()
		reflect.ValueOf(other).Elem().FieldByIndex(f.Index).SetZero()
		tests = append(tests, test{"without " + f.Name, full(), other, false})
	}
	for _, test := range tests {
		if test.a.Equal(test.b) != test.want || test.b.Equal(test.a) != test.want {
			t.Errorf("%s: want %v", test.name, test.want)
		}
	}
}

// TestAnswerEnd: OVN answers beyond the middle of the node's lease, which is four times the guest's.
func TestAnswerEnd(t *testing.T) {
	var acquired time.Time
	for lease, want := range map[int]float64{60: 41.25, 300: 206.25, 600: 420, 3600: 2670} {
		a := Answer{LeaseTime: lease / 4}
		if got := a.End(acquired.Add(time.Duration(lease) * time.Second)).Sub(acquired).Seconds(); got != want {
			t.Errorf("lease of %d s: OVN answers for %v s, want %v", lease, got, want)
		}
	}
}
