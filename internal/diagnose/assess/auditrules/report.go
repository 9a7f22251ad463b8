// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package auditrules says what the workloads in audit mode need before port security is enforced.
package auditrules

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AuditReport is the result of the audit command. Its JSON is public.
type AuditReport struct {
	Workloads []AuditedWorkload `json:"workloads"`
	Grants    []AuditGrant      `json:"grants"`
	// OmitsPrivileges says that Grants would have more with AuditFacts.WithPrivileges.
	OmitsPrivileges bool `json:"omitsPrivileges,omitempty"`
}

// AuditedWorkload describes one attachment of a pod or VM in audit mode.
type AuditedWorkload struct {
	Namespace string `json:"namespace"`
	// Name is "vm/NAME" or "pod/NAME".
	Name    string `json:"name"`
	Pod     string `json:"pod"`
	Node    string `json:"node"`
	Network string `json:"network"`
	// State is the same as in status.
	State string `json:"state"`
	// TurnedOff says that State stays pending, because the node's observer audit is turned off.
	TurnedOff bool `json:"turnedOff,omitempty"`
	// Needs is the hardest need of WouldDrop.
	Needs AuditNeed `json:"needs,omitempty"`
	// Watched is nil if the node has not begun to watch, or is too old to say.
	Watched   *AuditWatch     `json:"watched,omitempty"`
	WouldDrop []AuditedFrames `json:"wouldDrop,omitempty"`
	// Annotations are those that the workload's next pod needs, for all of its attachments.
	Annotations map[string]string `json:"annotations,omitempty"`
	// OmitsPrivileges says that Annotations ask for privileges that the report's grants leave out.
	OmitsPrivileges bool `json:"omitsPrivileges,omitempty"`
	// Notes explain a state without findings, and name what is wrong even in audit mode.
	Notes []string `json:"notes,omitempty"`
}

// AuditWatch says for how long a workload was watched. Seconds is without the gaps, of which Gaps has only the longest.
type AuditWatch struct {
	Since         time.Time   `json:"since"`
	Seconds       int64       `json:"seconds"`
	MissedSeconds int64       `json:"missedSeconds"`
	GapCount      int         `json:"gapCount"`
	Gaps          []audit.Gap `json:"gaps,omitempty"`
}

// AuditedFrames describes the frames of one sender that Enforce would have dropped.
type AuditedFrames struct {
	Reason string `json:"reason"`
	// What is the address or protocol that is not allowed. With Incomplete, it is one of many.
	What       string         `json:"what,omitempty"`
	Incomplete bool           `json:"incomplete,omitempty"`
	Example    evidence.Frame `json:"example,omitzero"`
	First      time.Time      `json:"first,omitzero"`
	Last       time.Time      `json:"last,omitzero"`
	Needs      AuditNeed      `json:"needs"`
	Why        string         `json:"why,omitempty"`
}

// AuditGrant is a proposed NetworkGrant. For says which workload has used what.
type AuditGrant struct {
	For    []string       `json:"for"`
	Object map[string]any `json:"object"`
	// Risk says what power over others the grant gives, or is "".
	Risk string `json:"risk,omitempty"`
	// WithoutGateway has the subnets of the IPv4 ranges whose gateway isn't known.
	WithoutGateway []string `json:"-"`
}

// wish is a proposal for one sender. user names the workload and what it has used.
type wish struct {
	granttext.Proposal
	user string
}

