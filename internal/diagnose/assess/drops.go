// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nodeReportsDrops reports whether the node has said what is dropped. Otherwise, Events are the best evidence.
func (a *attachment) nodeReportsDrops() bool {
	return a.Node != nil && a.Node.Drops != nil && !a.isOff(observer.Drops)
}

// dropFindings returns the findings about dropped frames. None is a failure, because the attachment's other traffic passes.
func (a *attachment) dropFindings() (findings []Result) {
	if r, isUnchecked := a.uncheckedDrops(); isUnchecked {
		r.Place = finding.PlaceDrops
		return []Result{r}
	}
	if !a.nodeReportsDrops() {
		return nil
	}
	for _, d := range a.Node.Drops {
		if droprules.IsDropOver(d) {
			findings = append(findings, ok("earlier, but not now: %s; %s", d.Cause, describeCount(d)))
			continue
		}
		findings = append(findings, a.withEnforcementDoubt(a.dropResult(d, ""), d))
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

// withEnforcementDoubt says that sampled frames may have passed if the controller doesn't keep OVN in step. The node only compares
// them with the entry. Drops without samples were counted where they happened.
func (a *attachment) withEnforcementDoubt(r Result, d evidence.Drop) Result {
	isSilent := a.Controller == nil && a.ControllerError != nil && !apierrors.IsForbidden(a.ControllerError)
	isHampered := len(a.controller().dependencies.InError().Only(enforcementNeeds...)) > 0
	if len(d.Samples) == 0 || !isSilent && !isHampered {
		return r
	}
	r.Finding = doubtDrop(r.Finding)
	return r
}

// doubtDrop returns a finding about frames that may have passed. They show no outage.
func doubtDrop(f finding.Finding) finding.Finding {
	if f.Impact == finding.Outage {
		f.Impact = finding.AtRisk
	}
	return Result{Finding: f}.alsoSeen(mayHavePassed).Finding
}

// IsInferredOutage reports whether a recorded outage rests on OVN's port security being as the annotation says.
func IsInferredOutage(f finding.Finding) bool {
	row := finding.RowOf(f.Reason)
	isSampled := row.Place == finding.PlaceDrops && row.Has(finding.Enforcement) && f.Reason != podevent.StationRejected
	return isSampled && f.Impact == finding.Outage
}

// WithDoubtedDrops returns the findings of an attachment whose controller may not be in step. Inferred outages become risks, and
// come after the other findings.
func WithDoubtedDrops(findings []finding.Finding) []finding.Finding {
	all := slices.DeleteFunc(slices.Clone(findings), IsInferredOutage)
	for _, f := range findings {
		if IsInferredOutage(f) {
			all = append(all, doubtDrop(f))
		}
	}
	return all
}

const mayHavePassed = "these frames may have passed: the node infers the drops from the pod's annotation, and the controller is not known to keep OVN in step with it"

// uncheckedDrops says why nothing is known about dropped frames, if a right or an observer is missing.
func (a *attachment) uncheckedDrops() (r Result, isUnchecked bool) {
	switch {
	case a.hasEntry && a.isOff(observer.Drops):
		return turnedOff(observer.Drops), true
	case a.hasEntry && a.emptyAnswer != nil, apierrors.IsForbidden(a.NodeError):
		return a.withoutNode(), true
	}
	return Result{}, false
}

// dropResult returns the finding about one Drop. intro begins its observation.
func (a *attachment) dropResult(d evidence.Drop, intro string) Result {
	e := droprules.ExplainedBy(d.Cause, d.Remedy)
	var since time.Time
	if droprules.HasFacts(d) {
		e = a.explainDrop(droprules.NewCase(d, *a.Evidence))
		since = d.Facts.Since
	}
	reason := droprules.FindingReason(dropreason.Reason(d.Reason), podnet.VMName(a.Subject) != "")
	r := warning(reason, "%s%s; %s%s", intro, e.Cause, describeCount(d), describeSamples(d))
	r.Observations[0].Time = d.Last
	r.Observations[0].Since = since
	impact := droprules.DropImpact(d)
	// The entry knows better than an answer without facts, and than the few frames of a guest that is cut off.
	isRecorded := slices.ContainsFunc(a.record.NodeProblems, func(p entryproblem.Problem) bool { return p.Reason == reason && !p.Advisory })
	if isRecorded && (!droprules.HasFacts(d) || !d.Facts.Port.HasAddress) {
		impact = finding.Outage
	}
	return r.withImpact(impact).withRemedies(e.Remedies...)
}

// explainDrop proposes no grant for the address of a guest's lost lease, because the DHCP server still manages that address.
func (a *attachment) explainDrop(c droprules.Case) droprules.Explanation {
	isItsLease := func(p entryproblem.Problem) bool {
		return p.Reason == podevent.DHCPLeaseLost && p.Fact.MAC == "" && p.DHCP.Address.Is4() && p.DHCP.Address == c.Addr
	}
	isLost := c.IsVM && leaserules.HasLostLease(a.entry) && slices.ContainsFunc(a.record.NodeProblems, isItsLease)
	if !isLost || c.Reason != dropreason.ForeignAddress {
		return c.Explain()
	}
	return droprules.ExplainedBy(fmt.Sprintf("port security drops the frames from %s, because the guest has lost its lease of that address", c.Addr),
		"see "+podevent.DHCPLeaseLost+"; to keep the address without DHCP, take it out of the pool and let the guest adopt it (docs/guides/import-vms.md)")
}

func describeCount(d evidence.Drop) string {
	return fmt.Sprintf("at least %d so far (last noticed at %s)", d.Frames, localTime(d.Last))
}

// describeSamples returns a last clause with the samples, or "" if there are none.
func describeSamples(d evidence.Drop) string {
	if len(d.Samples) == 0 {
		return ""
	}
	samples := podnet.Texts(d.Samples)
	slices.Reverse(samples)
	return ", such as " + strings.Join(samples, ", ")
}
