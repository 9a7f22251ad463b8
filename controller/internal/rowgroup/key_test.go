// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rowgroup

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

func TestKeyParts(t *testing.T) {
	qos := object.Ref{Kind: object.KindQoS, Namespace: "ns", Name: "q"}
	// Network, NADKey, Namespace, Pod, Name, PodName
	for k, want := range map[Key][6]string{
		{}:                                 {},
		NADStatus():                        {},
		Network("a/b"):                     {"a/b"},
		Port("ns/n/2", "other", "p"):       {"", "ns/n/2", "other", "p", "", "other/p"},
		Selection(Port("ns/n", "ns", "p")): {"", "ns/n", "ns", "p", "", "ns/p"},
		AddressSet("a/b", "a1"):            {"a/b", "", "", "", "a1"},
		Policy(qos, "a/b"):                 {"a/b", "", "ns", "", "q"},
		Compile(qos):                       {"", "", "ns", "", "q"},
	} {
		if got := [6]string{k.Network(), k.NADKey(), k.Namespace(), k.Pod(), k.Name(), k.PodName()}; got != want {
			t.Errorf("the parts of %s are %q, want %q", k, got, want)
		}
	}
}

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
