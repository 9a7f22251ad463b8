// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package trace follows a pod's attachment to a network through everything that it needs to get an address, and names the
// first place where that stops. Others collect the evidence. This package has the types in which the node daemon and the
// controller report what they know, and shows the conclusions from them as a list of checks. The daemons' answers have
// further fields that are not part of this API, so the command "trace" can name more causes and remedies.
//
// Both daemons answer on unix sockets, to root and their own user. "ovn-dhcp-ipam ask", run in a
// daemon's pod, asks there and prints the answer. So the API server is the only way to the daemons.
package trace

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Verdict is the state of an attachment at one place.
type Verdict string

// Verdicts.
const (
	OK      Verdict = "ok"
	Failed  Verdict = "failed"
	Warning Verdict = "warning"
	// Unknown says that the evidence could not be obtained.
	Unknown Verdict = "unknown"
	// Pending says that the attachment has not come to this place yet.
	Pending Verdict = "pending"
	// Skipped says that the check doesn't apply to this kind of attachment.
	Skipped Verdict = "skipped"
)

// Finding is what was found out at one place.
type Finding struct {
	Place    string  `json:"place"`
	Verdict  Verdict `json:"verdict"`
	Evidence string  `json:"evidence"`
	// Remedy says what to do, "" for nothing.
	Remedy string `json:"remedy,omitempty"`
}

// These are values of Finding.Place.
const (
	PlaceDrops      = finding.PlaceDrops
	PlaceDaemon     = finding.PlaceDaemon
	PlaceVSwitch    = finding.PlaceVSwitch
	PlaceController = finding.PlaceController
	PlaceNorthbound = finding.PlaceNorthbound
	PlaceGateway    = finding.PlaceGateway
	PlaceMTU        = finding.PlaceMTU
	PlaceAudit      = finding.PlaceAudit
)

// Diagnose follows an attachment from the pod to the DHCP server and back. It looks at every place. The attachment stops at
// the first place that Failed, and later findings can be consequences of that.
func Diagnose(now time.Time, e Evidence) []Finding {
	return findingsOf(assess.Diagnose(now, e.facts()))
}

// Stop returns the first finding that Failed, nil if there is none.
func Stop(findings []Finding) *Finding {
	for i := range findings {
		if findings[i].Verdict == Failed {
			return &findings[i]
		}
	}
	return nil
}

// Packet is a packet from the pod's interface, and what has become of it.
type Packet struct {
	Name string
	// Command traces the packet through OVN's southbound database: see ovn-trace(8).
	Command []string
	// Followed is the output of the command, "" if it could not be run.
	Followed string

	sent assess.Packet
}

// Finding returns what has become of the packet.
func (p Packet) Finding() Finding {
	p.sent.Name = p.Name
	p.sent.Command = p.Command
	p.sent.Followed = p.Followed
	return findingOf(p.sent.Finding())
}

// Packets returns the packets that test an attachment: an ARP request, an ICMP echo request, and DHCP.
// Of these, policies can stop only the echo request. Without an address or a network there are none.
func Packets(e Evidence) (packets []Packet) {
	for _, p := range assess.Packets(e.facts()) {
		packets = append(packets, Packet{Name: p.Name, Command: p.Command, sent: p})
	}
	return packets
}

// Needs returns what the site must provide for an attachment's network, as far as its configuration says.
func Needs(e Evidence) []string { return assess.Needs(e.facts()) }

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

// Text returns a diagnosis for people, with a line for each of its Relevant findings.
func Text(findings []Finding) string { return tracerow.Text(rowsOf(findings)) }

// Relevant returns the findings up to the place where the attachment stops, and those about frames that are or would be dropped.
func Relevant(findings []Finding) []Finding { return findingsOf(tracerow.Relevant(rowsOf(findings))) }

// Lines returns findings for people.
func Lines(findings []Finding) string { return tracerow.Lines(rowsOf(findings)) }

// PacketsText returns what has become of packets, for people.
func PacketsText(findings []Finding) string {
	return "packets from the pod's interface\n" + Lines(findings)
}

// NeedsText returns what the site must provide, for people; "" if there is nothing.
func NeedsText(needs []string) string { return tracerow.NeedsText(needs) }
