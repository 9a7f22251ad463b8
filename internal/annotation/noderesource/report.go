// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package noderesource

import (
	"encoding/json"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Annotation holds Reports as a JSON object, on a Node and on its Lease.
const Annotation = "ovn-dhcp-ipam/network-resources"

// Reason says why a node doesn't offer a resource. A newer daemon may write other values than these.
type Reason string

const (
	// NoMapping means that the node has no bridge for the physical network.
	NoMapping Reason = "NoMapping"
	// CutOff means that nothing on the segment answers the node, although another node was answered at the same time.
	CutOff Reason = "CutOff"
	// Full means that the node has reached its port limit on the segment.
	Full Reason = "Full"
	// Testing means that the resource is new to the node, which takes up to a minute for its first test.
	Testing Reason = "Testing"
	// DaemonNotReady means that the node daemon can't attach any pod, for example because ovn-controller has no connection.
	DaemonNotReady Reason = "DaemonNotReady"
)

// Report is what a node says about one resource. It is stored data: new fields must be optional.
type Report struct {
	// Withheld is empty if the node offers the resource.
	Withheld Reason `json:"withheld,omitempty"`
	// Since is when Withheld got its value.
	Since time.Time `json:"since,omitzero"`
	// AnsweredNode is the other node, which was answered, if the reason is CutOff.
	AnsweredNode string `json:"witness,omitempty"`
	// Missed is who has answered that node.
	Missed Peer `json:"missed,omitzero"`

	// The other fields are for the comparison between nodes. They are current only on the Lease.

	// Peer is who has last answered this node.
	Peer Peer `json:"peer,omitzero"`
	// Proof is 0 unless Peer still answers. It is a random number, which the node replaces when it has passed a Challenge.
	Proof uint32 `json:"proof,omitempty"`
	// Neighbor is a host that the node has overheard, and that has answered when nobody else did.
	Neighbor Peer `json:"neighbor,omitzero"`
	// Challenge is this node's open request to another one.
	Challenge Challenge `json:"challenge,omitzero"`
}

// Peer is a host on a segment that answers ARP or neighbor discovery. The zero Peer stands for any DHCP server.
type Peer struct {
	Addr netip.Addr `json:"addr,omitzero"`
	MAC  string     `json:"mac,omitempty"`
}

// String describes the peer for messages.
func (p Peer) String() string {
	if !p.Addr.IsValid() {
		return "a DHCP server"
	}
	return p.Addr.WithZone("").String()
}

// Challenge asks a node to test a segment now, and to replace this Proof if it is answered.
type Challenge struct {
	Node  string `json:"node"`
	Proof uint32 `json:"proof"`
}

// Reports are those of one node.
type Reports map[corev1.ResourceName]Report

// ReportsOf returns the reports of a Node or Lease. It returns none if they can't be read; the node's daemon then writes them again.
func ReportsOf(object metav1.Object) Reports {
	var reports Reports
	if json.Unmarshal([]byte(object.GetAnnotations()[Annotation]), &reports) != nil {
		return nil
	}
	return reports
}

// Format returns the value of Annotation, or "" if there is no report.
func (all Reports) Format() string {
	if len(all) == 0 {
		return ""
	}
	text, _ := json.Marshal(all) // Strings, numbers, addresses and present times can always be encoded.
	return string(text)
}

// Offer is what a Node shows about one resource. It outlasts the node's daemon.
type Offer struct {
	// Quantity is what the scheduler sees, including what pods have taken. It is 0 if the node doesn't offer the resource.
	Quantity int64
	// IsReported is false if the node's daemon is older, has not run since the NAD was annotated, or knows no NAD that rightly
	// names the resource among the first MaxResources.
	IsReported bool
	Report
}

// OfferOf returns what a Node shows about a resource.
func OfferOf(node *corev1.Node, name corev1.ResourceName) Offer {
	return ReportsOf(node).Offer(node, name)
}

// Offer is OfferOf for a Node whose reports have been read.
func (all Reports) Offer(node *corev1.Node, name corev1.ResourceName) Offer {
	quantity := node.Status.Allocatable[name]
	report, isReported := all[name]
	return Offer{Quantity: quantity.Value(), IsReported: isReported, Report: report}
}
