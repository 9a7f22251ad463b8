// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Trace checks an attachment at every place. Where the daemons' answers say nothing newer, it has the same findings as Recorded.
// daemons has the state of the daemons' pods, which says why one doesn't answer. It may be nil.
func Trace(now time.Time, e evidence.Evidence, daemons *Daemons) Results {
	a := attachmentOf(now, e)
	a.daemons = daemons
	results := a.complete(a.checkPlaces())
	if e.Subject == nil {
		return results
	}
	for _, f := range a.recordedFindings() {
		results = a.merge(results, f)
	}
	results = a.attributeToDaemons(results)
	results = a.addUnexplainedFailure(results)
	results = a.downgradeWhileStarting(results)
	results.removeSeeTraceClauses()
	results = a.withCancelRemedy(results)
	return a.withUnchecked(a.uncheckedWhileStarting(results))
}

// Complete makes findings of the results of further checks of an attachment, such as those of its packets.
func Complete(now time.Time, e evidence.Evidence, results Results) Results {
	return attachmentOf(now, e).complete(results)
}

// Findings returns the conclusion from a trace, in the order of SortFindings. It leaves out consequences.
func (all Results) Findings() []finding.Finding {
	findings := []finding.Finding{}
	for i, r := range all {
		if r.isFinding() && !all[:i].cover(r) {
			findings = append(findings, r.Finding)
		}
	}
	SortFindings(findings)
	return findings
}

// cover reports whether a further check adds nothing to these: one of them has found its origin, the same outage, or that there
// is no attachment to check. The checks of drops, tunnels and other objects have subjects of their own.
func (all Results) cover(r Result) bool {
	if slices.Contains([]string{finding.PlaceDrops, finding.PlaceAudit, finding.PlaceTunnel}, r.Place) || r.isAboutObject() || r.Dependency != "" {
		return false
	}
	return all.explain(r.Finding) || slices.ContainsFunc(all, func(e Result) bool {
		return e.stops() && (e.Reason == r.Reason && e.Impact == finding.Outage || finding.RowOf(e.Reason).Has(finding.NothingAttached))
	})
}

func (r Result) stops() bool { return r.hasFailed() || r.isUncheckedStart() }

func (r Result) isFinding() bool {
	return r.stops() || r.Verdict == Warning
}

// complete gives the failures and warnings the reason, impact, subject and times that their checks have left open.
func (a *attachment) complete(results Results) Results {
	results = slices.Clone(results)
	for i := range results {
		r := &results[i]
		switch r.Verdict {
		case Failed:
			r.Impact = cmp.Or(r.Impact, a.impactOf(r.Reason))
		case Warning:
			r.Impact = cmp.Or(r.Impact, finding.Advice)
		default:
			continue
		}
		if r.Subject == (finding.Subject{Kind: r.Subject.Kind}) {
			r.Subject = a.subject(cmp.Or(r.Subject.Kind, finding.RowOf(r.Reason).Subject))
		}
		r.Observations = slices.Clone(r.Observations)
		for j, o := range r.Observations {
			r.Observations[j].Time = cmp.Or(o.Time, a.now.UTC().Truncate(time.Second))
		}
	}
	return results
}

// merge adds a recorded finding to a trace, unless a check has found the same or knows better.
func (a *attachment) merge(results Results, f finding.Finding) Results {
	isSame := func(r Result) bool { return r.isFinding() && r.Reason == f.Reason && !r.isAboutObject() }
	// No check knows AddressUnconfirmed, but one may have found its cause, even at a later place.
	isMinor := f.Impact == finding.Advice && (f.Reason != podevent.AddressUnconfirmed || results.explain(f))
	if isMinor || slices.ContainsFunc(results, isSame) || a.hasRechecked(f.Reason) {
		return results
	}
	recorded := resultOf(f)
	if recorded.Place == finding.PlaceDrops { // The attachment doesn't stop there, since its other frames pass.
		recorded.Verdict = Warning
	}
	i := slices.IndexFunc(results, func(r Result) bool { return r.Place == recorded.Place })
	switch {
	case i < 0:
		return append(results, recorded)
	case !results[i].hasFailed():
		results[i] = recorded
	}
	return results
}

// explain reports whether a finding follows from one of the checks that have failed.
func (all Results) explain(f finding.Finding) bool {
	return slices.ContainsFunc(all, func(r Result) bool {
		_, isConsequence := f.Origin([]finding.Finding{r.Finding})
		return r.stops() && isConsequence
	})
}

