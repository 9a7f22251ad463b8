// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rowgroup

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
)

func TestKey(t *testing.T) {
	for _, k := range []Key{
		Network("net-1"),
		Port("ns/n", "ns", "p"),
		Port("ns/n/12", "other", "p.q"),
		Deny("a/b", "ns", policy.Egress),
		AddressSet("net", "a123"),
		Policy(object.Ref{Kind: object.KindPolicy, Namespace: "ns", Name: "p"}, "net"),
		Policy(object.Ref{Kind: object.KindQoS, Namespace: "ns", Name: "q"}, "a/b"),
	} {
		if got, ok := Parse(k.String()); !ok || got != k {
			t.Errorf("parseKey(%q) = %+v, %v", k, got, ok)
		}
	}
	for _, owner := range []string{"", "network/", "port/", "port/a/b/c", "port/a/b/0/c/d", "port/a/b/01/c/d", "port/a/b/x/c/d", "port/a/b/1/2/c/d", "port//b/c/d", "set/x", "deny/net/ns", "policy//ns/name", "fence"} {
		if got, ok := Parse(owner); ok {
			t.Errorf("parseKey(%q) = %+v, want none", owner, got)
		}
	}
}
