// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These say whether a workload in audit mode is ready for port security.
const (
	// AuditPending means that port security is still enforced, because the node has not begun audit mode.
	AuditPending = "pending"
	// AuditWatching means that the node has found nothing, but has just begun, can't watch now, or has not seen the guest use an address.
	// A workload that is cut off from its network also has this state.
	AuditWatching = "watching"
	AuditReady    = "ready"
	AuditNotReady = "not-ready"
)

// AuditReadiness returns the readiness of an attachment that is granted audit mode.
func AuditReadiness(r Record) string { return r.attachment().auditReadiness() }

// CorrectAuditReadiness corrects a readiness by the findings of OfRelatedObjects. A port that no daemon watches is not known to be ready.
func CorrectAuditReadiness(readiness string, related []finding.Finding) string {
	if readiness == AuditReady && LacksNodeDaemon(related) {
		return AuditWatching
	}
	return readiness
}

// LacksNodeDaemon reports whether the findings of OfRelatedObjects say that no daemon serves the node.
func LacksNodeDaemon(related []finding.Finding) bool {
	reasons := []string{podevent.NodeDaemonNotReady, podevent.OpenVSwitchUnavailable, podevent.OVNControllerUnavailable}
	return slices.ContainsFunc(related, func(f finding.Finding) bool { return slices.Contains(reasons, f.Reason) || IsNodeDown(f) })
}

func (a *attachment) auditReadiness() string {
	switch report := a.record.Audit.Report; {
	case report == nil:
		return AuditPending
	case len(report.WouldDrop) > 0:
		return AuditNotReady
	case !report.Observed, slices.ContainsFunc(a.record.PortProblems, func(p entryproblem.Problem) bool { return !p.Advisory && p.Fact.IsRejection() }):
		return AuditWatching
	case slices.ContainsFunc(a.recordedFindings(), CutsOff): // A workload that nobody can reach doesn't send its usual traffic.
		return AuditWatching
	case a.hasConfirmedAddress():
		return AuditReady
	}
	if use := a.otherUse(); use == "" || use == leaserules.UseOfIPv6 { // A guest configures IPv6 unasked, and may have a quiet static address too.
		return AuditWatching
	}
	return AuditReady
}

func (a *attachment) auditState() audit.State { return a.record.Audit }

// auditFindings says what port security would drop, if a grant puts the attachment into audit mode.
func (a *attachment) auditFindings() (findings []Result) {
	state := a.auditState()
	switch {
	case state.Grant == nil:
		return nil
	case state.Report == nil && a.isOff(observer.Audit):
		findings = append(findings, unknown("granted, but port security stays enforced, because %s", ObserverIsOff(observer.Audit)).forLackOf(observer.Audit))
	case state.Report == nil:
		findings = append(findings, warning(podevent.AuditPending, "granted, but port security is enforced until the node is ready").
			advise("if this lasts, see the node daemon's log; the mode needs all of the node's filters, and no virtual function"))
	case a.daemonAnswer() == nil:
		findings = append(findings, a.withoutNode())
	case a.Node == nil && len(state.Report.WouldDrop) > 0:
		findings = append(findings, warning(podevent.AuditNotReady, "Enforce would have dropped frames (%s)", strings.Join(state.Report.WouldDrop, ", ")).
			advise("see the frames with kubectl ovn-dhcp audit, because "+ObserverIsOff(observer.Trace)))
	case a.Node != nil && len(a.Node.WouldDrop) > 0:
		for _, d := range a.Node.WouldDrop {
			findings = append(findings, a.dropResult(d, "this passes now, but with Enforce: ").withImpact(finding.Advice))
		}
	case len(state.Report.WouldDrop) > 0:
		findings = append(findings, warning(podevent.AuditNotReady, "Enforce would have dropped frames (%s), of which this node daemon has no samples", strings.Join(state.Report.WouldDrop, ", ")).
			advise("run this command again when the workload has repeated that traffic"))
	case a.auditReadiness() == AuditWatching:
		findings = append(findings, pending("the node has seen too little traffic to say what Enforce would drop"))
	default:
		findings = append(findings, ok("the node has seen nothing that Enforce would drop"))
	}
	if state.IsFull() {
		findings = append(findings, warning(podevent.TooManyAddresses, "%s", audit.FullMessage()).advise("if that many hosts run at once, spread them over more NICs"))
	}
	for i := range findings {
		findings[i].Place = finding.PlaceAudit
	}
	return findings
}

// inAuditMode corrects a finding that assumes port security, if the port is in audit mode.
func (a *attachment) inAuditMode(f Result) Result {
	if a.Controller == nil || a.Controller.Port == nil || !a.Controller.Port.Audited {
		return f
	}
	if f.Place == finding.PlaceSecurity {
		f.Observations[0].Text = "not enforced, because of audit mode; with Enforce: " + f.Observations[0].Text
	}
	return f
}
