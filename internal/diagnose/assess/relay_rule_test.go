// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

var layer3Router = topology.Router{
	Gateway: netip.MustParsePrefix("10.50.2.1/24"),
	Layer3:  netip.MustParsePrefix("10.50.0.0/16"),
	Uplink:  netip.MustParsePrefix("10.1.192.50/24"),
	Server:  netip.MustParseAddr("10.2.0.2"),
}

func TestCausesBehindRelay(t *testing.T) {
	nak := []evidence.Server{{Address: layer3Router.Server}}
	offer := []evidence.Server{server("10.2.0.2", "10.50.2.7/24")}
	served := nodesSummary{served: 1, offered: netip.MustParseAddr("10.50.3.7")}
	for name, test := range map[string]struct {
		facts          serverFacts
		layer3, layer2 string // The latter is empty if it is the same.
	}{
		"nothing is known":         {serverFacts{}, "server-down wrong-scope return-route tunnel dropped-reply", ""},
		"the requests leave":       {serverFacts{atGateway: gatewayView{hasRequest: true}}, "server-down wrong-scope return-route dropped-reply", ""},
		"the node has leases":      {serverFacts{hasLeases: true, siteAnswers: true}, "server-down no-address dropped-reply", ""},
		"the pod has had a lease":  {serverFacts{client: dhcpClient{wasServed: true}}, "server-down tunnel no-address dropped-reply", ""},
		"another node has leases":  {serverFacts{leaseNode: "node3"}, "server-down wrong-scope tunnel dropped-reply", "server-down tunnel no-address dropped-reply"},
		"others are served":        {serverFacts{others: served}, "wrong-scope return-route tunnel dropped-reply", "tunnel"},
		"only this node is silent": {serverFacts{hasLeases: true, others: served}, "tunnel no-address dropped-reply", "tunnel"},
		"only a NAK":               {serverFacts{answers: nak}, "wrong-scope no-address dropped-reply", ""},
		"a NAK after leases":       {serverFacts{answers: nak, hasLeases: true}, "no-address dropped-reply", ""},
		"the node gets an offer":   {serverFacts{answers: offer}, "no-address dropped-reply", ""},
		"the server is new":        {serverFacts{answers: offer, mayHaveReturned: true}, "server-down no-address dropped-reply", ""},
	} {
		f := test.facts
		f.conf.Router = layer3Router
		f.client.need, f.client.isStarting, f.client.isAskedFor, f.client.lacksOffer = needsLease, true, true, true
		if got := causeNamesOf(f.judge().Finding); got != test.layer3 {
			t.Errorf("%s, on layer3: got %q, want %q", name, got, test.layer3)
		}
		f.conf.Router.Layer3 = netip.Prefix{}
		if got, want := causeNamesOf(f.judge().Finding), cmp.Or(test.layer2, test.layer3); got != want {
			t.Errorf("%s, on layer2: got %q, want %q", name, got, want)
		}
	}
}

func TestRepliesThatTheRelayDrops(t *testing.T) {
	const client = "02:00:00:00:00:07"
	type message = evidence.RelayedMessage
	good := message{
		Client: client, IsReply: true, From: netip.MustParseAddrPort("10.2.0.2:67"), To: netip.MustParseAddrPort("10.50.2.1:67"),
		Relay: layer3Router.Gateway.Addr(), Server: layer3Router.Server, Offer: netip.MustParsePrefix("10.50.2.7/24"),
	}
	for _, test := range []struct {
		want   string
		change func(*message)
	}{
		{"", func(*message) {}},
		{"", func(m *message) { m.Offer = netip.Prefix{} }},
		{"", func(m *message) { m.Offer = netip.MustParsePrefix("10.50.3.7/8") }},
		{"", func(m *message) { m.Offer = netip.MustParsePrefix("192.0.2.7/0") }},
		{"", func(m *message) { m.Client, m.Server = "02:00:00:00:00:08", netip.Addr{} }},
		{"from 10.2.0.3", func(m *message) { m.From = netip.MustParseAddrPort("10.2.0.3:67") }},
		{"from UDP port 1067", func(m *message) { m.From = netip.MustParseAddrPort("10.2.0.2:1067") }},
		{"to port 68", func(m *message) { m.To = netip.MustParseAddrPort("10.50.2.1:68") }},
		{"(giaddr) 10.2.0.2", func(m *message) { m.Relay = layer3Router.Server }},
		{"fragments", func(m *message) { m.IsFragmented, m.Server = true, netip.Addr{} }},
		{"without a server identifier", func(m *message) { m.Server = netip.Addr{} }},
		{"identifier 172.17.0.2", func(m *message) { m.Server = netip.MustParseAddr("172.17.0.2") }},
		{"offers 10.50.3.7/24", func(m *message) { m.Offer = netip.MustParsePrefix("10.50.3.7/24") }},
		{"offers 10.50.2.200/25", func(m *message) { m.Offer = netip.MustParsePrefix("10.50.2.200/25") }},
	} {
		m := good
		test.change(&m)
		view := viewOfClient(map[string][]message{"gw1": {m}}, layer3Router, client)
		if (view.dropped == "") != (test.want == "") || !strings.Contains(view.dropped, test.want) || (view.cause.Remedy == "") != (test.want == "") {
			t.Errorf("%+v: got %+v, want %q", m, view, test.want)
		}
		if view := viewOfClient(map[string][]message{"gw1": {m, good}}, layer3Router, client); view.dropped != "" {
			t.Errorf("%+v is blamed, although another offer passes", m)
		}
	}
}

