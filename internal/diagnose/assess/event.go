// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Event is what is kept of a warning on a pod. The users of its namespace can write one with any source, reason and UID. So it
// counts only in that namespace, and its finding is about the pod, even if the reason is usually about a node or network.
type Event struct {
	Reason, Message string
	Time            time.Time

	namespace string // empty unless it is from the Kubernetes API
	origin    origin
	network   string // the one that the node daemon has named
	facts     string // the Event's podevent.FactsAnnotation
	// failure is nil unless the node daemon reports an ADD that has failed or waits in vain.
	failure *evidence.AddFact
}

// origin says who has created an Event, and so how far it tells the present state.
type origin int

const (
	// fromOlderController is withdrawn, unless the controller restarts. Nothing else shows that controller's problems.
	fromOlderController origin = iota
	// fromController stands for a controller that has its present problems in the pod's annotation.
	fromController
	// fromNode stands for the node daemon and the kubelet, which never withdraw an Event.
	fromNode
)

// These limit how many bytes are kept of an Event.
const (
	maxEventMessage = 500
	maxSandboxError = 1000
	maxEventFacts   = 1000
)

// EventOf returns what an Event of type Warning says.
func EventOf(e *corev1.Event) Event {
	message := shortCopy(e.Message, maxEventMessage)
	if e.Reason == podevent.FailedCreatePodSandBox {
		message = shortCopy(sandboxError(e.Message), maxSandboxError)
	}
	kept := Event{
		Reason: plaintext.Argument(e.Reason, "Unknown"), Message: message, Time: e.LastTimestamp.UTC(),
		namespace: e.Namespace, origin: originOf(e), network: networkOfEvent(e, message),
	}
	if facts := e.Annotations[podevent.FactsAnnotation]; len(facts) <= maxEventFacts {
		kept.facts = facts
	}
	if failure, ok := evidence.AddFactIn(e.Annotations); ok {
		kept.failure = new(failure)
	}
	return kept
}

// EventsIn returns the Events that count for the pods of a namespace.
func EventsIn(namespace string, events []Event) []Event {
	return slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return e.namespace != "" && e.namespace != namespace })
}

// shortCopy copies a text, so that the memory of the rest of the Event is released.
func shortCopy(text string, limit int) string {
	return strings.Clone(plaintext.Shorten(text, limit))
}

func originOf(e *corev1.Event) origin {
	switch {
	case e.Source.Component == podevent.NodeComponent, e.Reason == podevent.FailedCreatePodSandBox:
		return fromNode
	case entryproblem.IsAdvisory(e.Reason) && e.Annotations[podevent.AdviceRecordedAnnotation] == "":
		return fromOlderController
	case e.Annotations[podevent.RecordedAnnotation] != "":
		return fromController
	}
	return fromOlderController
}

// networkOfEvent returns the network that an Event is about; "" if it names none. The node daemon reports on one
// network at a time, and the controller on all. message is the part of the Event's message that is kept.
func networkOfEvent(e *corev1.Event, message string) string {
	if e.Source.Component != podevent.NodeComponent {
		return ""
	}
	if network, ok := e.Annotations[podevent.NetworkAnnotation]; ok {
		return shortCopy(network, maxEventMessage)
	}
	return podevent.NetworkInMessage(message)
}

// Replaces reports whether two Events are about the same problem. The node daemon reports on one attachment at a time.
func (e Event) Replaces(other Event) bool {
	if e.failure != nil || other.failure != nil { // A pod's start stops at the first ADD that fails.
		return e.failure != nil && other.failure != nil && other.namespace == e.namespace
	}
	if other.namespace != e.namespace || other.Reason != e.Reason || other.network != e.network {
		return false
	}
	if e.origin != fromNode || e.facts == "" || other.facts == "" {
		return true
	}
	return podevent.Problem{Facts: e.facts}.Attachment() == podevent.Problem{Facts: other.facts}.Attachment()
}

func (e Event) isAbout(nadKey string) bool {
	return podevent.Problem{Reason: e.Reason, Message: e.Message, Facts: e.facts}.IsAboutAttachment(nadKey)
}

// eventFindings returns the findings for those of a pod's Events that still apply to the attachment.
func (a *attachment) eventFindings() (findings []finding.Finding) {
	add, hasFailed := a.addEvent()
	if hasFailed {
		findings = a.addFindings(add)
	}
	for _, e := range a.record.Events {
		isRepetition := hasFailed && (e.Reason == podevent.FailedCreatePodSandBox || e.Reason == add.Reason)
		if e.failure != nil || isRepetition || !a.stillApplies(e) {
			continue
		}
		f := a.newFinding(e.Reason, e.Message)
		f.Subject = a.subject(finding.Workload)
		f.Observations[0].Time = e.Time
		if entryproblem.IsAdvisory(e.Reason) || e.origin == fromNode && !finding.RowOf(e.Reason).Has(finding.LacksAddress) {
			f.Impact = finding.Advice
		}
		if e.Reason == podevent.FailedCreatePodSandBox {
			f.Remedies = slices.Concat(sandboxRemedies(e, f.Remedies), a.cancelRemedies())
		}
		if !e.isAbout(a.NADKey) && !(e.Reason == podevent.FailedCreatePodSandBox && a.isOnlySelection()) { // It may be about another attachment of the pod.
			f.Subject.Network = ""
		}
		findings = append(findings, f)
	}
	return findings
}

