// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// TestFormerAddressesAreBounded checks that a namespace with many clients doesn't push out the addresses of others.
func TestFormerAddressesAreBounded(t *testing.T) {
	f := NewPreviousAddresses(input.New(facts.NewGraph(func(rowgroup.Key) {}), input.Options{}), nil, nil, nil, nil, true)
	a := netip.MustParseAddr("10.1.0.5")
	other := derived.DHCPClient{Network: "net", Namespace: "other", MAC: "0a:00:00:00:00:01"}
	f.remember(other, a, false)
	last := derived.DHCPClient{}
	for i := range 3 * maxPreviousAddresses {
		last = derived.DHCPClient{Network: "net", Namespace: "ns", MAC: fmt.Sprint(i)}
		f.remember(last, a, false)
	}
	f.remember(last, a, false) // again
	if n := f.byClient.Len(); n != maxPreviousAddresses+1 || !f.byClient.Get(other).Addr.IsValid() || !f.byClient.Get(last).Addr.IsValid() || f.order["ns"].Len() != maxPreviousAddresses {
		t.Errorf("%d are remembered", n)
	}
	f.forget(other)
	f.forget(other)
	if f.byClient.Len() != maxPreviousAddresses || len(f.order) != 1 {
		t.Errorf("%d are remembered of %d namespaces", f.byClient.Len(), len(f.order))
	}
}
