// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func layer3Input(annotation, value string) Input {
	in := plainInput()
	in.node.name = "n1"
	in.Conf.Topology = podnet.TopologyLayer3
	in.Conf.Subnets = "10.50.0.0/16"
	in.Conf.DHCP.Relay = &podnet.Relay{NodeSubnets: map[string]string{"n1": "10.50.1.0/24"}}
	in.Request.selections = selection.Parse(map[string]string{podnet.SelectionAnnotation: "lan", annotation: value}, "ns")
	in.Request.NADKey = "ns/lan"
	return in
}

func TestPlanOnLayer3(t *testing.T) {
	a, _, err := Plan(layer3Input("", ""))
	if err != nil {
		t.Fatal(err)
	}
	if want := (state.Layer3{Subnets: netip.MustParsePrefix("10.50.0.0/16"), Router: netip.MustParseAddr("10.50.1.1")}); a.Layer3 != want {
		t.Errorf("got %v, want %v", a.Layer3, want)
	}
}

func TestPlanOnLayer3FollowsController(t *testing.T) {
	named := netip.MustParsePrefix("10.50.2.0/24")
	for _, test := range []struct {
		node   string
		named  netip.Prefix
		router netip.Addr
	}{
		{"n1", named, named.Addr().Next()},
		{"n2", named, named.Addr().Next()},
		{"n2", netip.Prefix{}, netip.Addr{}}, // The ADD then waits for the controller.
	} {
		in := layer3Input("", "")
		in.node.name, in.nodeSubnet = test.node, test.named
		if a, _, err := Plan(in); err != nil || a.Layer3.Router != test.router {
			t.Errorf("%+v: got %+v and the error %v", test, a, err)
		}
	}
}

func TestPlanOnLayer3Rejects(t *testing.T) {
	vm := layer3Input("", "")
	vm.Guest.VM = "vm1"
	for want, in := range map[string]Input{
		"doesn't support virtual machines": vm,
		"doesn't support static addresses": layer3Input(selection.StaticAnnotation, `{"lan": ["10.50.1.7"]}`),
		"doesn't support virtual IPs":      layer3Input(selection.VirtualAnnotation, `{"lan": ["10.50.1.7"]}`),
		"doesn't support routed prefixes":  layer3Input(selection.ApplianceAnnotation, `{"lan": {"routedPrefixes": ["10.9.0.0/24"]}}`),
	} {
		if _, _, err := Plan(in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestDefaultRouteOnLayer3(t *testing.T) {
	for gateway, want := range map[string]string{
		"10.50.1.1": "",
		"10.50.2.1": "names 10.50.2.1, but on this layer3 network each node has its own router, and that of node n1 is 10.50.1.1",
	} {
		in := layer3Input(podnet.SelectionAnnotation, `[{"name": "lan", "default-route": ["`+gateway+`"]}]`)
		var err error
		in.Request.element, in.Request.Request, err = in.Request.selections.For("ns/lan", "net1")
		if err != nil {
			t.Fatal(err)
		}
		a, _, err := Plan(in)
		if want == "" && (err != nil || !a.DefaultRoute) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got the error %v, want %q", gateway, err, want)
		}
	}
}