// addEvent returns the node's Event about the ADD that keeps the pod from starting, or that has failed to hot-plug the attachment.
// The node repeats it while the fault lasts, so a much later Event of the kubelet is about another fault.
func (a *attachment) addEvent() (add Event, hasFailed bool) {
	i := slices.IndexFunc(a.record.Events, func(e Event) bool { return e.failure != nil })
	if i < 0 {
		return Event{}, false
	}
	add = a.record.Events[i]
	isUnattached := a.Subject != nil && !a.hasEntry && (a.Node == nil || !a.Node.Attached)
	isOwn := add.failure.Attachment == a.NADKey || add.failure.Attachment == podnet.NADName(a.NADKey)
	if !a.isStarting() && !(isUnattached && isOwn) {
		return Event{}, false
	}
	return add, !slices.ContainsFunc(a.record.Events, func(e Event) bool {
		return e.Reason == podevent.FailedCreatePodSandBox && e.Time.Sub(add.Time) > evidence.AddEventInterval+2*time.Minute
	})
}

// addFindings returns the finding of an addEvent, unless it is that of another attachment, or the entry has it already.
func (a *attachment) addFindings(e Event) []finding.Finding {
	isFailed := func(s podnet.Selection) bool { return s.NADKey == e.failure.Attachment }
	isAboutOther := e.failure.Attachment != a.NADKey && slices.ContainsFunc(podnic.Of(a.Subject, podnet.AnnotationKeyOf(a.Subject)).Selections(), isFailed)
	if isAboutOther || a.isRecorded(e.Reason) {
		return nil
	}
	atThatTime := *a
	atThatTime.now = e.Time
	atThatTime.add = e.failure.Add
	r := atThatTime.addFailure().withImpact(finding.Outage).withRemedies(a.cancelRemedies()...)
	r.Subject = a.subject(finding.Workload)
	r.Observations[0].Time = e.Time
	r.Observations[0].Since = e.failure.Add.Began
	return []finding.Finding{r.Finding}
}

func (a *attachment) isOnlySelection() bool {
	return len(podnic.Of(a.Subject, podnet.AnnotationKeyOf(a.Subject)).Selections()) == 1
}

func (a *attachment) stillApplies(e Event) bool {
	switch {
	case e.origin == fromOlderController:
		return true
	case e.origin == fromController:
		return !a.hasEntry // It may say why the last ADD has failed.
	case e.facts != "" && !e.isAbout(a.NADKey), a.isRecorded(e.Reason), finding.RowOf(e.Reason).Has(finding.Measured):
		return false
	case e.Reason == podevent.FailedCreatePodSandBox:
		return a.isStarting()
	}
	return !a.showsEndOf(e)
}

// showsEndOf reports whether the entry shows that what a node's Event has reported is over. No Event reports such an end.
func (a *attachment) showsEndOf(e Event) bool {
	d := a.entry.DHCP
	switch e.Reason {
	case podevent.FiltersNotInstalled, podevent.AddressUnconfirmed: // The entry would have a problem.
		return true
	case podevent.GuestNotConnected: // The node inspects only an interface that has an address.
		return !a.isRecorded(podevent.InterfaceBroken) && (a.hasUsableAddress() || a.otherUse() != "")
	case podevent.PortSecurityOpen:
		return a.hasConfirmedAddress() || leaserules.HasLostLease(a.entry)
	case podevent.DHCPRenewalEnded:
		return a.hasConfirmedAddress() && d.Renewal.ByNode && d.Renewal.Ending == "" || leaserules.HasLostLease(a.entry)
	case podevent.DHCPProbeExpired, podevent.StartedWithoutLease:
		return a.hasUsableAddress() || a.otherUse() != "" || d.Renewal.Lapsed.IsValid() || a.hasEvent(podevent.DHCPLeaseLost)
	case podevent.DHCPLeaseLost:
		return a.hasUsableAddress() || d.State == podnet.StateOpen && d.Renewal.Doubted
	case podevent.StartedOnStoredLease: // Only an ACK shows the guest's identity.
		return d.Renewal.Identity != "" || !a.hasAddress()
	case podevent.MACAddressInUse, podevent.AddressNotAdopted:
		return a.hasUsableAddress()
	case podevent.ForeignMACDropped, podevent.StationRejected:
		about := podevent.Problem{Message: e.Message, Facts: e.facts}
		return slices.ContainsFunc(a.entry.Stations, func(s podnet.Station) bool { return s.State == podnet.StateBound && about.IsAboutMAC(s.MAC) })
	}
	return false
}

// IsStaleAdvice reports whether advice that an Event has given at some time no longer says anything about the present.
func IsStaleAdvice(now time.Time, reason string, reported time.Time) bool {
	const lifetime = 6 * time.Minute // The Event about a guest's ARP is repeated after five.
	return !reported.IsZero() && now.Sub(reported) > lifetime && finding.RowOf(reason).Has(finding.Incident)
}

// sandboxPrefixes match what the kubelet, the container runtime and Multus put before the error of a plugin. The innermost
// comes first. The group keeps the network's name, since the error may be that of another plugin.
var sandboxPrefixes = []*regexp.Regexp{
	regexp.MustCompile(`error adding container to (network "[^"]*": )(?:plugin type="[^"]*"(?: name="[^"]*")? failed \(add\): )?`),
	regexp.MustCompile(`(Multus: )\[[^\]]*\]: `),
	regexp.MustCompile(`(plugin type="[^"]*"(?: name="[^"]*")? failed \(add\): )`),
}

// sandboxError returns the cause in the message of a FailedCreatePodSandBox Event, or else all of it. It only shortens what
// is shown, so nothing depends on these words.
func sandboxError(message string) string {
	message, _, _ = strings.Cut(message, "': StdinData: ") // The shim of Multus appends its configuration.
	for _, prefix := range sandboxPrefixes {
		if at := prefix.FindStringSubmatchIndex(message); at != nil {
			return strings.TrimSpace(message[at[2]:at[3]] + message[at[1]:])
		}
	}
	return message
}
