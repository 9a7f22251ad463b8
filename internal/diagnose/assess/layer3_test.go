// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLayer3CausesOfSilence(t *testing.T) {
	conf := evidence.Wiring{Router: topology.Router{
		Gateway: netip.MustParsePrefix("10.50.2.1/24"),
		Layer3:  netip.MustParsePrefix("10.50.0.0/16"),
		Uplink:  netip.MustParsePrefix("10.1.192.50/24"),
		Server:  netip.MustParseAddr("10.2.0.2"),
	}}
	for name, test := range map[string]struct {
		facts serverFacts
		want  string
	}{
		"only this node has asked": {serverFacts{}, "wrong-scope return-route server-down tunnel"},
		"others are served":        {serverFacts{others: nodesSummary{served: 1}}, "wrong-scope return-route tunnel"},
		"no node is served":        {serverFacts{others: nodesSummary{unserved: 1}}, "return-route server-down wrong-scope tunnel"},
		"the node has leases":      {serverFacts{hasLeases: true, others: nodesSummary{served: 1}}, "tunnel"},
	} {
		test.facts.conf = conf
		var got []string
		for _, cause := range test.facts.explainSilence().Causes {
			got = append(got, cause.Name)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got the causes %q, want %q", name, got, test.want)
		}
	}
}

// TestRefusedAddressOfAnotherScope is what a single scope for all nodes of a layer3 network causes. The rule is that of layer2.
func TestRefusedAddressOfAnotherScope(t *testing.T) {
	for address, blamesScope := range map[string]bool{"10.51.0.142": true, "10.50.0.142": false} {
		e := healthyOverlay()
		e.Subject.Annotations[podnet.Annotation] = strings.Replace(overlayEntry, "10.50.0.142", address, 1)
		e.Controller.Problems = map[string]string{podevent.AddressRefused: "OVN doesn't let this pod use the address"}
		text := textOf(diagnose(now, *e))
		if strings.Contains(text, "check for lost leases") == blamesScope {
			t.Errorf("%s: want the remedy to blame the scope: %t\n%s", address, blamesScope, text)
		}
	}
}

func TestTraceWarnsOfMissingSiteRoute(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		e := healthyOverlay()
		e.Node.LacksSiteRoute = lacks
		text := textOf(diagnose(now, *e))
		if strings.Contains(text, "no route to the physical network") != lacks || strings.Contains(text, "all in order") == lacks {
			t.Errorf("want a warning: %t\n%s", lacks, text)
		}
	}
}
