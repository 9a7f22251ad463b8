// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	overlayNAD = `{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"layer2","subnets":"10.50.0.0/24",` +
		`"physicalNetworkName":"physnet","ipam":{"type":"dhcp","relay":{"server":"10.2.0.2","address":"10.1.192.50/24","nextHop":"10.1.192.1","nodes":["gw1","gw2"]}}}`
	overlayEntry = `{"default/lan":{"ip_addresses":["10.50.0.142/24"],"mac_address":"7e:c9:bb:84:00:55","gateway_ips":["10.50.0.1"],"ipam_mode":"dhcp","dhcp":{"state":"bound","server":"10.2.0.2"}}}`
)

// healthyOverlay returns the evidence of an attachment that works, on a node that is no gateway.
func healthyOverlay() *evidence.Evidence {
	e := healthy()
	e.NADConfig = overlayNAD
	e.Subject.Annotations[podnet.Annotation] = overlayEntry
	e.Node.Bridge, e.Node.Topology, e.Node.Address = "", podnet.TopologyLayer2, netip.MustParsePrefix("10.50.0.142/24")
	offer := server("10.2.0.2", "10.50.0.150/24")
	offer.Gateway = netip.MustParseAddr("10.50.0.1")
	e.Node.Servers.Servers = []evidence.Server{offer}
	e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55 10.50.0.142"}
	e.Controller.Uplink = &evidence.Uplink{HopMAC: "02:00:00:00:00:aa", Gateways: []evidence.GatewayNode{
		{Name: "gw1", Active: true, PhysicalNetworks: []string{"other", "physnet"}},
		{Name: "gw2", PhysicalNetworks: []string{"physnet"}},
	}}
	return e
}

