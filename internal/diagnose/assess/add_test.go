// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"encoding/json"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var dhcpServer = netip.MustParseAddr("10.1.192.1")

func unansweredOn(vlan int, u evidence.Unanswered) evidence.Add {
	u.Wiring = evidence.Wiring{PhysicalNetworkName: "physnet", VLANID: vlan}
	return evidence.Add{Step: evidence.StepAcquireLease, MAC: "02:00:00:00:00:07", DHCP: &evidence.Exchange{Unanswered: &u}}
}

// eventAbout returns the node's Event about an ADD, as the commands keep it.
func eventAbout(t *testing.T, nadKey string, add evidence.Add) Event {
	facts, err := json.Marshal([]evidence.AddFact{{Fact: podevent.Fact{Attachment: nadKey}, Add: &add}})
	if err != nil {
		t.Fatal(err)
	}
	e := &corev1.Event{Reason: OfAdd("", add).Reason, Source: corev1.EventSource{Component: podevent.NodeComponent}, LastTimestamp: metav1.NewTime(now)}
	e.Annotations = map[string]string{podevent.FactsAnnotation: string(facts)}
	return EventOf(e)
}

func kubeletEvent(at time.Time) Event {
	return EventOf(&corev1.Event{Reason: podevent.FailedCreatePodSandBox, Message: "any error", LastTimestamp: metav1.NewTime(at)})
}

func waitingPod() *corev1.Pod {
	meta := metav1.ObjectMeta{Namespace: "default", Name: "web", Annotations: map[string]string{podnet.SelectionAnnotation: "lan,dmz"}}
	return &corev1.Pod{ObjectMeta: meta, Status: corev1.PodStatus{Phase: corev1.PodPending}}
}

func TestStatusHasTheFindingOfTheAdd(t *testing.T) {
	cutOff := siterules.Judgement{Reason: podevent.SiteUnreachable, Evidence: "silence", Causes: []finding.Candidate{finding.SwitchPort}}.Problem()
	for want, add := range map[string]evidence.Add{
		"DHCPServerSilent wrong-vlan server-down no-address":  unansweredOn(4001, evidence.Unanswered{}),
		"DHCPServerSilent server-down wrong-vlan no-address":  unansweredOn(0, evidence.Unanswered{}),
		"DHCPServerSilent server-down no-address dhcp-filter": unansweredOn(10, evidence.Unanswered{HasLeases: true, SiteAnswers: true}),
		"DHCPServerSilent server-down dhcp-filter":            unansweredOn(10, evidence.Unanswered{HasLeases: true, SiteAnswers: true, HasServerStopped: true}),
		"NoDHCPOffer no-address mac-filter dhcp-filter":       unansweredOn(10, evidence.Unanswered{HasLeases: true, AnsweringServer: dhcpServer}),
		"SiteUnreachable switch-port":                         unansweredOn(10, evidence.Unanswered{HasLeases: true, CutOff: cutOff}),
		"MACAddressInUse ":                                    {Step: evidence.StepAwaitOVN, Error: "in use", Reason: podevent.MACAddressInUse},
		"PortNotBound ":                                       {Step: evidence.StepAwaitOVN, Error: "timed out"},
		"ManyPortsOnNode ":                                    {Error: "full", NodeFull: true},
		"NotAttached ":                                        {Step: "plug", Error: "no such device"},
	} {
		ofNode := OfAdd("", add)
		listed := Recorded(Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{kubeletEvent(now.Add(time.Minute)), eventAbout(t, "default/lan", add)}})
		if got := ofNode.Reason + " " + causeNamesOf(ofNode); got != want {
			t.Errorf("the node finds %q, want %q", got, want)
		}
		if len(listed) != 1 || listed[0].Reason != ofNode.Reason || listed[0].Message() != ofNode.Message() || listed[0].Advice() != ofNode.Advice() {
			t.Fatalf("%s: status finds %+v, but the node %+v", want, listed, ofNode)
		}
		if f := listed[0]; f.Impact != finding.Outage || f.Subject.Kind != finding.Workload || f.Advice() == "" {
			t.Errorf("%s: want an outage of the pod with a remedy, got %+v", want, f)
		}
	}
}

