// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file has the only rule about an ADD that has failed or is stuck. The node applies it for the ADD's error, its Event and
// the metric. Status and health apply it to the facts of that Event, and trace to the node's answer.

// OfAdd returns the finding about such an ADD, without its subject. vm is the name of the virtual machine, or "" for a pod.
func OfAdd(vm string, add evidence.Add) finding.Finding {
	a := Record{Pod: StandInPod(vm)}.attachment()
	a.add = &add
	return a.addFailure().Finding
}

// StandInPod returns a running pod for rules that need to know only whether it has a virtual machine.
func StandInPod(vm string) *corev1.Pod {
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	if vm != "" {
		pod.Labels = map[string]string{"vm.kubevirt.io/name": vm}
	}
	return pod
}

// addFailure returns the result for the attachment's last ADD.
func (a *attachment) addFailure() Result {
	add := a.add
	seen := cmp.Or(add.Error, fmt.Sprintf("the CNI ADD call is waiting at step %q", add.Step))
	reason := podevent.NotAttached
	var remedy string
	switch {
	case a.rejectedOffer() != nil && (add.Error != "" || add.Step == evidence.StepAcquireLease):
		return explainRejection(a.rejectedOffer())
	case add.Reason != "":
		reason = add.Reason
		remedy = a.usualRemedy(reason)
	case a.subnetRefusal() != "":
		seen, reason = a.subnetRefusal(), podevent.NoNodeSubnet
		remedy = a.usualRemedy(reason)
	case add.NodeFull:
		reason = podevent.ManyPortsOnNode
		remedy = movePods
	case add.Step == evidence.StepAwaitGrant:
		remedy = a.requestAdvice()
	case a.waitsForRows():
		seen = "the CNI ADD call is waiting for OVN to apply the port or its address, although the node's ovn-controller reports no fault"
		reason = podevent.PortOutOfDate
		remedy = finding.RowOf(reason).Step()
	case add.Step == evidence.StepAwaitOVN && !add.ReportedOnPod:
		reason = podevent.PortNotBound
		remedy = a.usualRemedy(reason)
	case add.Step == evidence.StepCheckSite:
		remedy = "repair this node's connection to the network; the migration then goes on by itself"
	case add.Step == evidence.StepClaimStatic:
		remedy = "choose another address, or take it from the host that uses it"
	case add.Step == evidence.StepAcquireLease:
		return a.leaseOfAdd()
	case add.Step == evidence.StepCheckMAC:
		reason = podevent.MACAddressInUse
		remedy = "remove the MAC address from the workload's manifest, or choose a free one; then " + a.recreate()
	case add.Step == evidence.StepAcquireIPv6:
		seen = cmp.Or(add.Error, "the pod is waiting for an IPv6 address from a router or a DHCPv6 server")
		remedy = checkIPv6Source
	case add.InvalidSelection:
		remedy = "correct the network selection in the pod's manifest (annotation " + podnet.SelectionAnnotation + "), then " + a.recreate()
	case add.InvalidConfig:
		remedy = "correct the annotation or the network that the error names; after you have changed an annotation, " + a.recreate()
	default:
		remedy = a.usualRemedy(reason)
	}
	r := failed(reason, "%s", seen).advise(remedy)
	switch {
	case reason != podevent.NotAttached, len(r.Remedies) == 0:
	case add.Refusal == evidence.NotShared:
		r.Remedies[0].Name = finding.UseSharedNetwork
	case add.Refusal == evidence.InvalidRequest, add.InvalidSelection:
		r.Remedies[0].Name = finding.CorrectRequest
	}
	return r
}

// subnetRefusal says why the controller gives the attachment no port on its node's subnet, or returns "" if that is not known.
func (a *attachment) subnetRefusal() string {
	if a.add != nil && a.add.Reason == podevent.NoNodeSubnet {
		return a.add.Error
	}
	if a.Controller == nil {
		return ""
	}
	return a.Controller.Problems[podevent.NoNodeSubnet]
}

