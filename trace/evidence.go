// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// Evidence is everything that was found out about one attachment.
type Evidence struct {
	Question
	// Subject is the pod, nil if there is none.
	Subject *corev1.Pod
	// PluginType is the type of the CNI plugin whose networks are served.
	PluginType string
	// NADConfig is the spec.config of the NAD. NADError says why there is none, or why the user may not read it.
	NADConfig string
	NADError  error
	// NADOwner is the name of the ClusterUserDefinedNetwork that controls the NAD, "" for none.
	NADOwner string
	// Events are warnings on the pod, the newest last, each as "reason: message".
	Events []string
	// EventFacts has the annotation ovn-dhcp-ipam/facts of each of Events, or "" for one without it. It may be nil.
	EventFacts []string
	// Node and Controller are nil if they did not answer; NodeError and ControllerError
	// say why. It may be that the user may not ask them.
	Node            *Node
	NodeError       error
	Controller      *Controller
	ControllerError error
	// WorkingNode is another node on which the peer of Node.Reachability has just answered what it doesn't answer here: any
	// request, or a larger packet. It is "" if none is known.
	WorkingNode string
}

// ChangeNetwork returns the remedy for a wrong key of the network's configuration; setting is "" if the key is unknown.
func (e Evidence) ChangeNetwork(setting string) string {
	return assess.ChangeNetwork(e.facts(), setting)
}

// At runs one row of Diagnose's table, if that needs no pod. node is the name that the daemon should have.
func (e Evidence) At(placeName, node string) Finding {
	return findingOf(assess.CheckAt(e.facts(), placeName, node))
}

// GatewayNodes checks that a gateway node has the uplink of a layer2 network. Other networks pass.
func (e Evidence) GatewayNodes() Finding { return findingOf(assess.CheckGatewayNodes(e.facts())) }

// OfferMismatch says how a server's offer contradicts the subnet or router of a layer2 network; "" if it doesn't.
func (e Evidence) OfferMismatch(s Server) string {
	return assess.OfferMismatch(e.facts(), convert[evidence.Server](s))
}

// InboundFindings returns what keeps packets from outside hosts away from an attachment before they reach OVN.
func (e Evidence) InboundFindings() []Finding {
	return findingsOf(assess.CheckInbound(e.facts()).Rows())
}
