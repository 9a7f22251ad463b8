// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file is about the replies that OVN's relay drops. No pod's node gets them, so a trace has the gateway node listen on its
// uplink while the clients ask again.

const (
	droppedReplyName = "dropped-reply"
	dhcpServerPort   = 67
	// maxOverheardNodes is for how many nodes a trace has the gateway node listen. The others keep their list of possible causes.
	maxOverheardNodes = 8
)

// RelayQuestions returns the questions for the gateway nodes, whose answers belong in Evidence.Relayed, and those that make nodes
// without an offer ask again meanwhile. Both are by node, and empty unless some client behind OVN's relay lacks an offer.
// answers are those of the nodes that have looked for the server.
func RelayQuestions(e evidence.Evidence, conf *podnet.NetConf, answers []*evidence.Node) (listen, repeat map[string]evidence.Question) {
	if e.Overlay == nil || conf == nil || conf.DHCP.Relay == nil {
		return nil, nil
	}
	q := evidence.Question{Namespace: e.Namespace, Pod: evidence.NoPod, NADKey: e.NADKey, Overlay: e.Overlay}
	repeat = map[string]evidence.Question{}
	var clients []string
	for _, n := range answers {
		if n == nil || !n.HasSurveyed() {
			continue
		}
		if mac := unansweredMAC(n.Add); mac != "" && !n.Attached {
			clients = append(clients, mac)
		}
		if len(offersOf(n.Servers.Servers)) == 0 && len(repeat) < maxOverheardNodes {
			q.Network = &evidence.NetworkQuestion{Name: conf.Name, Client: len(repeat)}
			repeat[n.Name] = q
			clients = append(clients, nodePortMAC(conf, n.Name))
		}
	}
	if len(clients) == 0 {
		return nil, nil
	}
	q = evidence.Question{Namespace: e.Namespace, Pod: evidence.NoPod, NADKey: e.NADKey, PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID}
	q.Relay = &evidence.RelayQuestion{Clients: clients}
	q.StaticOnly = true // A daemon that doesn't know the question must not look for servers on the uplink.
	listen = map[string]evidence.Question{}
	for _, node := range likelyGateways(e, conf) {
		listen[node] = q
	}
	return listen, repeat
}

// unansweredMAC returns the MAC address of an ADD that is asking for a lease, or will soon do so again, and otherwise "".
func unansweredMAC(add *evidence.Add) string {
	if add == nil || add.DHCP == nil || add.DHCP.Unanswered == nil {
		return ""
	}
	return add.MAC
}

func nodePortMAC(conf *podnet.NetConf, node string) string {
	return topology.OverlayOf(conf.Topology, conf.Name).NodePortMAC(node).String()
}

// likelyGateways returns the active gateway node, or all of them if the controller hasn't named one.
func likelyGateways(e evidence.Evidence, conf *podnet.NetConf) []string {
	all := conf.DHCP.Relay.Nodes
	if e.Controller == nil || e.Controller.Uplink == nil {
		return all
	}
	if active := e.Controller.Uplink.Active(); active != nil && slices.Contains(all, active.Name) {
		return []string{active.Name}
	}
	return all
}

// gatewayView is what the gateway nodes have seen of one node's clients.
type gatewayView struct {
	// hasRequest says that a request has left for the server.
	hasRequest bool
	// hasOffer says that an offer has come back which OVN's relay passes.
	hasOffer bool
	// dropped describes a reply that OVN's relay drops, and cause says why. It is "" if there is none.
	dropped string
	cause   finding.Candidate
}

// viewAtGateway returns the view on the attachment's own client, or else on the client that its node poses as.
func (a *attachment) viewAtGateway() (view gatewayView) {
	if len(a.Relayed) == 0 || a.conf == nil {
		return view
	}
	router := a.wiring().Router
	for _, client := range []string{unansweredMAC(a.add), nodePortMAC(a.conf, a.node)} {
		of := viewOfClient(a.Relayed, router, client)
		if of.dropped != "" || of.hasOffer {
			return of
		}
		view.hasRequest = view.hasRequest || of.hasRequest
	}
	return view
}

// viewOfClient names no dropped reply if the client has also had an offer that passes.
func viewOfClient(byGateway map[string][]evidence.RelayedMessage, router topology.Router, client string) (view gatewayView) {
	relay := router.Gateway.Addr()
	for _, gateway := range slices.Sorted(maps.Keys(byGateway)) {
		for _, m := range byGateway[gateway] {
			if m.Client != client || m.Relay != relay && m.To.Addr() != relay {
				continue
			}
			if !m.IsReply {
				view.hasRequest = true
				continue
			}
			defect, cause := whyRelayDrops(router, m)
			switch {
			case defect == "" && m.Offer.IsValid():
				return gatewayView{hasRequest: true, hasOffer: true}
			case defect != "" && view.dropped == "":
				view.dropped = fmt.Sprintf("gateway node %s receives a reply %s", gateway, defect)
				view.cause = cause
			}
		}
	}
	return view
}

// whyRelayDrops describes what keeps a reply from passing OVN's relay, or returns "" if it passes. The conditions are those of
// build_dhcp_relay_flows_for_lrouter_port in ovn-northd, and of pinctrl_handle_dhcp_relay_resp_chk in ovn-controller.
func whyRelayDrops(r topology.Router, m evidence.RelayedMessage) (defect string, cause finding.Candidate) {
	because := func(condition, remedy string) finding.Candidate {
		return finding.Candidate{Name: droppedReplyName, Text: "OVN's relay drops a reply " + condition, Remedy: remedy}
	}
	relay := r.Gateway.Addr()
	switch {
	case m.From.Addr() != r.Server:
		return "from " + m.From.Addr().String(), because(fmt.Sprintf("whose source address isn't %s (ipam.relay.server)", r.Server),
			fmt.Sprintf("have the server reply from %s, or set ipam.relay.server to %s if that is the same server", r.Server, m.From.Addr()))
	case m.From.Port() != dhcpServerPort || m.To.Port() != dhcpServerPort:
		return fmt.Sprintf("from UDP port %d to port %d", m.From.Port(), m.To.Port()), because("unless both of its UDP ports are 67",
			"remove the NAT or proxy in front of the server; in a container, give the server the host's network")
	case m.To.Addr() != relay || m.Relay != relay:
		return fmt.Sprintf("to %s with the relay address (giaddr) %s", m.To.Addr(), m.Relay), because(fmt.Sprintf("unless both are %s", relay),
			"set ipam.relay.server to the DHCP server itself, and not to another relay or a proxy")
	case m.IsFragmented:
		return "in several IP fragments", because("that is fragmented", "have the server send fewer options, or raise the MTU between it and the gateway node")
	case m.Server != r.Server:
		defect = "with the server identifier " + m.Server.String()
		if !m.Server.IsValid() {
			defect = "without a server identifier"
		}
		return defect, because(fmt.Sprintf("whose server identifier isn't %s (ipam.relay.server)", r.Server),
			fmt.Sprintf("have the server use %s as its server identifier (option 54); in a container, give the server the host's network", r.Server))
	case m.Offer.IsValid() && !m.Offer.Contains(relay):
		return "that offers " + m.Offer.String(), because(fmt.Sprintf("whose subnet lacks the relay's address, %s", relay), scopeMisfit(r.Gateway, m.Offer).cause.Remedy)
	}
	return "", finding.Candidate{}
}