// waitsForRows reports whether an ADD is still waiting for OVN, on a node whose ovn-controller works. An ADD that has failed names
// its own reason.
func (a *attachment) waitsForRows() bool {
	if a.add.Error != "" || a.add.Step != evidence.StepAwaitOVN && a.add.Step != evidence.StepAwaitAddress {
		return false
	}
	known := a.nodeDaemon().dependencies
	return len(known.Only(dependency.OVNController)) > 0 && len(known.PortFaults()) == 0
}

// awaitsPortSecurity reports whether the last ADD is stuck because OVN lacks its address.
func (a *attachment) awaitsPortSecurity() bool {
	return a.stuckAt(evidence.StepAwaitAddress) && slices.Contains(ovnReasons, a.addFailure().Reason)
}

// ovnReasons are the reasons of an ADD that has waited for OVN in vain.
var ovnReasons = []string{podevent.PortOutOfDate, podevent.OVNControllerUnavailable, podevent.OpenVSwitchUnavailable}

// slowAdd returns the result for an ADD that has been under way for long, without a fault at any place.
func (a *attachment) slowAdd() Result {
	r := failed(podevent.NotAttached, "under way for %v, at step %q", a.now.Sub(a.add.Began).Round(time.Second), a.add.Step)
	switch {
	case a.waitsForCap():
		return r.alsoSeen("the node daemon's flag --max-frame-rate has held the node's frames back for %v of that time", a.add.HeldByCap.Round(time.Second)).
			advise("wait, because the node starts its workloads one after the other, or raise --max-frame-rate if the switch allows it")
	case a.add.Step == evidence.StepAwaitTurn:
		return r.advise("trace the other pods that are starting on this node, because this pod is waiting for them")
	}
	return r.advise("see the node daemon's log")
}

// leaseOfAdd says why an ADD gets no lease.
func (a *attachment) leaseOfAdd() Result {
	searchLog := a.checkServerLog(entryproblem.Problem{})
	exchange := cmp.Or(a.add.DHCP, &evidence.Exchange{})
	switch {
	case exchange.Mismatch != "":
		return failed(podevent.NotAttached, "%s", exchange.Mismatch).
			advise("make ips in the pod's network selection agree with the DHCP server's reservation and subnet (docs/guides/fixed-address.md)")
	case exchange.Refusals > 0:
		return failed(podevent.NotAttached, "the DHCP server refuses the pod: %d NAK, the last: %s", exchange.Refusals, exchange.Refusal).
			advise(searchLog + "; another server or client may have the address")
	case exchange.Conflict != "":
		return failed(podevent.NotAttached, "the pod has declined the address from the DHCP server: %s", exchange.Conflict).
			advise("find out which host uses the address without a lease")
	case exchange.Defects != "":
		return failed(podevent.NotAttached, "the node can't use the DHCP server's replies, and has discarded %s", exchange.Defects).
			advise("correct that in the server's scope, or in the reservation for " + a.macText())
	case exchange.Unanswered != nil && !a.surveyKnowsBetter(exchange.Unanswered):
		return a.unansweredAdd(exchange)
	case a.add.Error == "":
		return failed(podevent.NotAttached, "the pod has been asking for an address for %v", a.now.Sub(a.add.Began).Round(time.Second)).advise(searchLog)
	case a.Node == nil, a.siteAnswers(), a.Node.HasSurveyed() && len(offersOf(a.Node.Servers.Servers)) == 0: // Nothing points to a port that was slow to forward.
		return failed(podevent.NotAttached, "%s", a.add.Error).advise(searchLog)
	}
	return failed(podevent.NotAttached, "%s", a.add.Error).advise(a.explainSlowLease())
}

// explainSlowLease returns the remedy for requests that had no answer at first. Only the server knows whether they have reached it.
func (a *attachment) explainSlowLease() string {
	return a.checkServerLog(entryproblem.Problem{}) + ", which says why the first requests got no offer, such as a full pool. Only if it lacks them, " +
		a.layout.slowLeaseHint()
}

// surveyKnowsBetter reports whether a trace has newer facts about the server than the ADD. An offer to the node doesn't show
// that the pod gets one, if the server has answered the node during the ADD too, or if OVN's relay may drop the pod's.
func (a *attachment) surveyKnowsBetter(u *evidence.Unanswered) bool {
	return a.Node != nil && !((u.AnsweringServer.IsValid() || a.isRelayed()) && len(offersOf(a.Node.Servers.Servers)) > 0)
}

