// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
)

// FuzzOwner parses external_ids that others may have changed. What is accepted must be written the same way.
func FuzzOwner(f *testing.F) {
	for _, owner := range []string{"network/a/b", "port/ns/net/1/ns/web", "set/net/x", "policy/net/ns/p", "deny/net/ns/Ingress", "qos//ns/q", "port/a"} {
		f.Add(owner, `{"physicalNetworkName":"p","mtu":1400}`)
	}
	f.Fuzz(func(t *testing.T, owner, text string) {
		if k, ok := rowgroup.Parse(owner); ok && k.String() != owner {
			t.Errorf("%q is read as %q", owner, k)
		}
		if s := netsettings.Parse(text); netsettings.Parse(s.String()) != s {
			t.Errorf("%q is read as %+v", text, s)
		}
	})
}
