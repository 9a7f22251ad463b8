// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Drop describes the frames of an attachment that were dropped for one reason.
type Drop struct {
	// Reason is as in the metric ovn_dhcp_ipam_node_dropped_frames_total.
	Reason string `json:"reason"`
	// Frames is a lower bound, because only a part of a flood is counted.
	Frames uint64 `json:"frames"`
	// Last is when the node last noticed such a frame. Ended says that this is about a minute ago or more.
	Last  time.Time `json:"last"`
	Ended bool      `json:"ended,omitempty"`
	// Samples describes a few of the frames, the newest last. Some reasons have none.
	Samples []Frame `json:"samples,omitempty"`
	Cause   string  `json:"cause"`
	Remedy  string  `json:"remedy"`
	// Request is what the grant in Remedy is for; nil if it proposes none that the controller could refuse.
	Request *podnet.Static `json:"request,omitempty"`
}

// Frame holds the addresses of a frame.
type Frame struct {
	SourceMAC      string `json:"sourceMAC"`
	DestinationMAC string `json:"destinationMAC"`
	Tagged         bool   `json:"tagged,omitempty"`
	VLAN           int    `json:"vlan,omitempty"`
	Protocol       string `json:"protocol"`
	// Source and Destination are the zero Addr unless the frame is IP or ARP.
	Source      netip.Addr `json:"source,omitzero"`
	Destination netip.Addr `json:"destination,omitzero"`
	// ARPSenderMAC is the MAC address that ARP or neighbor discovery names as its sender, if that is not SourceMAC.
	ARPSenderMAC string `json:"arpSenderMAC,omitempty"`
}

// Dropped is an address from which port security doesn't let a guest send, and when that was last reported.
type Dropped struct {
	Address netip.Addr `json:"address"`
	Time    time.Time  `json:"time"`
}

// Forwarded says that port security drops packets that an attachment forwards, or that it is expected to forward.
type Forwarded struct {
	// Source is the address that the attachment has sent a packet from. It is the zero Addr if the dropped packets were on
	// their way to the attachment, and then their address isn't known.
	Source netip.Addr `json:"source,omitzero"`
	// Time is when that was last noticed.
	Time time.Time `json:"time"`
}

// Reviewed returns the Drop with a remedy that fits the controller's answer about its Request. c may be nil.
func (d Drop) Reviewed(c *Controller) Drop {
	d.Remedy = droprules.Reviewed(convert[evidence.Drop](d), convert[*evidence.Controller](c)).Remedy
	return d
}

func (f Frame) String() string { return convert[evidence.Frame](f).String() }
