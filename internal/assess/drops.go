// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
	// Facts is what Cause and Remedy follow from. It is nil if the daemon is of a version that doesn't say.
	Facts *DropFacts `json:"facts,omitempty"`
}

// Reviewed returns the Drop with a remedy that fits the controller's answer about its Request. c may be nil.
func (d Drop) Reviewed(c *Controller) Drop {
	if d.Facts != nil && c != nil {
		d.Facts = new(*d.Facts)
		// The controller also proposes nothing while a grant needs correcting.
		hasMistake := slices.ContainsFunc(c.ObjectProblems, func(p ObjectProblem) bool { return p.subjectKind() == finding.Grant })
		d.Facts.review = GrantReview{Refusal: c.RequestRefusal, LacksGrant: c.Proposal != nil || hasMistake, Subnets: c.GrantedSubnets}
	}
	switch {
	case c == nil || c.RequestRefusal == nil:
		d.Remedy = "not checked with the controller: " + d.Remedy
	case *c.RequestRefusal != "":
		d.Remedy = refusedGrant(*c.RequestRefusal)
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
	if apierrors.IsForbidden(a.NodeError) {
		r := unknown(notAsked)
		r.Place = finding.PlaceDrops
		return []Result{r}
	}
	if !a.nodeReportsDrops() {
		return nil
	}
	for _, d := range a.Node.Drops {
		if IsDropOver(d) {
			findings = append(findings, ok("earlier, but not now: %s; %s", d.Cause, d.count()))
			continue
		}
		findings = append(findings, a.dropResult(d, ""))
	}
	if a.Node.SamplingError != "" {
		findings = append(findings, warning(podevent.DropsUnknown, "what port security drops is unknown: %s", a.Node.SamplingError).advise("correct that on the node; its daemon keeps retrying"))
	}
	if a.Node.DropsUnsettled {
		findings = append(findings, pending("not known yet: port security has dropped frames, but a start or a new address may explain that; try again in a minute"))
	}
	if len(findings) == 0 {
		findings = append(findings, ok("none by port security or the node's filters"))
	}
	for i := range findings {
		findings[i].Place = finding.PlaceDrops
	}
	return findings
}

// IsDropOver reports whether drops need no remedy any more. A guest whose only address is dropped may just have given up.
func IsDropOver(d Drop) bool {
	isCutOff := d.hasFacts() && DropReason(d.Reason) == DropForeignAddress && d.Facts.Port.IsWatched && !d.Facts.Port.HasAddress
	return d.Ended && !isCutOff
}

// dropResult returns the finding about one Drop. intro begins its observation.
func (a *attachment) dropResult(d Drop, intro string) Result {
	e := explainedBy(d.Cause, d.Remedy)
	var since time.Time
	switch {
	case d.hasFacts():
		e = newDropCase(d, *a.Evidence).explain()
		since = d.Facts.Since
	case d.Request != nil:
		e = explainedBy(d.Cause, "check that no other host has the address, which this older node daemon has not done; then: "+d.Remedy)
	}
	reason := DropReason(d.Reason).findingReason(podnet.VMName(a.Subject) != "")
	r := warning(reason, "%s%s; %s%s", intro, e.cause, d.count(), d.examples())
	r.Observations[0].Time = d.Last
	r.Observations[0].Since = since
	impact := DropImpact(d)
	// The entry knows better than an older daemon's answer, and than the few frames of a guest that is cut off.
	isRecorded := slices.ContainsFunc(a.record.NodeProblems, func(p entryproblem.Problem) bool { return p.Reason == reason && !p.Advisory })
	if isRecorded && (!d.hasFacts() || !d.Facts.Port.HasAddress) {
		impact = finding.Outage
	}
	return r.withImpact(impact).withRemedies(e.remedies...)
}

func (d Drop) count() string {
	return fmt.Sprintf("at least %d so far (the last at %s)", d.Frames, localTime(d.Last))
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