func TestWhenTheEventOfAnAddApplies(t *testing.T) {
	add := eventAbout(t, "default/lan", unansweredOn(0, evidence.Unanswered{}))
	running := waitingPod()
	running.Status.Phase = corev1.PodRunning
	attached := podnet.Entry{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 7}}
	for name, test := range map[string]struct {
		record Record
		want   string
	}{
		"during the first ADD":        {Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{add}}, "outage DHCPServerSilent"},
		"on another network":          {Record{Pod: waitingPod(), NADKey: "default/dmz", Events: []Event{add, kubeletEvent(now)}}, ""},
		"after the start":             {Record{Pod: running, NADKey: "default/lan", Entry: attached, Events: []Event{add}}, ""},
		"a hot-plug fails":            {Record{Pod: running, NADKey: "default/lan", Events: []Event{add}}, "outage DHCPServerSilent"},
		"another hot-plug has failed": {Record{Pod: running, NADKey: "default/dmz", Events: []Event{eventAbout(t, "default/gone", evidence.Add{Error: "any"})}}, ""},
		"another plugin fails":        {Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{add, kubeletEvent(now.Add(time.Hour))}}, "outage FailedCreatePodSandBox"},
	} {
		if got := impactsOf(Recorded(test.record)); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
	if !eventAbout(t, "default/dmz", evidence.Add{Error: "later"}).Replaces(add) || kubeletEvent(now).Replaces(add) {
		t.Error("a pod must keep only its latest Event about an ADD")
	}
}

func TestLeaseElsewhereNarrowsTheCauses(t *testing.T) {
	relayed := unansweredOn(0, evidence.Unanswered{})
	relayed.DHCP.Unanswered.Router = layer3Router
	for _, test := range []struct {
		add           evidence.Add
		before, after string
	}{
		{unansweredOn(100, evidence.Unanswered{}), "wrong-vlan server-down no-address", "server-down no-address switch-port"},
		{relayed, "server-down wrong-scope return-route tunnel dropped-reply", "server-down wrong-scope tunnel dropped-reply"},
	} {
		views := siterules.NewViews(now, func(string) *podnet.NetConf { return nil })
		record := Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{eventAbout(t, "default/lan", test.add)}}
		causes := func() string {
			return causeNamesOf(GivenOtherNodes(record.Pod, record.NADKey, record.Events, Recorded(record), func() siterules.Views { return views })[0])
		}
		if got := causes(); got != test.before {
			t.Errorf("without any lease: got %q, want %q", got, test.before)
		}
		views.Add(healthy().Subject)
		if got := causes(); got != test.after {
			t.Errorf("with a lease on another node: got %q, want %q", got, test.after)
		}
	}
}

// TestOffersThatNeverArrive has a server that offers the node an address, while nothing reaches the pod.
func TestOffersThatNeverArrive(t *testing.T) {
	e := healthy()
	failing(e, evidence.StepAcquireLease, "no lease")
	e.Node.Add.DHCP = unansweredOn(100, evidence.Unanswered{AnsweringServer: dhcpServer}).DHCP
	f := Trace(now, *e, nil).Findings()[0]
	if f.Reason != podevent.NoDHCPOffer || strings.Contains(f.Message(), "ignores") || !strings.Contains(f.Message(), lostOffer.Text) {
		t.Errorf("got %+v", f)
	}
	if !strings.Contains(f.Advice(), "server's log") || !strings.Contains(f.Advice(), deleteFormerLease) {
		t.Errorf("the remedy lacks the server's log or a former lease: %s", f.Advice())
	}
}

func TestRefusedPortIsNoFaultOfOVN(t *testing.T) {
	for _, step := range []string{evidence.StepAwaitGrant, evidence.StepAwaitOVN} {
		e := healthy()
		failing(e, step, "the pod needs a MAC address of its own")
		e.Node.Add.Reason = podevent.MACAddressInUse
		e.Node.Add.ReportedOnPod = true
		got := Trace(now, *e, nil).Findings()
		if impactsOf(got) != "outage MACAddressInUse" || !strings.Contains(got[0].Advice(), "strategy.type") {
			t.Errorf("at step %q: got %+v", step, got)
		}
	}
}