// unansweredAdd applies the rule about DHCP servers to what the node has known during an ADD.
func (a *attachment) unansweredAdd(exchange *evidence.Exchange) Result {
	u := exchange.Unanswered
	f := serverFacts{conf: u.Wiring, siteAnswers: u.SiteAnswers, holdersServer: u.AnsweringServer, hasLeases: u.HasLeases, ignoresHolder: u.HasServerStopped}
	f.client = dhcpClient{need: needsLease, macText: a.macText(), isVM: a.hasGuest(), isStarting: true, isAskedFor: true, wasServed: exchange.Former.IsValid()}
	f.client.lacksOffer = true
	f.leaseNode = a.leaseNode
	if a.Node != nil && a.isRelayed() {
		f.answers, f.atGateway = a.Node.Servers.Servers, a.viewAtGateway()
		f.mayHaveReturned = !u.AnsweringServer.IsValid()
	}
	if u.CutOff.Reason == podevent.SiteUnreachable && !u.SiteAnswers {
		f.cutOff = new(resultOf(a.problemFinding(u.CutOff)))
	}
	if a.add.Error == "" {
		return f.judge()
	}
	return f.judge().alsoSeen("%s", a.add.Error)
}

// GivenOtherNodes judges a waiting workload's ADD again with the entries of other pods, which its node can't see. A lease there
// shows that the network's settings have worked. It calls read only if that can matter.
func GivenOtherNodes(pod *corev1.Pod, nadKey string, events []Event, findings []finding.Finding, read func() siterules.Views) []finding.Finding {
	i := slices.IndexFunc(findings, func(f finding.Finding) bool {
		return f.Reason == podevent.DHCPServerSilent || f.Reason == podevent.NoDHCPOffer
	})
	if i < 0 {
		return findings
	}
	entry, _, _ := podnet.AnnotationKeyOf(pod).Entry(pod, nadKey) // Recorded reports an unreadable one.
	record := RecordOf(pod, nadKey, entry)
	record.Events = events
	a := record.attachment()
	event, hasFailed := a.addEvent()
	if !hasFailed {
		return findings
	}
	if u := cmp.Or(event.failure.Add.DHCP, &evidence.Exchange{}).Unanswered; u == nil || u.HasLeases {
		return findings
	}
	a.leaseNode = read().LeaseNode(nadKey)
	again := a.addFindings(event)
	if len(again) == 0 || again[0].Reason != findings[i].Reason {
		return findings
	}
	return slices.Replace(slices.Clone(findings), i, i+1, again...)
}

// neverAttached returns the result for a pod whose container runtime will make no ADD for the attachment.
func (a *attachment) neverAttached(now time.Time) (r Result, isCertain bool) {
	pod := a.Subject
	hasSandbox := pod.Status.PodIP != "" && !podend.AwaitsNewSandbox(pod)
	switch {
	case a.hasEntry || a.entryErr != nil:
		return Result{}, false
	case pod.Spec.HostNetwork:
		return failed(podevent.NotAttached, "the pod has hostNetwork: true, so the container runtime attaches it to no network").
			advise("remove either hostNetwork or the annotation " + podnet.SelectionAnnotation + " from the pod's manifest; then " + a.recreate()), true
	case hasSandbox && !a.hasGuest(): // KubeVirt adds a NIC to a running VM by a migration.
		return failed(podevent.NotAttached, "the pod is running without this network, and no attempt to attach it is known to have failed").
			advise("check that Multus runs on the node, and also its dynamic networks controller if the network was added to the running pod; then " + a.recreate()), true
	case a.isStuckBeforeSandbox(now):
		return failed(podevent.NotAttached, "the kubelet has not created the pod's sandbox for more than five minutes, and no attempt to attach the pod is known to have failed").
			advise(`see the Events in "kubectl describe pod", because the kubelet first waits for the pod's volumes, ConfigMaps and Secrets`), true
	}
	return Result{}, false
}
