// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// wantRecorded checks the reasons of the problems in a pod's entry for ns/net.
func (b *bench) wantRecorded(when, pod, want string) {
	b.t.Helper()
	synctest.Wait()
	var reasons []string
	for _, p := range entryproblem.Controller.Read(b.m.Pod("ns", pod).Annotations[podnet.Annotation])["ns/net"].Problems {
		reasons = append(reasons, p.Reason)
	}
	if got := strings.Join(reasons, " "); got != want {
		b.t.Errorf("%s: the entry of %s has problems %q, want %q", when, pod, got, want)
	}
}

func TestRecordedProblemsOutlastRestarts(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.do(func() { s.bindings[port1] = sbdb.Binding{} })
		b.pending.addAll()
		time.Sleep(2 * bindWithin)
		b.wantRecorded("while unbound", "p1", podevent.PortNotBound)
		b.stop()
		b.start()
		b.wantRecorded("right after a restart", "p1", podevent.PortNotBound)
		b.stop()
		s.do(func() { s.bindings[port1] = sbdb.Binding{Chassis: "n1", Hostname: "n1"} })
		b.start()
		b.wantRecorded("bound while no controller ran", "p1", "")
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

func TestAdviceEndsDuringRestart(t *testing.T) {
	ranges := "[{network: net, range: 192.0.2.1-192.0.2.9, subnet: 192.0.2.0/24, namespaces: [ns]}]"
	b := &bench{configure: func(cfg *Config, m *memory) {
		cfg.StaticRanges = ranges
		cfg.AnnotatePod = m.annotatePod
	}}
	b.run(t, func(b *bench) {
		b.wantRecorded("with a lease in a static range", "p1", podevent.StaticRangeMismatch)
		b.stop()
		ranges = ""
		b.start()
		b.wantRecorded("without the range", "p1", "")
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

func TestFamilyTurnedOffIsRecorded(t *testing.T) {
	withIPAM := func(fields string) string {
		return strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp",`+fields, 1)
	}
	dualStack, ipv6Only := withIPAM(`"ipv6":"auto"`), withIPAM(`"ipv4":"off","ipv6":"auto"`)
	for name, test := range map[string]struct {
		addresses, nad string
		works          bool
	}{
		"IPv4 was its only family": {"192.0.2.1/24", ipv6Only, false},
		"IPv6 was its only family": {"2001:db8::5/64", fixture.NAD, false},
		"it keeps IPv6":            {`192.0.2.1/24","2001:db8::5/64`, ipv6Only, true},
		"it keeps IPv4":            {`192.0.2.1/24","2001:db8::5/64`, fixture.NAD, true},
	} {
		pod := strings.Replace(fixture.Pod("p1", mac1, test.addresses), `"ipam_mode"`, `"dhcp":{"state":"bound","ipv6":true},"ipam_mode"`, 1)
		startWithSouthbound(t, func(b *bench, _ *southboundFake) {
			b.change(test.nad)
			b.wantRecorded(name, "p1", "IPFamilyTurnedOff")
			for _, p := range entryproblem.Controller.Read(b.m.Pod("ns", "p1").Annotations[podnet.Annotation])["ns/net"].Problems {
				if p.Advisory != test.works {
					t.Errorf("%s: advisory = %v, want %v", name, p.Advisory, test.works)
				}
			}
			b.change(dualStack)
			b.wantRecorded(name+", and the change is undone", "p1", "")
		}, dualStack, pod)
	}
}

func TestProblemsAreOfOneAttachment(t *testing.T) {
	second := `{"ns/net/1":{"mac_address":"0a:00:00:00:00:03","ip_addresses":["192.0.2.3/24"],"ipam_mode":"dhcp"},"ns/net":`
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		b.m.set(t, strings.Replace(fixture.Pod("p2", mac2, "192.0.2.1/24"), `{"ns/net":`, second, 1))
		b.wantRecorded("with another pod's address", "p2", podevent.AddressInUse)
		b.wantRecorded("while its address is contested", "p1", "")
		b.stop()
		for key, want := range map[string]int{"ns/net": 1, "ns/net/1": 0} {
			if got := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: "p2", NADKey: key}).Problems; len(got) != want {
				t.Errorf("trace gets %v for %s, want %d problems", got, key, want)
			}
		}
		b.m.remove("Pod", "ns/p1")
		b.start()
		b.wantRecorded("after the other pod has gone", "p2", "")
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

func TestRejectedRowsAreRecorded(t *testing.T) {
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		b.db.refuseGroup(rowgroup.KindPort)
		b.m.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
		b.wantRecorded("while rejected", "p1", podevent.NorthboundRefused)
		b.db.refuseNoGroup()
		time.Sleep(maxRetry)
		b.wantRecorded("after the retry", "p1", "")
	}, fixture.NAD)
}

func TestRejectedRowsAreOnlyARiskWhileThePortWorks(t *testing.T) {
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		b.db.setUp(t, port1, true)
		b.pending.addAll()
		synctest.Wait()
		b.db.refuseGroup(rowgroup.KindPort)
		for _, addr := range []string{"192.0.2.1/24", "192.0.2.2/24"} {
			b.m.set(t, strings.Replace(fixture.Pod("p1", mac1, addr), `"ipam_mode"`, `"dhcp":{"client_id":"00aa"},"ipam_mode"`, 1))
			time.Sleep(maxRetry)
			b.wantRecorded("while rejected", "p1", podevent.NorthboundRefused)
			for _, p := range entryproblem.Controller.Read(b.m.Pod("ns", "p1").Annotations[podnet.Annotation])["ns/net"].Problems {
				if hasSameAddress := addr == "192.0.2.1/24"; p.AtRisk != hasSameAddress {
					t.Errorf("with %s the problem is %+v", addr, p)
				}
			}
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

func TestOutageOfGatewaysIsRecorded(t *testing.T) {
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		b.setChassis("n1 one net", "n2 two other")
		b.wantRecorded("with one gateway node", "p1", "")
		b.setChassis("n2 two other")
		b.wantRecorded("with none", "p1", "NoGatewayNode")
		b.setChassis("n2 two net")
		b.wantRecorded("after the repair", "p1", "")
		b.change(nodeYAML("n2", "Unknown"))
		b.wantRecorded("while the node is not ready", "p1", "NoGatewayNode")
		b.change("- Node /n2")
		b.wantRecorded("while only its chassis is left", "p1", "NoGatewayNode")
		b.change(nodeYAML("n2", "True"))
		b.wantRecorded("when the node is back", "p1", "")
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"), fixture.Pod("p1", mac1, "192.0.2.10/24"))
}

// A queue of writes must not grow with each change of a fault, nor write what has stopped being true.
func TestOnlyPresentProblemsAreWritten(t *testing.T) {
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		b.setChassis("n2 two net")
		var writes atomic.Int32
		answers := make(chan struct{})
		b.stop()
		prepare := b.prepare
		b.prepare = func(l *loop, m *memory) {
			prepare(l, m)
			l.learning.annotate = func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
				writes.Add(1)
				<-answers
				return m.annotatePod(ctx, namespace, name, uid, annotation, change)
			}
		}
		b.start()
		for range 5 {
			b.setChassis("n2 two other")
			b.setChassis("n2 two net")
		}
		close(answers)
		b.wantRecorded("after the repair", "p1", "")
		b.wantRecorded("after the repair", "p2", "")
		if got := writes.Load(); got != 2 {
			t.Errorf("%d writes, want the one that was under way and its withdrawal", got)
		}
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"), fixture.Pod("p1", mac1, "192.0.2.10/24"), fixture.Pod("p2", mac2, "192.0.2.11/24"))
}

// An ADD decides by the facts of a rejection, which must not wait behind the reports of other pods.
func TestRejectionsHaveFactsAndOvertakeReports(t *testing.T) {
	startWithSouthbound(t, func(b *bench, _ *southboundFake) {
		slow := make(chan struct{})
		defer close(slow)
		b.stop()
		prepare := b.prepare
		b.prepare = func(l *loop, m *memory) {
			prepare(l, m)
			l.learning.annotate = func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
				if name == "p1" {
					<-slow
				}
				return m.annotatePod(ctx, namespace, name, uid, annotation, change)
			}
		}
		b.start()
		b.setChassis("n2 two other") // the report of this outage hangs
		b.m.set(t, fixture.Pod("p2", mac2, "192.0.2.10/24"))
		b.m.set(t, fixture.Pod("p3", mac1, "192.0.2.11/24"))
		synctest.Wait()
		holder := podevent.Holder{Namespace: "ns", Pod: "p1", Attachment: "ns/net"}
		for pod, want := range map[string]podevent.Fact{
			"p2": {Attachment: "ns/net", Address: netip.MustParseAddr("192.0.2.10"), Holder: holder},
			"p3": {Attachment: "ns/net", MAC: mac1, Holder: holder},
		} {
			got := entryproblem.Controller.Read(b.m.Pod("ns", pod).Annotations[podnet.Annotation])["ns/net"].Problems
			if len(got) == 0 || got[0].Fact != want {
				t.Errorf("%s has the problems %+v, want one with %+v", pod, got, want)
			}
		}
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"), fixture.Pod("p1", mac1, "192.0.2.10/24"))
}

func (s *southboundFake) HasVXLAN() (has, known bool) { return false, true }

// encapsFake is a southbound database that knows only its encapsulations.
type encapsFake struct {
	southbound
	vxlan, connected bool
}

func (e encapsFake) HasVXLAN() (has, known bool) { return e.vxlan, e.connected }

func TestKeyShortage(t *testing.T) {
	for _, test := range []struct {
		sb   encapsFake
		pods int
		want string
	}{
		{encapsFake{vxlan: true, connected: true}, 2045, ""},
		{encapsFake{vxlan: true, connected: true}, 2046, "only 2047 ports"},
		{encapsFake{connected: true}, 32765, ""},
		{encapsFake{connected: true}, 32766, "only 32767 ports"},
		{encapsFake{}, 32766, ""},
	} {
		l := &loop{learning: learningState{sb: test.sb}}
		got := l.keyShortage(test.pods)
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: keyShortage(%d) = %q, want %q", test.sb, test.pods, got, test.want)
		}
	}
}

// TestPortsWithoutBindingShareARound creates ports one after the other while ovn-northd is stopped.
func TestPortsWithoutBindingShareARound(t *testing.T) {
	l := &loop{state: derive.New(derive.Options{})}
	now := time.Now()
	for range 2 {
		began := now
		for _, pod := range []string{"a", "b", "c"} {
			l.tunnelKeyProblems(now, rowgroup.Port("default/lan", "default", pod))
			now = now.Add(time.Millisecond)
		}
		var ok bool
		now, ok = l.state.NextDue()
		if !ok || now.Sub(began) != bindWithin {
			t.Fatalf("the ports are checked again after %v (%t), want %v", now.Sub(began), ok, bindWithin)
		}
		l.state.BeginRound(now)
		if at, ok := l.state.NextDue(); ok {
			t.Fatalf("another round is due %v later, want one for all ports", at.Sub(now))
		}
	}
}