func TestPodWithoutAnyAddIsNotStarting(t *testing.T) {
	for want, change := range map[string]func(*corev1.Pod){
		"":                    func(pod *corev1.Pod) { pod.Status.StartTime = &metav1.Time{Time: now.Add(-time.Minute)} },
		"has not created":     func(pod *corev1.Pod) { pod.Status.StartTime = &metav1.Time{Time: now.Add(-longestStart)} },
		"hostNetwork":         func(pod *corev1.Pod) { pod.Spec.HostNetwork = true },
		"is running without ": func(pod *corev1.Pod) { pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: "10.244.0.7"} },
	} {
		e := healthy()
		failing(e, "", "")
		e.Node.Add = nil
		e.Subject.Status = corev1.PodStatus{Phase: corev1.PodPending}
		change(e.Subject)
		listed := OfRelatedObjects(e.Subject, e.NADKey, RelatedObjects{LacksEntry: true, Now: now}, nil)
		if want == "" {
			if len(listed) > 0 {
				t.Errorf("a pod that is starting has %+v", listed)
			}
			continue
		}
		for _, got := range [][]finding.Finding{listed, Trace(now, *e, nil).Findings()} {
			if impactsOf(got) != "outage NotAttached" || !strings.Contains(got[0].Message(), want) {
				t.Errorf("got %+v, want %q", got, want)
			}
		}
	}
}

func TestKnownFaultsOfOVNStayOutOfFindings(t *testing.T) {
	e := healthy()
	e.Node.OVNVersion = "26.03.1"
	e.Node.UserspaceOVSVersion = "3.1.0"
	e.Controller.Policies = []evidence.Policy{{Name: "default/p", Isolates: []string{"Ingress"}}}
	got := Trace(now, *e, nil).Findings()
	if len(got) != 1 || len(got[0].Observations) != 1 {
		t.Errorf("got %+v, want only what the policy does", got)
	}
}

// TestForgedEventOfAnAdd puts a text into each field that can hold one.
func TestForgedEventOfAnAdd(t *testing.T) {
	text := strings.Repeat("tenant-text ", 250)
	addr := netip.MustParseAddr("fe80::1").WithZone(text)
	cutOff := func(u *evidence.Unanswered, message, causes string) {
		u.CutOff.Reason, u.CutOff.Message, u.CutOff.Causes = podevent.SiteUnreachable, message, causes
	}
	for field, forge := range map[string]func(*evidence.Add, *evidence.Unanswered){
		"mac":             func(a *evidence.Add, _ *evidence.Unanswered) { a.MAC = text },
		"step":            func(a *evidence.Add, _ *evidence.Unanswered) { a.Step = text },
		"error":           func(a *evidence.Add, _ *evidence.Unanswered) { a.Error = text },
		"reason":          func(a *evidence.Add, _ *evidence.Unanswered) { a.Reason = text },
		"refusal":         func(a *evidence.Add, _ *evidence.Unanswered) { a.DHCP.Refusals, a.DHCP.Refusal = 1, text },
		"conflict":        func(a *evidence.Add, _ *evidence.Unanswered) { a.DHCP.Conflict = text },
		"mismatch":        func(a *evidence.Add, _ *evidence.Unanswered) { a.DHCP.Mismatch = text },
		"defects":         func(a *evidence.Add, _ *evidence.Unanswered) { a.DHCP.Defects = text },
		"physicalNetwork": func(_ *evidence.Add, u *evidence.Unanswered) { u.PhysicalNetworkName = text },
		"answeringServer": func(_ *evidence.Add, u *evidence.Unanswered) { u.AnsweringServer = addr },
		"router":          func(_ *evidence.Add, u *evidence.Unanswered) { u.Router.Server = addr },
		"cutOff.message":  func(_ *evidence.Add, u *evidence.Unanswered) { cutOff(u, text, "") },
		"cutOff.causes": func(_ *evidence.Add, u *evidence.Unanswered) {
			cutOff(u, "", strings.Repeat("switch-port,", 200)+"switch-port")
		},
	} {
		add := unansweredOn(10, evidence.Unanswered{})
		forge(&add, add.DHCP.Unanswered)
		got := Recorded(Record{Pod: waitingPod(), NADKey: "default/lan", Events: []Event{eventAbout(t, "default/lan", add)}})
		if len(got) != 1 || strings.Contains(got[0].Advice(), "tenant-text") || len(got[0].Message()) > 2*evidence.MaxAddText {
			t.Errorf("%s: got %+v", field, got)
		}
	}
}

func TestFullPoolGetsNoAdviceAboutPortfast(t *testing.T) {
	for _, hasOffer := range []bool{false, true} {
		e := healthy()
		if !hasOffer {
			e.Node.Servers.Servers = nil
		}
		e.Node.Reachability = nil
		a := attachmentOf(now, *e)
		a.add = &evidence.Add{Step: evidence.StepAcquireLease, Error: "no lease"}
		if got := a.addFailure().Advice(); strings.Contains(got, "portfast") != hasOffer || !strings.HasPrefix(got, "look for ") {
			t.Errorf("with an offer to the node: %t, the advice is %q", hasOffer, got)
		}
	}
}