func TestDiagnoseLayer2(t *testing.T) {
	type change = func(*evidence.Evidence)
	noLease := func(e *evidence.Evidence) { failing(e, evidence.StepAcquireLease, "no lease") }
	silent := func(e *evidence.Evidence) { e.Node.Servers.Servers = nil }
	noHop := func(e *evidence.Evidence) { e.Controller.Uplink.HopMAC = "" }
	untested := func(e *evidence.Evidence) { e.Node.Reachability = nil }
	noSurvey := func(e *evidence.Evidence) { e.Node.Servers = evidence.Servers{Error: "no port"} }
	offering := func(address, gateway string) change {
		return func(e *evidence.Evidence) {
			e.Node.Servers.Servers[0] = server("10.2.0.2", address)
			e.Node.Servers.Servers[0].Gateway, _ = netip.ParseAddr(gateway)
		}
	}
	leased := func(from, to string) change {
		return func(e *evidence.Evidence) {
			e.Subject.Annotations[podnet.Annotation] = strings.Replace(overlayEntry, from, to, 1)
		}
	}
	configured := func(config string) change { return func(e *evidence.Evidence) { e.NADConfig = config } }
	for name, test := range map[string]struct {
		changes []change
		place   string
		verdict Verdict
		text    string
	}{
		"in order": {nil, "gateway node", OK, "gw1 is active; standby: gw2"},
		"refused": {[]change{func(e *evidence.Evidence) {
			e.Controller.NADProblems = map[string]string{"InvalidNetworkConfig": "needs OVN 24.09"}
		}}, "network", Failed, "24.09"},
		"was localnet":             {[]change{untested, func(e *evidence.Evidence) { e.Node.Topology, e.Node.PhysicalNetwork = "", "physnet" }}, "network", Failed, "has moved to layer2 overlay 10.50.0.0/24"},
		"is localnet now":          {[]change{untested, configured(lan)}, "network", Failed, "attached to topology layer2"},
		"no chassis":               {[]change{func(e *evidence.Evidence) { e.Controller.Uplink.Gateways = nil }}, "gateway node", Failed, "has no chassis"},
		"port not claimed":         {[]change{func(e *evidence.Evidence) { e.Controller.Uplink.Gateways[0].Active = false }}, "gateway node", Failed, "not claimed by gw1 or gw2"},
		"standby is gone":          {[]change{func(e *evidence.Evidence) { e.Controller.Uplink.Gateways = e.Controller.Uplink.Gateways[:1] }}, "gateway node", Warning, "only 1 of the 2"},
		"no southbound database":   {[]change{func(e *evidence.Evidence) { e.Controller.Uplink = nil }}, "gateway node", Unknown, "--sb"},
		"active isn't mapped":      {[]change{func(e *evidence.Evidence) { e.Controller.Uplink.Gateways[0].PhysicalNetworks = nil }}, "bridge mapping", Failed, "gw1, has no bridge mapping"},
		"standby isn't mapped":     {[]change{func(e *evidence.Evidence) { e.Controller.Uplink.Gateways[1].PhysicalNetworks = nil }}, "bridge mapping", Warning, "failover to gw2"},
		"node is passed over":      {[]change{func(e *evidence.Evidence) { e.Controller.UnmappedGateways = []string{"gw3"} }}, "bridge mapping", Warning, "passes over gw3"},
		"next hop is silent":       {[]change{silent, untested, noHop}, "next hop", Failed, "no answer to ARP from 10.1.192.1"},
		"server on the uplink":     {[]change{silent, untested, noHop, configured(strings.Replace(overlayNAD, "10.2.0.2", "10.1.192.2", 1))}, "next hop", Failed, "from 10.1.192.2"},
		"next hop wasn't asked":    {[]change{noSurvey, noHop}, "next hop", Unknown, "may not have asked"},
		"offer proves the hop":     {[]change{noHop}, "next hop", OK, "10.1.192.1"},
		"no offer":                 {[]change{noLease, silent}, finding.PlaceServer, Failed, "no offer comes from 10.2.0.2"},
		"no offer, with a lease":   {[]change{silent}, finding.PlaceServer, Warning, "no offer comes from 10.2.0.2"},
		"no survey":                {[]change{noSurvey}, finding.PlaceServer, Unknown, "no port"},
		"only a NAK":               {[]change{noLease, offering("", "")}, finding.PlaceServer, Failed, "no offer arrives"},
		"only a NAK, with a lease": {[]change{offering("", "")}, finding.PlaceServer, Warning, "no offer arrives"},
		"learned address":          {[]change{leased(overlayEntry, strings.Replace(open, "10.1.192.", "10.50.0.", 1))}, "scope", OK, "router 10.50.0.1"},
		"offer's router":           {[]change{noLease, offering("10.50.0.9/24", "10.50.0.254")}, "scope", Failed, "10.50.0.254 instead of 10.50.0.1"},
		"offer without router":     {[]change{noLease, offering("10.50.0.9/24", "")}, "scope", Failed, "no usable router"},
		"offer's mask":             {[]change{offering("10.50.0.9/16", "10.50.0.1")}, "scope", Warning, "wrong subnet mask: 10.50.0.9/16"},
		"router in the pool":       {[]change{noLease, offering("10.50.0.1/24", "")}, "scope", Failed, "router's own address"},
		"lease's router":           {[]change{leased(`"10.50.0.1"`, `"10.50.0.254"`)}, "scope", Failed, "lease has the wrong router option"},
		"lease's mask":             {[]change{leased("/24", "/16")}, "scope", Failed, "lease has the wrong subnet mask"},
		"lease of another scope":   {[]change{leased("10.50.0.142", "10.51.0.142")}, "scope", Failed, "outside 10.50.0.0/24"},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthyOverlay()
			for _, change := range test.changes {
				change(e)
			}
			findings := diagnose(now, *e)
			text := textOf(findings)
			if stop := Stop(findings); (stop != nil) != (test.verdict == Failed) || stop != nil && stop.Place != test.place {
				t.Fatalf("it stops at %+v:\n%s", stop, text)
			}
			for _, f := range findings {
				if f.Place == test.place && f.Verdict == test.verdict && strings.Contains(f.Evidence, test.text) {
					return
				}
			}
			t.Errorf("want %s at %q with %q:\n%s", test.verdict, test.place, test.text, text)
		})
	}
}

func TestNeeds(t *testing.T) {
	text := strings.Join(Needs(*healthyOverlay()), "\n")
	for _, want := range []string{"scope for 10.50.0.0/24 on DHCP server 10.2.0.2", "router option 10.50.0.1", "route to 10.50.0.0/24 through 10.1.192.50,", "10.2.0.2 as source address", "on gw1, gw2"} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
	if needs := Needs(*healthy()); len(needs) > 0 {
		t.Errorf("on localnet: %q", needs)
	}
}
