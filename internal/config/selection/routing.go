// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// RoutingAdvice says what a pod in a namespace needs to forward the packets of an address. forwarded is the zero Addr if
// that address isn't known. own are the attachment's addresses, which show the subnet of the link.
func RoutingAdvice(namespace string, forwarded netip.Addr, own []netip.Prefix) string {
	prefix, subnet := "PREFIX", "SUBNET"
	switch {
	case forwarded.Is4():
		prefix = netip.PrefixFrom(forwarded, 24).Masked().String()
	case forwarded.Is6():
		prefix = quotedIPv6(netip.PrefixFrom(forwarded, 64).Masked())
	}
	i := slices.IndexFunc(own, func(p netip.Prefix) bool {
		return p.Addr().IsGlobalUnicast() && p.Addr().Is6() == forwarded.Is6() && !podnet.SubnetOf(p).IsSingleIP()
	})
	if i >= 0 {
		subnet = quotedIPv6(podnet.SubnetOf(own[i]))
	}
	return fmt.Sprintf("to forward them, have a cluster administrator add {routedPrefixes: [%s], subnet: %s, namespaces: [%s]} to the network's "+
		`static ranges if they lack it, and restart the pod with the annotation %s: "true"`, prefix, subnet, namespace, ApplianceAnnotation)
}

// quotedIPv6 returns a prefix as a YAML value.
func quotedIPv6(p netip.Prefix) string {
	if p.Addr().Is6() {
		return `"` + p.String() + `"`
	}
	return p.String()
}
