// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	routerGrants = `
- {network: net, routedPrefixes: [0.0.0.0/0], subnet: 192.0.2.0/24, namespaces: [ns]}
- {network: net, routedPrefixes: ["::/0"], subnet: "2001:db8::/64", namespaces: [ns]}`
	asksForAll = `"static":{"appliance":{"all":true}},"ipam_mode":"dhcp"`
)

// asAppliance makes a pod of fixture.Pod or fixture.VM ask for all privileges.
func asAppliance(pod string) string { return strings.Replace(pod, `"ipam_mode":"dhcp"`, asksForAll, 1) }

// allowedSources returns the addresses and prefixes in the port security of a port without further MAC addresses.
func allowedSources(port nbdb.Port) (sources []netip.Prefix) {
	for _, text := range strings.Fields(port.PortSecurity[0])[1:] {
		if addr, err := netip.ParseAddr(text); err == nil {
			sources = append(sources, netip.PrefixFrom(addr, addr.BitLen()))
		} else {
			sources = append(sources, netip.MustParsePrefix(text))
		}
	}
	return sources
}

// routerACLs returns the action and match of each ACL that names the port of p1.
func (b *bench) routerACLs() (acls []string) {
	synctest.Wait()
	for _, rows := range b.derivedRows() {
		for _, acl := range rows.ACLs {
			if strings.Contains(acl.Match, port1) {
				acls = append(acls, acl.Action+" "+acl.Match)
			}
		}
	}
	slices.Sort(acls)
	return acls
}

func TestRouterPortSecurity(t *testing.T) {
	for name, c := range map[string]struct{ address, allowed, denied, problem string }{
		"in the named subnet": {"192.0.2.1/24", "192.0.2.1 192.0.3.1 10.0.0.1 198.51.100.2", "192.0.2.2 192.0.2.254 127.0.0.1 169.254.0.1 224.0.0.1 2001:db8:1::1", ""},
		"in another subnet":   {"198.51.100.1/24", "198.51.100.1 10.0.0.1", "192.0.2.2 198.51.100.2", "has an address in 198.51.100.0/24, but the static ranges named only"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, routerGrants, func(b *bench) {
				b.wantAnswer("ns", "p1", "granted")
				b.wantProblem("after the grant", c.problem)
				port := b.port("after the grant", port1)
				for _, text := range strings.Fields(c.allowed + " " + c.denied) {
					addr := netip.MustParseAddr(text)
					got := podnet.PrefixesCover(allowedSources(port), netip.PrefixFrom(addr, addr.BitLen()))
					if want := slices.Contains(strings.Fields(c.allowed), text); got != want {
						t.Errorf("port security allows %s: %t, want %t; it is %q", addr, got, want, port.PortSecurity)
					}
				}
				own, _, _ := strings.Cut(c.address, "/")
				if !slices.Equal(port.Addresses, []string{mac1 + " " + own}) {
					t.Errorf("the port has the addresses %q", port.Addresses)
				}
				if acls := b.routerACLs(); len(acls) != 1 || !strings.HasPrefix(acls[0], "drop") || !strings.Contains(acls[0], "arp.spa == {1.0.0.0/8, ") {
					t.Errorf("got the ACLs %q, want one that drops ARP from the prefixes", acls)
				}
			}, fixture.NAD, asAppliance(fixture.Pod("p1", mac1, c.address)))
		})
	}
}

// TestRouterACLsAreConstant checks that ovn-northd need not recompute when a router's port opens or closes, and that no
// address set has a routed prefix.
func TestRouterACLsAreConstant(t *testing.T) {
	withRanges(t, routerGrants, func(b *bench) {
		open := b.routerACLs()
		if len(open) != 2 {
			t.Fatalf("got the ACLs %q, want one for ARP and one for the open port", open)
		}
		for _, address := range []string{"192.0.2.1/24", "192.0.2.7/24"} {
			b.m.set(t, asAppliance(fixture.VM("p1", mac1, address, podnet.StateBound)))
			if diff := cmp.Diff(open, b.routerACLs()); diff != "" {
				t.Errorf("the ACLs have changed with the address %s:\n%s", address, diff)
			}
		}
		for _, rows := range b.derivedRows() {
			for _, set := range rows.AddressSets {
				if members := slices.Collect(set.Addresses.All()); strings.Contains(strings.Join(members, " "), "/") {
					t.Errorf("address set %s has a prefix: %q", set.Name, members)
				}
			}
		}
	}, fixture.NAD, asAppliance(fixture.VM("p1", mac1, "", podnet.StateOpen)))
}

func TestUnusedGrantChangesNoRow(t *testing.T) {
	var rows []map[string]string
	for _, grants := range []string{"", routerGrants} {
		withRanges(t, grants, func(b *bench) {
			synctest.Wait()
			rows = append(rows, b.groups())
		}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound))
	}
	if diff := cmp.Diff(rows[0], rows[1]); diff != "" || len(rows[0]) == 0 {
		t.Errorf("of %d groups of rows, a grant that no pod asks for changes:\n%s", len(rows[0]), diff)
	}
}