// TestUnusableRepliesHaveTheirOwnRemedy compares the node's finding with those of status and trace.
func TestUnusableRepliesHaveTheirOwnRemedy(t *testing.T) {
	rejected := func(address string) evidence.Add {
		offer := &evidence.RejectedOffer{Address: netip.MustParsePrefix(address), Router: netip.MustParsePrefix("10.50.0.1/24")}
		return evidence.Add{Reason: podevent.DHCPScopeMismatch, DHCP: &evidence.Exchange{Rejected: offer}}
	}
	for _, test := range []struct {
		add  evidence.Add
		want string
	}{
		{rejected("10.50.0.7/8"), "with the netmask 255.255.255.0"},
		{rejected("10.50.3.7/8"), "with the netmask 255.255.255.0"},
		{rejected("10.50.3.7/32"), "in no shared network"},
		{rejected("10.50.0.1/24"), "remove 10.50.0.1 from the server's pool"},
		{evidence.Add{DHCP: &evidence.Exchange{Defects: "3 without lease time"}}, "correct that in the server's scope"},
	} {
		e := healthyOverlay()
		failing(e, evidence.StepAcquireLease, "any error")
		e.Node.Servers.Servers = nil
		e.Node.Add.Reason, e.Node.Add.DHCP = test.add.Reason, test.add.DHCP
		ofNode := OfAdd("", *e.Node.Add)
		listed := Recorded(Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{eventAbout(t, "default/lan", *e.Node.Add)}})
		for _, f := range []finding.Finding{ofNode, listed[0], Trace(now, *e, nil).Findings()[0]} {
			if f.Reason != ofNode.Reason || f.Message() != ofNode.Message() || f.Advice() != ofNode.Advice() || !strings.Contains(f.Advice(), test.want) {
				t.Errorf("got %+v, want %q and the node's finding, %+v", f, test.want, ofNode)
			}
		}
	}
}

// TestOwnOfferOutranksTestClient has a server that gives only unknown clients, such as the node's, an address of another subnet.
func TestOwnOfferOutranksTestClient(t *testing.T) {
	const pod = "02:00:00:00:00:07"
	a := attachmentWithoutListedSubnet(pod)
	offer := func(client, addr string) evidence.RelayedMessage {
		return evidence.RelayedMessage{
			Client: client, IsReply: true, From: netip.MustParseAddrPort("10.2.0.2:67"), To: netip.MustParseAddrPort("10.50.2.1:67"),
			Relay: layer3Router.Gateway.Addr(), Server: layer3Router.Server, Offer: netip.MustParsePrefix(addr),
		}
	}
	a.Relayed = map[string][]evidence.RelayedMessage{"gw1": {offer(nodePortMAC(a.conf, a.node), "10.50.3.7/24")}}
	if view := a.viewAtGateway(); !strings.Contains(view.dropped, "10.50.3.7") {
		t.Errorf("with only the test client's offer, got %+v", view)
	}
	a.Relayed["gw1"] = append(a.Relayed["gw1"], offer(pod, "10.50.2.7/24"))
	if view := a.viewAtGateway(); view.dropped != "" {
		t.Errorf("the pod's offer passes, but the view is %+v", view)
	}
}

// TestRefusedSubnetExplainsTheADD has a pod whose NAD names a subnet for its node that the controller refuses.
func TestRefusedSubnetExplainsTheADD(t *testing.T) {
	a := attachmentWithoutListedSubnet("02:00:00:00:00:07")
	a.add.Step = evidence.StepAwaitOVN
	a.Node.Servers.Servers = []evidence.Server{{Address: layer3Router.Server, Offer: netip.MustParsePrefix("10.50.3.7/24"), Gateway: netip.MustParseAddr("10.50.3.1")}}
	if r := a.layout.(overlay).checkScope(a); r.Reason != podevent.DHCPScopeMismatch {
		t.Errorf("with a subnet that applies, the scope gives %+v", r)
	}
	a.Controller = &evidence.Controller{Problems: map[string]string{podevent.NoNodeSubnet: "pods on that node have leases in 10.50.3.0/24"}}
	if r := a.layout.(overlay).checkScope(a); r.Reason != "" {
		t.Errorf("the server is blamed: %+v", r)
	}
	if r := a.addFailure(); r.Reason != podevent.NoNodeSubnet {
		t.Errorf("the ADD gives %+v", r)
	}
}

// attachmentWithoutListedSubnet returns a pod whose ADD has got no answer on a node that only another NAD gives a subnet.
func attachmentWithoutListedSubnet(mac string) *attachment {
	const config = `{"name": "lan", "type": "ovn-dhcp", "netAttachDefName": "default/lan", "topology": "layer3", "subnets": "10.50.0.0/16", "physicalNetworkName": "physnet",
		"ipam": {"type": "dhcp", "relay": {"server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": ["gw1"], "nodeSubnets": {"gw1": "10.50.1.0/24"}}}}`
	unanswered := &evidence.Unanswered{Wiring: evidence.Wiring{Router: layer3Router}}
	a := attachmentOf(time.Now(), evidence.Evidence{
		NADKey: "default/lan", NADConfig: config, Subject: &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n2"}},
		Node: &evidence.Node{Name: "n2", Add: &evidence.Add{MAC: mac, DHCP: &evidence.Exchange{Unanswered: unanswered}}},
	})
	a.conf = nadconfig.Read("default/lan", config, "").Conf
	return a
}