// hasRechecked reports whether a trace has newer facts about a reason than the entry.
func (a *attachment) hasRechecked(reason string) bool {
	switch finding.RowOf(reason).Rechecked {
	case finding.ByNode:
		return a.Node != nil
	case finding.ByController:
		return a.Controller != nil && !a.Controller.Busy
	case finding.ByProbes: // A workload without a host to ask gets its verdict from its neighbors, so its entry knows more.
		return a.Node != nil && a.Node.SiteUntested == "" && a.measured().Verdict != sitereport.Unknown
	}
	return false
}

// resultOf returns a finding as the result of a check.
func resultOf(f finding.Finding) Result {
	r := Result{Place: finding.RowOf(f.Reason).Place, Verdict: Warning, Finding: f}
	if f.Impact == finding.Outage {
		r.Verdict = Failed
	}
	return r
}

// addUnexplainedFailure fails the CNI call of an attachment that doesn't work, if no other place has failed.
func (a *attachment) addUnexplainedFailure(results Results) Results {
	failure, isBroken := a.unexplainedFailure()
	if !isBroken || slices.ContainsFunc(results, Result.hasFailed) {
		return results
	}
	failure.Place = finding.PlaceCall
	results[slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceCall })] = a.complete(Results{failure})[0]
	return results
}

// sandboxEvents returns the kubelet's newest report of a failed ADD, if the evidence has one.
func sandboxEvents(e evidence.Evidence) []Event {
	for _, p := range slices.Backward(e.Events) {
		if p.Reason == podevent.FailedCreatePodSandBox {
			return []Event{{Reason: p.Reason, Message: sandboxError(p.Message), origin: fromNode}}
		}
	}
	return nil
}

// place is one of the places that an attachment passes.
type place struct {
	name  string
	check func(*attachment) Result
}

const placePolicies = "policies"

// places returns all places in order. Each needs those before it.
func places(l layout) []place {
	before := []place{
		{finding.PlacePod, checkPod},
		{finding.PlaceNetwork, checkNetwork},
		{finding.PlaceDaemon, checkDaemon},
		{finding.PlaceVSwitch, checkVSwitch},
	}
	toSwitch := []place{
		{finding.PlacePortLimit, checkPortLimit},
		{finding.PlaceCall, checkCall},
		{finding.PlaceInterface, checkInterface},
		{finding.PlaceController, checkController},
		{finding.PlaceNorthbound, checkNorthbound},
		{finding.PlaceSouthbound, checkSouthbound},
		{finding.PlacePort, checkPort},
		{finding.PlaceBinding, checkBinding},
	}
	back := []place{
		{finding.PlaceLease, checkLease},
		{finding.PlaceAddress, checkAddress},
		{finding.PlaceSecurity, checkPortSecurity},
		{placePolicies, checkPolicies},
		{finding.PlaceGateway, checkGateway},
		{finding.PlaceMTU, checkMTU},
		{finding.PlaceCheck, checkCNIResult},
	}
	return slices.Concat(before, l.onNode(), toSwitch, l.toServer(), back)
}

// attachment is the evidence, with what is read from it more than once.
type attachment struct {
	*evidence.Evidence
	now    time.Time
	layout layout
	// node is the name of the node whose daemon should have answered.
	node string
	// daemons is nil if nothing is known about their pods.
	daemons *Daemons
	// emptyAnswer takes the place of Node if the observer trace is turned off there.
	emptyAnswer *evidence.Node
	conf        *podnet.NetConf // nil if it can't be read
	// entry is the attachment's entry in the pod's annotation, if there is one.
	entry    podnet.Entry
	hasEntry bool
	entryErr error
	record   Record
	// silentNodes counts the other nodes that the same peer doesn't answer.
	silentNodes int
	// leaseNode is a node on which another pod's entry shows a lease on the segment. Only status sets it.
	leaseNode string
	// add is the last ADD of this pod, unless the pod is attached.
	add *evidence.Add
}

func attachmentOf(now time.Time, e evidence.Evidence) *attachment {
	a := &attachment{Evidence: &e, now: now, layout: layoutOf(&e)}
	a.setAsideEmptyAnswer()
	if e.Subject != nil {
		a.node = e.Subject.Spec.NodeName
		a.entry, a.hasEntry, a.entryErr = podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey)
		a.record = RecordOf(e.Subject, e.NADKey, a.entry)
		a.record.Events = sandboxEvents(e)
	}
	if n := e.Node; n != nil && n.Add != nil && e.Subject != nil && !n.Attached && (n.Add.UID == "" || n.Add.UID == podnet.UID(e.Subject)) {
		a.add = n.Add
	}
	return a
}

