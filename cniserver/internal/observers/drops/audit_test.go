// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func (n *testNode) setAudit(phase state.AuditPhase) {
	n.a.Audit = phase
	if err := n.cfg.Attachments.Put(n.a.Key(), n.a); err != nil {
		n.t.Fatal(err)
	}
	synctest.Wait()
}

func (n *testNode) wantFindings(when string, recent, traced int) {
	n.t.Helper()
	if got, shown := n.WouldDrop(n.a), n.TraceFindings(n.a); len(got) != recent || len(shown) != traced {
		n.t.Errorf("%s: got %v and %v, want %d and %d", when, got, shown, recent, traced)
	}
}

func TestFindingsAreNoProblems(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		n.send(packetFrom("198.51.100.1"), 60)
		n.want("in audit mode", 0, 0, "")
		n.wantFindings("at first", 1, 1)
		time.Sleep(2 * time.Hour)
		n.wantFindings("much later", 1, 1)
		n.setAudit(state.AuditGuarded)
		n.wantFindings("with Enforce", 0, 0)
		n.send(packetFrom("198.51.100.1"), 60)
		n.want("with Enforce", 1, 1, "198.51.100.1")
	})
}

func TestFindingOutlastsPartialGrant(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		for host := 20; host < 26; host++ {
			n.send(packetFrom(fmt.Sprint("192.0.2.", host)), 2)
		}
		if remedy := remedyIfFree(n.TraceFindings(n.a)[0]); !strings.Contains(remedy, `"addresses":"192.0.2.20-192.0.2.25"`) {
			t.Errorf("the grant doesn't cover all addresses: %s", remedy)
		}
		for host := 25; host >= 20; host-- {
			n.wantFindings(fmt.Sprint("before the grant for host ", host), 1, 1)
			n.locked(func() { n.lease = fmt.Sprintf("192.0.2.%d/24", host) })
		}
		n.wantFindings("after all grants", 0, 0)
	})
}

func TestRestoredFindingEndsWithItsGrant(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		n.send(packetFrom("192.0.2.20"), 10)
		before := n.WouldDrop(n.a)
		n.setAudit(state.AuditGuarded)
		time.Sleep(2 * time.Hour)
		n.setAudit(state.AuditActive)
		for reason, f := range before {
			if !n.RestoreFinding(n.a, reason, f) || !reflect.DeepEqual(n.WouldDrop(n.a), before) {
				t.Errorf("restored %+v, want %+v", n.WouldDrop(n.a), before)
			}
		}
		n.wantFindings("after the restart", 1, 1)
		n.locked(func() { n.lease = "192.0.2.20/24" })
		n.wantFindings("after the grant", 0, 0)
	})
}

// TestForgottenSenderKeepsFindingOpen allows every sender that a restarted daemon still knows.
func TestForgottenSenderKeepsFindingOpen(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		for host := range audit.MaxSamples + 1 {
			n.send(packetFrom(fmt.Sprint("192.0.2.", 20+host)), 1)
		}
		stored := n.WouldDrop(n.a)[string(dropreason.ForeignAddress)]
		n.ForgetFindings(n.a)
		n.RestoreFinding(n.a, string(dropreason.ForeignAddress), stored)
		for _, s := range stored.Samples {
			n.wantFindings("before the grant for "+s.Source.String(), 1, 1)
			n.locked(func() { n.lease = s.Source.String() + "/24" })
		}
		n.wantFindings("after these grants", 1, 0)
	})
}

func TestFindingDoesNotExpire(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		lastYear := time.Now().AddDate(-1, 0, 0)
		sample := audit.Sample{Frame: audit.Frame(packetFrom("192.0.2.20")), Activity: audit.Activity{First: lastYear, Last: lastYear}}
		n.RestoreFinding(n.a, string(dropreason.ForeignAddress), audit.Violation{First: lastYear, Last: lastYear, Samples: []audit.Sample{sample}})
		n.wantFindings("a year later", 1, 1)
	})
}

func TestEachSenderHasItsTimes(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		n.send(packetFrom("192.0.2.21"), 10)
		n.wantFindings("at night", 1, 1)
		time.Sleep(time.Hour)
		n.send(packetFrom("192.0.2.20"), 1)
		samples := n.WouldDrop(n.a)[string(dropreason.ForeignAddress)].Samples
		if len(samples) != 2 || samples[0].Last.Sub(samples[0].First) != 9*time.Second || time.Since(samples[1].First) != time.Second {
			t.Errorf("got %+v", samples)
		}
	})
}

func TestPausedSamplerSeesNotAll(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		n.notePause(n.a)
		during := n.SeesAllFindings(n.a)
		time.Sleep(pauseTime)
		if after := n.SeesAllFindings(n.a); during || !after {
			t.Errorf("got %t during the pause, and %t after it", during, after)
		}
	})
}

// TestGuestThatMayChooseIsNotSeen has a guest without a lease on a network with learn: all.
func TestGuestThatMayChooseIsNotSeen(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.setAudit(state.AuditActive)
		n.send(packetFrom("192.0.2.20"), 10)
		n.wantFindings("at first", 1, 1)
		guest := n.a
		guest.VM = "vm"
		guest.Watched = &state.GuestPort{}
		guest.Watched.State.Chooses = true
		if found, sees := n.WouldDrop(guest), n.SeesAllFindings(guest); len(found) != 1 || sees {
			t.Errorf("the findings are %v, and SeesAllFindings is %t", found, sees)
		}
		guest.Adoption = &podnet.Adoption{Granted: []podnet.AdoptedAddress{{Addr: netip.MustParsePrefix("192.0.2.30/24")}}}
		if reason, sees := n.portOf(guest).reasonFor(packetFrom("192.0.2.21")), n.SeesAllFindings(guest); reason != dropreason.ForeignAddress || !sees {
			t.Errorf("after an adoption, a second address has the reason %q, and SeesAllFindings is %t", reason, sees)
		}
	})
}
