// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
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

func TestMisspelledNamespaceInAnnotationIsNamed(t *testing.T) {
	const suggestion = "there is no namespace shpo (did you mean shop?)"
	const network = `
kind: ClusterUserDefinedNetwork
metadata:
  name: net
  annotations: {ovn-dhcp-ipam/static-ranges: '[{range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [shpo]}]'}
`
	withGrants(t, "", func(b *grantBench) {
		b.wantProblem("without a similar namespace", "")
		b.change("kind: Namespace\nmetadata: {name: shop}")
		b.wantProblem("beside a similar namespace", "ClusterUserDefinedNetwork net: UnknownNamespace")
		b.wantAnswerToNewPod("shop", suggestion)
		b.change("kind: Namespace\nmetadata: {name: shpo}")
		b.wantProblem("once the namespace exists", "")
	}, edited(fixture.NAD, `"net"`, `"cluster_udn_net"`), network)
}

func TestMisspelledNamespaceInFlagIsLogged(t *testing.T) {
	b := &bench{configure: func(cfg *Config, _ *memory) {
		cfg.StaticRanges = "[{network: net, range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [shpo]}]"
	}}
	b.run(t, func(b *bench) {
		b.change("kind: Namespace\nmetadata: {name: shop}")
		b.stop()
		if got := b.loop.granting.logged; len(got) != 1 || !strings.Contains(got[0], "did you mean shop?") {
			t.Errorf("logged %q, want the misspelled namespace", got)
		}
	}, fixture.NAD)
}
