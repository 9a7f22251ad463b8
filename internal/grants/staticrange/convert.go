// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"math"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Spec returns the spec of a NetworkGrant that is equal to a valid item of the annotation or the flag.
func (it Item) Spec(network v1alpha1.NetworkReference) v1alpha1.NetworkGrantSpec {
	spec := v1alpha1.NetworkGrantSpec{Network: network, Namespaces: slices.Compact(slices.Sorted(slices.Values(it.Namespaces)))}
	for _, r := range it.Ranges { // at most one
		converted := v1alpha1.AddressRange{Addresses: r.String(), Subnet: v1alpha1.Subnet(r.Subnet.String()), DNS: podnet.Texts(r.DNS)}
		if r.Gateway.IsValid() {
			converted.Gateway = r.Gateway.String()
		}
		spec.Ranges = append(spec.Ranges, converted)
		spec.Adoption = r.Adoption.spec()
	}
	for _, rule := range it.Appliances { // at most one
		spec.Privileges = &v1alpha1.Privileges{RoutedPrefixes: podnet.Texts(rule.RoutedPrefixes), VirtualMACs: rule.VirtualMACs, Stations: int32(rule.Stations)}
		if rule.Range == nil && rule.Subnet.IsValid() {
			spec.Subnets = append(spec.Subnets, v1alpha1.Subnet(rule.Subnet.String()))
		}
	}
	return spec
}

// spec returns nil for nil.
func (a *Adoption) spec() *v1alpha1.Adoption {
	if a == nil {
		return nil
	}
	keepFor := a.KeepFor.String()
	if a.KeepFor%day == 0 {
		keepFor = fmt.Sprintf("%dd", a.KeepFor/day)
	}
	return &v1alpha1.Adoption{Enabled: true, AddressesPerNIC: int32(a.PerNIC), AddressesPerNamespace: int32(min(a.PerNamespace, math.MaxInt32)), KeepFor: keepFor}
}
