// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const mac = "0a:00:00:00:00:01"

func listOf(t *testing.T, fields string, isVM bool) List {
	t.Helper()
	e, _, err := podnet.EntryIn(`{"ns/net":{"mac_address":"`+mac+`",`+fields+`}}`, "ns/net")
	if err != nil {
		t.Fatal(err)
	}
	return OfNIC(e, isVM)
}

func address(prefix string, source Source, phase Phase) Address {
	return Address{Prefix: netip.MustParsePrefix(prefix), MAC: mac, Source: source, Phase: phase}
}

func TestList(t *testing.T) {
	const (
		leased  = `"ip_addresses":["192.0.2.1/24"]`
		request = `"static":{"addresses":["192.0.2.1"],"virtual_ips":["192.0.2.9"]`
		grant   = request + `,"grant":{"subnet":"192.0.2.0/24"}}`
	)
	virtual := func(phase Phase) Address { return address("192.0.2.9/32", Virtual, phase) }
	for name, c := range map[string]struct {
		fields string
		isVM   bool
		want   List
	}{
		"no address":                {`"ip_addresses":[]`, false, nil},
		"a pod's lease":             {leased, false, List{address("192.0.2.1/24", Lease, Confirmed)}},
		"a lost lease":              {leased + `,"dhcp":{"state":"lost"}`, true, List{address("192.0.2.1/24", Lease, Lost)}},
		"a guest that may take it":  {leased + `,"dhcp":{"state":"open"}`, true, List{address("192.0.2.1/24", Lease, Unconfirmed)}},
		"a guest that has taken it": {leased + `,"dhcp":{"state":"bound"}`, true, List{address("192.0.2.1/24", Lease, Confirmed)}},
		"a guest that OVN answers":  {leased + `,"dhcp":{"answer":{"lease_time":600}}`, true, List{address("192.0.2.1/24", Lease, Confirmed)}},
		"IPv6 beside a lost lease":  {`"ip_addresses":["2001:db8::1/64"],"dhcp":{"state":"lost"}`, true, List{address("2001:db8::1/64", DynamicIPv6, Confirmed)}},
		"a request":                 {request + `}`, false, List{address("192.0.2.1/32", Static, Requested), virtual(Requested)}},
		"a rejected request":        {request + `,"refusal":"no"}`, false, List{address("192.0.2.1/32", Static, Rejected), virtual(Rejected)}},
		"a grant":                   {grant, false, List{address("192.0.2.1/32", Static, Granted), virtual(Confirmed)}},
		"a static address in use":   {leased + `,"dhcp":{"state":"open"},` + grant, true, List{address("192.0.2.1/24", Static, Confirmed), virtual(Confirmed)}},
		"a reported virtual IP":     {`"ip_addresses":["192.0.2.9/24"],"static":{"virtual_ips":["192.0.2.9"],"grant":{}}`, true, List{virtual(Confirmed)}},
		"adoption": {
			leased + `,"adoption":{"granted":[{"address":"192.0.2.1/24"}],"rejected":[{"address":"192.0.2.3"}]},"claims":{"addresses":["192.0.2.1","192.0.2.2","192.0.2.3"]}`,
			true, List{address("192.0.2.1/24", Adopted, Confirmed), address("192.0.2.2/32", Adopted, Requested)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := listOf(t, c.fields, c.isVM); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestOwnAndGrantedAddresses(t *testing.T) {
	list := listOf(t, `"ip_addresses":["192.0.2.1/24","2001:db8::1/64"],"adoption":{"granted":[{"address":"192.0.2.2/24"}]},
		"claims":{"addresses":["192.0.2.3"]},"static":{"addresses":["2001:db8::2"],"virtual_ips":["192.0.2.9"],"grant":{}}`, true)
	if got, want := podnet.Texts(list.Own().Addrs()), []string{"192.0.2.1", "192.0.2.2", "2001:db8::1"}; !slices.Equal(got, want) {
		t.Errorf("the own addresses are %v, want %v", got, want)
	}
	if got, want := podnet.Texts(list.Where(Address.HasGrant).Addrs()), []string{"192.0.2.2", "2001:db8::2", "192.0.2.9"}; !slices.Equal(got, want) {
		t.Errorf("the granted addresses are %v, want %v", got, want)
	}
}

func TestAreSiblings(t *testing.T) {
	for other, want := range map[string]bool{"ns/lan": false, "ns/lan/1": true, "ns/lan/7": true, "ns/lan/8": false, "ns/wan": false, "other/lan/1": false} {
		if AreSiblings("ns/lan", other) != want || AreSiblings(other, "ns/lan") != want {
			t.Errorf("AreSiblings of ns/lan and %s is not %t", other, want)
		}
	}
}
