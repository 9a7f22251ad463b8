// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

func TestMisspelledNamespaceIsNamed(t *testing.T) {
	const suggestion = "there is no namespace shpo (did you mean shop?)"
	withGrants(t, "", func(b *grantBench) {
		b.wantProblem("without a similar namespace", "")
		b.change("kind: Namespace\nmetadata: {name: shop}")
		b.wantStatus("g1", suggestion)
		b.wantProblem("beside a similar namespace", "NetworkGrant g1: UnknownNamespace")
		b.wantAnswerToNewPod("shop", "NetworkGrant g1: "+suggestion)
		b.change(networkGrant(1, "[ns]", "[shop]"))
		b.wantAnswerToNewPod("shop", "granted")
		b.wantProblem("after the correction", "")
	}, fixture.NAD, networkGrant(1, "[ns]", "[shpo]"))
}

func TestAnnotationOfNetworkOnNADIsNamed(t *testing.T) {
	withMetadata := func(fields string) string { return edited(fixture.NAD, "name: net}", "name: net, "+fields+"}") }
	withGrants(t, "", func(b *grantBench) {
		for _, c := range []struct{ metadata, want string }{
			{"annotations: {ovn-dhcp-ipam/static-ranges: '[]'}", "grants static ranges with a NetworkGrant"},
			{"annotations: {static-ranges: '[]'}", "annotation static-ranges has no effect"},
			{"annotations: {ovn-dhcp-ipam/ipv6: auto}", "set ipam.ipv6 in spec.config"},
			{"annotations: {release: stable}", ""},
			{"annotations: {ovn-dhcp-ipam/ipv6: auto}, ownerReferences: [{kind: ClusterUserDefinedNetwork, name: net, controller: true}]", ""},
		} {
			b.change(withMetadata(c.metadata))
			b.wantProblem("with "+c.metadata, c.want)
		}
	}, fixture.NAD)
}
