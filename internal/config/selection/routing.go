// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
)

// RoutingAdvice says what a pod in a namespace needs to forward the packets of an address. forwarded is the zero Addr if
// that address isn't known. own are the attachment's addresses, which show the subnet of the link.
func RoutingAdvice(network, namespace string, forwarded netip.Addr, own []netip.Prefix) string {
	bits := 24
	if forwarded.Is6() {
		bits = 64
	}
	proposal := granttext.Proposal{Network: network, Namespace: namespace, Subnets: granttext.SubnetsOf(own)}
	proposal.RoutedPrefixes = []netip.Prefix{netip.PrefixFrom(forwarded, bits).Masked()}
	return fmt.Sprintf(`to forward them, have a cluster administrator review and apply %s unless that is granted already, and restart the pod with the annotation %s: "true"`,
		proposal, ApplianceAnnotation)
}
