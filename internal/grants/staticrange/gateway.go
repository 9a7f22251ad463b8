// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A grant with the role Gateway has a range of one address for each gateway that it names. Like any range with that gateway,
// it keeps workloads from getting the address. Only the result of Ranges.ForGateway gives the address away.

// gatewayAccess says whether a range is such a range.
type gatewayAccess uint8

const (
	// gatewayGranted marks the range in its grant.
	gatewayGranted gatewayAccess = iota + 1
	// gatewayRequested marks its copy for a workload that asks for the role.
	gatewayRequested
)

func grantsGatewayRole(spec v1alpha1.NetworkGrantSpec) bool {
	return spec.Privileges != nil && slices.Contains(spec.Privileges.Roles, string(podnet.RoleGateway))
}

// withGatewayRanges adds a range for each gateway to the ranges of a grant with the role Gateway.
func withGatewayRanges(ranges Ranges) (Ranges, error) {
	var ordinary, gateways Ranges
	for i, r := range ranges {
		if r.First != r.Gateway || r.Last != r.Gateway {
			ordinary = append(ordinary, r)
		}
		if !r.Gateway.IsValid() || gateways.Contains(r.Gateway) {
			continue
		}
		if role := r.subnetRole(r.Gateway); role != "" {
			return nil, invalid(fmt.Sprintf("spec.ranges[%d].gateway", i), r.Gateway.String(), "is "+role)
		}
		r.First = r.Gateway
		r.Last = r.Gateway
		r.access = gatewayGranted
		gateways = append(gateways, r)
	}
	if len(gateways) == 0 {
		return nil, errors.New("spec: the role Gateway needs a range with a gateway")
	}
	return append(ordinary, gateways...), nil
}

// ForGateway returns the ranges as they apply to a workload in a namespace that asks for the role Gateway.
func (all Ranges) ForGateway(namespace string) Ranges {
	var requested Ranges
	for _, r := range all {
		if r.access == gatewayGranted && slices.Contains(r.Namespaces, namespace) {
			r.access = gatewayRequested
			r.Gateway = netip.Addr{} // a gateway has no route via itself
			requested = append(requested, r)
		}
	}
	if len(requested) == 0 {
		return all
	}
	return append(requested, all...)
}

// ForRequest returns the ranges as they apply to an attachment in a namespace. request may be nil.
func (all Ranges) ForRequest(namespace string, request *podnet.Static) Ranges {
	if request.RequestsRole(podnet.RoleGateway) {
		return all.ForGateway(namespace)
	}
	return all
}

// GivesGateway reports whether a result of ForGateway lets the workload have an address as the gateway.
func (all Ranges) GivesGateway(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.givesGateway(a) })
}

func (r Range) givesGateway(a netip.Addr) bool { return r.access == gatewayRequested && r.First == a }

// isGateway reports whether any range names an address as its gateway.
func (all Ranges) isGateway(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.Gateway == a })
}

// isGrantedGateway reports whether any namespace may have an address as the gateway.
func (all Ranges) isGrantedGateway(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.access == gatewayGranted && r.First == a })
}
