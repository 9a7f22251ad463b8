//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestServerOutageShowsBeforeAndAfterExpiry stops the server of a pod, and of a guest with a real DHCP client.
func TestServerOutageShowsBeforeAndAfterExpiry(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), 130*time.Second)
	w.must(err)
	pod := w.attachMember("default", "web", 0, nil).pod
	v := w.newVM("vm1", 0)
	w.bootGuestOnline(v)
	w.must(kea.Stop())
	end := w.leaseEnd(v)
	waitForBoth := func(texts ...string) {
		for _, p := range []*corev1.Pod{pod, v.pod} {
			t.Log(w.waitForReport(0, []string{"status", p.Name, w.sourceFlag, "-o", "wide"}, texts...))
		}
	}

	time.Sleep(time.Until(end) - 40*time.Second)
	waitForBoth("risk:" + podevent.DHCPRenewalUnanswered)
	time.Sleep(time.Until(end) + 10*time.Second)
	waitForBoth(" lost ", " "+podevent.DHCPLeaseLost, "has served this client before")
	t.Log(w.waitForReport(0, w.traceArgs(v.pod, 0), "FAILED", "the lease is lost"))

	w.must(kea.Start(t.Context()))
	w.waitForBoundLeases(2)
}

// TestRiskEndsSoonAfterServerReturns stops the server of twelve-hour leases, for which RFC 2131 would wait hours between attempts.
// The node holds both leases: a pod's, and that of a guest which OVN answers.
func TestRiskEndsSoonAfterServerReturns(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{LeaseTime: 12 * time.Hour, DNSMasqArgs: quickRenewalArgs}})
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": podnet.AnswerOVN}})
	w.must(w.PutNetwork(w.lan))
	pod := w.attachMember("default", "web", 0, nil).pod
	v := w.newVM("vm1", 0)
	w.must(w.Lab.DHCP.Stop())
	rebinding := time.Now().Add(30 * time.Second)
	for _, p := range []*corev1.Pod{pod, v.pod} {
		w.waitForReport(0, []string{"status", p.Name, w.sourceFlag}, "risk:"+podevent.DHCPRenewalUnanswered)
	}
	time.Sleep(time.Until(rebinding) + 30*time.Second) // The attempts at T2 have to fail too.

	w.must(w.Lab.DHCP.Start(t.Context()))
	w.waitForBoundLeases(2)
}

// waitForBoundLeases waits until status shows so many leases, and no problem with any.
func (w *world) waitForBoundLeases(count int) {
	w.t.Helper()
	w.eventually(func() string {
		if out := w.runReport(0, "status", w.sourceFlag); strings.Count(out, " bound ") != count || strings.Contains(out, "DHCP") {
			return "the outage is over, but status says:\n" + out
		}
		return ""
	})
}

// TestTrunkWithOnlyTaggedVLANsIsHealthy lets the lease expire that the ADD has got for the untagged network.
func TestTrunkWithOnlyTaggedVLANsIsHealthy(t *testing.T) {
	t.Parallel()
	w, _ := newBriefLeaseWorld(t)
	vlan := w.addSiteVLAN(10)
	v := w.startVM(w.machineWithTrunk("router", "vlan10"), 0)
	g := w.addGuest(v)
	w.must(g.LinkUp(t.Context()))
	w.leaseOnVLAN(g, v, vlan)

	w.waitForReport(0, w.traceArgs(v.pod, 0), "none is in use, but the guest uses the NIC's tagged VLANs", "the NIC has none of its own")
	if out := w.runReport(0, w.traceArgs(v.pod, 0)...); strings.Contains(out, "FAILED") {
		t.Errorf("the trace fails:\n%s", out)
	}
	if out := w.runReport(0, "status", w.sourceFlag, "--problems"); strings.Contains(out, v.pod.Name) {
		t.Errorf("the VM is listed:\n%s", out)
	}
	for _, e := range w.podEvents(v.pod) {
		if e.Type == corev1.EventTypeWarning {
			t.Errorf("the VM has the warning %s: %s", e.Reason, e.Message)
		}
	}
}
