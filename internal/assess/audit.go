// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PlaceAudit is the place of the findings about a port in audit mode. None of them is a failure.
const PlaceAudit = tracerow.PlaceAudit

func (a *attachment) auditState() audit.State {
	return audit.Read(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject))[a.NADKey]
}

// auditFindings says what port security would drop, if a grant puts the attachment into audit mode.
func (a *attachment) auditFindings() (findings []Result) {
	state := a.auditState()
	switch {
	case state.Grant == nil:
		return nil
	case state.Report == nil:
		findings = append(findings, warning("if this lasts, see the node daemon's log; the mode needs v0.6.0 there, all of the node's filters, and no virtual function",
			"granted, but port security is enforced until the node is ready"))
	case a.Node == nil:
		findings = append(findings, unknown(notAsked))
	case len(a.Node.WouldDrop) > 0:
		for _, d := range a.Node.WouldDrop {
			findings = append(findings, a.dropResult(d, "this passes now, but with Enforce: ").withImpact(finding.Advice))
		}
	case len(state.Report.WouldDrop) > 0:
		findings = append(findings, warning("run this command again when the workload has repeated that traffic",
			"Enforce would have dropped frames (%s), of which this node daemon has no samples", strings.Join(state.Report.WouldDrop, ", ")))
	case !state.Report.Observed || !a.hasConfirmedAddress():
		findings = append(findings, pending("the node has seen too little traffic to say what Enforce would drop"))
	default:
		findings = append(findings, ok("the node has seen nothing that Enforce would drop"))
	}
	if state.IsFull() {
		findings = append(findings, warning("if that many hosts run at once, spread them over more NICs", "%s", audit.FullMessage()))
	}
	for i := range findings {
		findings[i].Place = PlaceAudit
	}
	return findings
}

// inAuditMode corrects a finding that assumes port security, if the port is in audit mode.
func (a *attachment) inAuditMode(f Result) Result {
	if a.Controller == nil || a.Controller.Port == nil || !a.Controller.Port.Audited {
		return f
	}
	if f.Place == placeSecurity {
		f.Observations[0].Text = "not enforced, because of audit mode; with Enforce: " + f.Observations[0].Text
		return f
	}
	usesOwnAddress := a.Node != nil && len(a.Node.WouldDrop) > 0 && a.entry.DHCP.State == podnet.StateOpen
	if usesOwnAddress && f.Verdict == Failed && (f.Place == placeServer || f.Place == placeLease) {
		f.Verdict = Warning
		f.Observations[0].Text += "; in audit mode, a guest with a static address works all the same"
	}
	return f
}