// Audit concludes what workloads need before Enforce, and which grants cover that.
func Audit(f AuditFacts) AuditReport {
	report := AuditReport{Workloads: []AuditedWorkload{}}
	nics := f.nics()
	claims := f.claims()
	annotations := map[*corev1.Pod]map[string]string{}
	isOmitted := func(w wish) bool { return !f.WithPrivileges && !w.IsEmpty() }
	var wishes []wish
	for _, nic := range nics {
		if annotations[nic.Pod] == nil {
			annotations[nic.Pod] = map[string]string{}
		}
		w := f.describe(nic.Record)
		w.Annotations = annotations[nic.Pod]
		own := nic.addFindingsTo(&w, claims)
		w.OmitsPrivileges = slices.ContainsFunc(own, isOmitted)
		report.OmitsPrivileges = report.OmitsPrivileges || w.OmitsPrivileges
		wishes = append(wishes, own...)
		report.Workloads = append(report.Workloads, w)
	}
	slices.SortStableFunc(report.Workloads, func(a, b AuditedWorkload) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	report.Grants = grantsFor(slices.DeleteFunc(wishes, isOmitted), f.Gateways)
	return report
}

func auditedName(pod *corev1.Pod) string {
	if vm := podnet.VMName(pod); vm != "" {
		return "vm/" + vm
	}
	return "pod/" + pod.Name
}

// describe returns a workload without its findings.
func (f AuditFacts) describe(r assess.Record) AuditedWorkload {
	w := AuditedWorkload{Namespace: r.Pod.Namespace, Name: auditedName(r.Pod), Pod: r.Pod.Name, Node: r.Pod.Spec.NodeName, Network: r.NADKey}
	recorded := assess.Recorded(r)
	related := assess.OfRelatedObjects(r.Pod, r.NADKey, assess.RelatedObjects{Daemons: f.Daemons}, recorded)
	w.State = assess.CorrectAuditReadiness(assess.AuditReadiness(r), related)
	for _, problem := range slices.Concat(recorded, related) {
		if assess.IsFault(problem) {
			w.Notes = append(w.Notes, "it has the problem "+problem.Reason+" even in audit mode; use trace")
		}
	}
	if _, err := audit.RestartTime(r.Pod.Annotations); err != nil {
		w.Notes = append(w.Notes, err.Error())
	}
	report := r.Audit.Report
	for _, name := range []observer.Name{observer.Problems, observer.SiteProbes} {
		if w.State == assess.AuditReady && r.DisabledObservers.Has(name) {
			w.Notes = append(w.Notes, "check that it has had its usual traffic: an outage can go unnoticed, because "+assess.ObserverIsOff(name))
			break
		}
	}
	switch {
	case report == nil && r.DisabledObservers.Has(observer.Audit):
		w.TurnedOff = true
		w.Notes = append(w.Notes, "port security stays enforced, because "+assess.ObserverIsOff(observer.Audit))
	case report == nil:
		w.Notes = append(w.Notes, "port security is still enforced; if that lasts, use trace")
	case !report.Watch.Since.IsZero() && assess.LacksNodeDaemon(related):
		w.Watched = describeWatch(f.Now, report.Watch.Pause(audit.DaemonDown))
	case !report.Watch.Since.IsZero():
		w.Watched = describeWatch(f.Now, report.Watch)
	case report.Observed:
		w.Notes = append(w.Notes, "its node has an older daemon, which remembers only the last hour")
	}
	return w
}

func describeWatch(now time.Time, w audit.Watch) *AuditWatch {
	described := &AuditWatch{Since: w.Since, Seconds: int64(w.Length(now).Seconds()), MissedSeconds: w.MissedSeconds, GapCount: w.GapCount, Gaps: w.Gaps}
	if w.Paused != "" {
		described.GapCount++
		described.MissedSeconds += max(0, int64(now.Sub(w.Until).Seconds()))
		described.Gaps = append(slices.Clone(w.Gaps), audit.Gap{From: w.Until, Cause: w.Paused})
	}
	return described
}

// addFindingsTo completes a workload, and returns what it lacks a grant for.
func (nic auditedNIC) addFindingsTo(w *AuditedWorkload, claims addressClaims) (wishes []wish) {
	var requested granttext.Proposal
	var verdicts []auditVerdict
	needsAll := false
	for _, s := range nic.senders {
		v := nic.judge(s, claims)
		if v.need == NeedsAnnotation {
			requested.Addrs = append(requested.Addrs, v.wants.Addrs...)
			requested.Privileges = granttext.SumOf(requested.Privileges, v.wants.Privileges)
			needsAll = needsAll || s.drop.HasGrantedPrefix()
		}
		verdicts = append(verdicts, v)
	}
	invalid := nic.addRequest(w.Annotations, requested, needsAll)
	for i, s := range nic.senders {
		v := verdicts[i]
		if v.need == NeedsAnnotation && invalid != nil {
			v = toReview("a request for all that it has used would be rejected: %v", invalid)
		}
		frames := AuditedFrames{Reason: s.reason, What: s.what(), Incomplete: s.isIncomplete, Example: evidence.Frame(s.Frame), First: s.First, Last: s.Last, Needs: v.need, Why: v.why}
		w.WouldDrop = append(w.WouldDrop, frames)
		if slices.Index(AuditNeeds(), v.need) > slices.Index(AuditNeeds(), w.Needs) {
			w.Needs = v.need
		}
		if v.need == NeedsGrant || v.need == NeedsAnnotation && (s.request == nil || s.drop.Review.LacksGrant) {
			v.wants.Network = nic.port.Network
			v.wants.Namespace = w.Namespace
			wishes = append(wishes, wish{v.wants, w.Name + " uses " + frames.What})
		}
	}
	return wishes
}

// addRequest adds virtual IPs and privileges to the annotations that a pod needs. They keep all that it asks for already.
// It changes nothing, and returns an error, if no pod could start with the result.
func (nic auditedNIC) addRequest(needed map[string]string, requested granttext.Proposal, needsAll bool) error {
	added := map[string]string{}
	pod := *nic.Pod
	pod.Annotations = maps.Clone(pod.Annotations)
	maps.Copy(pod.Annotations, needed)
	g := propose.Grantee{Evidence: evidence.Evidence{Question: evidence.Question{Namespace: pod.Namespace, NADKey: nic.NADKey}, Subject: &pod}}
	if len(requested.Addrs) > 0 {
		all := addrspan.Of(slices.Concat(nic.port.VirtualIPs, requested.Addrs))
		added[selection.VirtualAnnotation] = g.AnnotationWith(selection.VirtualAnnotation, podnet.Texts(all))
	}
	if !requested.IsEmpty() {
		g.Privileges = nic.port.Granted
		added[selection.ApplianceAnnotation] = g.AnnotationFor(podnet.Appliance{All: needsAll, Privileges: requested.Privileges})
	}
	maps.Copy(pod.Annotations, added)
	if _, err := selection.Parse(pod.Annotations, pod.Namespace).StaticRequest(nic.NADKey); err != nil {
		return err
	}
	maps.Copy(needed, added)
	return nil
}

// what returns the part of a sender's frames that port security doesn't allow.
func (s auditedSender) what() string {
	addr := addressIn(s.reason, s.Sample)
	switch dropreason.Reason(s.reason) {
	case dropreason.ForeignMAC, dropreason.UnknownStation, dropreason.VirtualMAC, dropreason.ForeignMACInARP, dropreason.VirtualMACInARP:
		mac := cmp.Or(s.ARPSenderMAC, s.SourceMAC)
		if addr.IsGlobalUnicast() {
			return mac + " with " + addr.String()
		}
		return mac
	}
	if addr.IsValid() {
		return addr.String()
	}
	return s.Protocol
}

func grantsFor(wishes []wish, gateways []netip.Addr) []AuditGrant {
	var proposals []granttext.Proposal
	for _, w := range wishes {
		proposals = append(proposals, w.Proposal)
	}
	grants := []AuditGrant{}
	for _, merged := range granttext.Merge(proposals) {
		var users []string
		merged.Routers = slices.Clone(gateways)
		for _, w := range wishes {
			if w.isMetBy(merged) {
				users = append(users, w.user)
				merged.Routers = append(merged.Routers, w.Routers...)
			}
		}
		slices.Sort(users)
		object, _ := merged.Object() // There is no wish with an unknown subnet.
		grants = append(grants, AuditGrant{For: slices.Compact(users), Object: object, Risk: merged.Risk(), WithoutGateway: merged.SubnetsWithoutGateway()})
	}
	return grants
}

func (w wish) isMetBy(grant granttext.Proposal) bool {
	switch {
	case w.Namespace != grant.Namespace || w.Network != grant.Network:
		return false
	case len(w.Addrs) > 0:
		return slices.Contains(grant.Addrs, w.Addrs[0])
	case len(w.RoutedPrefixes) > 0:
		return podnet.PrefixesCover(grant.RoutedPrefixes, w.RoutedPrefixes[0])
	case len(w.VirtualMACs) > 0:
		return slices.Contains(grant.VirtualMACs, w.VirtualMACs[0])
	}
	return grant.Stations > 0
}