// checkPlaces follows the attachment from the pod to the DHCP server and back. It looks at every place. The attachment stops
// at the first place that has failed, and later results can be consequences of that.
func (a *attachment) checkPlaces() Results {
	var findings []Result
	for _, p := range slices.Concat(a.withSchedulingPlace(places(a.layout)), a.stationPlaces(), a.nodeFaultPlaces()) {
		f := p.check(a)
		f.Place = p.name
		findings = append(findings, a.inAuditMode(f))
		if a.Subject == nil {
			return findings
		}
	}
	return slices.Concat(findings, a.objectResults(), a.dropFindings(), a.auditFindings())
}

// longAdd is how long an ADD may take before the attachment counts as broken, whatever the ADD is waiting for.
const longAdd = 10 * time.Second

// unexplainedFailure returns the finding about an attachment that doesn't work, for when no place knows the cause.
func (a *attachment) unexplainedFailure() (f Result, broken bool) {
	switch {
	case a.add != nil && a.add.Error != "":
		return a.addFailure(), true
	case a.add != nil && a.add.Ended.IsZero() && a.now.Sub(a.add.Began) > longAdd:
		return a.slowAdd(), true
	case a.Node == nil && !a.address().IsValid() && (!a.hasGuest() || a.entry.DHCP.State == "") && !a.awaitsHotplug() && !a.guestIsElsewhere():
		r := failed(podevent.NotAttached, "the CNI plugin has not given the interface an address")
		if a.emptyAnswer != nil {
			return r.alsoSeen("the cause is not checked, because %s", ObserverIsOff(observer.Trace)).advise("see the pod's Events, and the node daemon's log"), true
		}
		return r.advise("see the pod's Events, or have a user who may ask the daemons run this command"), true
	}
	return Result{}, false
}

// longestStart is for how long a pod counts as starting. After that, the Event of a failed ADD may just be lost or unread.
const longestStart = 5 * time.Minute

// awaitsFirstAdd reports whether the kubelet has recently taken the pod, and no ADD is known to have ended.
func (a *attachment) awaitsFirstAdd() bool {
	status := a.Subject.Status
	began := a.Subject.CreationTimestamp
	if status.StartTime != nil {
		began = *status.StartTime
	}
	isNew := status.Phase == corev1.PodPending && !a.Subject.Spec.HostNetwork && status.PodIP == "" && a.now.Sub(began.Time) < longestStart
	hasEnded := len(a.record.Events) > 0 || a.add != nil && (a.add.Error != "" || !a.add.Ended.IsZero())
	isForeign := a.hasEntry && a.entry.IPAMMode != podnet.IPAMTypeDHCP
	return isNew && a.isStarting() && !hasEnded && !isForeign
}

// isStuckBeforeSandbox reports whether the kubelet has had the pod for a long time, and is not known to have tried its sandbox.
func (a *attachment) isStuckBeforeSandbox(now time.Time) bool {
	status := a.Subject.Status
	isWaiting := status.Phase == corev1.PodPending && status.PodIP == "" && len(a.record.Events) == 0
	return isWaiting && status.StartTime != nil && now.Sub(status.StartTime.Time) >= longestStart
}

// downgradeWhileStarting keeps the mere lack of an address from being an outage while a pod starts. The check still fails, since
// scripts rely on the exit status, and a fault that was measured keeps its impact.
func (a *attachment) downgradeWhileStarting(results Results) Results {
	i := slices.IndexFunc(results, Result.hasFailed)
	if i < 0 || results[i].Reason != podevent.NotAttached || !a.awaitsFirstAdd() {
		return results
	}
	r := results[i].withImpact(finding.Advice)
	r.Reason = podevent.PodStarting
	results[i] = a.complete(Results{r.alsoSeen("the pod is still starting, and no attempt to attach it is known to have failed")})[0]
	return results
}

// seeTraceRemover is for the messages that trace itself quotes.
var seeTraceRemover = strings.NewReplacer(finding.SeeTraceForGrant, "", finding.SeeTraceForRemedy, "", finding.SeeTraceForAlternative, "")

func (all Results) removeSeeTraceClauses() {
	for _, r := range all {
		for i, o := range r.Observations {
			r.Observations[i].Text = seeTraceRemover.Replace(o.Text)
		}
	}
}
