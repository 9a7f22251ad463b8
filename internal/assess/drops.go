// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PlaceDrops is the place of the findings about dropped frames. There is one for each reason.
const PlaceDrops = tracerow.PlaceDrops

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

// Reviewed returns the Drop with a remedy that fits the controller's answer about its Request. c may be nil.
func (d Drop) Reviewed(c *Controller) Drop {
	switch {
	case c == nil || c.RequestRefusal == nil:
		d.Remedy = "not checked with the controller: " + d.Remedy
	case *c.RequestRefusal != "":
		d.Remedy = "correct the workload's configuration; no grant would admit these frames, because " + *c.RequestRefusal
	}
	return d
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

func (f Frame) String() string {
	text := fmt.Sprintf("%s from %s to %s", f.Protocol, f.SourceMAC, f.DestinationMAC)
	if f.Source.IsValid() {
		text = fmt.Sprintf("%s from %s (%s) to %s", f.Protocol, f.Source, f.SourceMAC, f.Destination)
	}
	if f.Tagged {
		text += fmt.Sprint(" on VLAN ", f.VLAN)
	}
	return text
}

// nodeReportsDrops reports whether the node has said what is dropped. Otherwise, Events are the best evidence.
func (a *attachment) nodeReportsDrops() bool { return a.Node != nil && a.Node.Drops != nil }

// dropFindings returns the findings about dropped frames. None is a failure, because the attachment's other traffic passes.
func (a *attachment) dropFindings() (findings []Result) {
	if !a.nodeReportsDrops() {
		return nil
	}
	for _, d := range a.Node.Drops {
		findings = append(findings, d.finding())
	}
	if a.Node.SamplingError != "" {
		findings = append(findings, warning("correct that on the node; its daemon keeps retrying", "what port security drops is unknown: %s", a.Node.SamplingError))
	}
	if a.Node.DropsUnsettled {
		findings = append(findings, pending("not known yet: port security has dropped frames, but a start or a new address may explain that; try again in a minute"))
	}
	if len(findings) == 0 {
		findings = append(findings, ok("none by port security or the node's filters"))
	}
	for i := range findings {
		findings[i].Place = PlaceDrops
	}
	return findings
}

func (d Drop) finding() Result {
	if d.Ended {
		return ok("earlier, but not now: %s", d.evidence())
	}
	return warning(d.Remedy, "%s%s", d.evidence(), d.examples())
}

func (d Drop) evidence() string {
	return fmt.Sprintf("%s; at least %d until %s", d.Cause, d.Frames, localTime(d.Last))
}

// examples returns a last clause with the samples, or "" if there are none.
func (d Drop) examples() string {
	if len(d.Samples) == 0 {
		return ""
	}
	samples := podnet.Texts(d.Samples)
	slices.Reverse(samples)
	return ", such as " + strings.Join(samples, ", ")
}
