// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// newAuditorOfOnePort returns an Auditor that writes no rules, and a function that lets it follow a grant for its only attachment.
func newAuditorOfOnePort(t *testing.T) (*Auditor, func(*audit.Grant) state.Attachment) {
	log := slog.New(slog.DiscardHandler)
	records := cnitest.NewStore(t)
	a := state.Attachment{State: state.Live, ContainerID: "sandbox", IfName: "net1"}
	if err := records.Put(a.Key(), a); err != nil {
		t.Fatal(err)
	}
	filters := filter.New(state.Ports{Records: cnitest.NewStore(t)}, nil, log)
	u := New(Config{Attachments: records, Filters: filters, Nodes: NewNodes(), Reconciler: reconcile.New(records, log), Log: log})
	u.cfg.Reconciler.Register(u.Checks()...)
	t.Cleanup(func() { _ = u.cfg.Reconciler.Run(t.Context()) }) // The context has ended, so this only stops the queue.
	p := &port{}
	u.ports[a.Key()] = p
	return u, func(grant *audit.Grant) state.Attachment {
		p.entry.Grant = grant
		p.noteTracking(time.Now())
		if err := u.followMode(t.Context(), a); err != nil {
			t.Fatal(err)
		}
		a, _ = records.Get(a.Key())
		return a
	}
}

// TestPortIsGuardedBeforeNodesAreRead checks the order on which Run relies, since it wakes only the guarded ports.
func TestPortIsGuardedBeforeNodesAreRead(t *testing.T) {
	u, follow := newAuditorOfOnePort(t)
	var phases []state.AuditPhase
	u.cfg.Nodes.markNeeded = func() {
		for _, a := range u.cfg.Attachments.All() {
			phases = append(phases, a.Audit)
		}
	}
	follow(&audit.Grant{})
	if len(phases) == 0 || phases[0] != state.AuditGuarded {
		t.Errorf("the nodes were asked for in the phases %q", phases)
	}
}

func TestSteeringEndsLateAndReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, follow := newAuditorOfOnePort(t)
		u.cfg.Nodes.markSynced()
		var repeated int
		u.cfg.RepeatAnnouncements = func(string) { repeated++ }
		follow(&audit.Grant{})
		for i, tracked := range []*audit.Grant{{}, nil} {
			if follow(&audit.Grant{Untracked: true}).Untracked {
				t.Error("steering ends before OVN can have followed")
			}
			time.Sleep(untrackedDelay)
			if !follow(&audit.Grant{Untracked: true}).Untracked {
				t.Error("steering doesn't end")
			}
			if a := follow(tracked); a.Untracked || repeated != i+1 {
				t.Errorf("with the grant %+v, Untracked is %t after %d announcements", tracked, a.Untracked, repeated)
			}
		}
	})
}

// TestTurnedOffAuditorOpensNoPort runs checkReport before checkMode, while the record still has the phase that the previous
// daemon left in it.
func TestTurnedOffAuditorOpensNoPort(t *testing.T) {
	for _, isTurnedOff := range []bool{false, true} {
		a, pod, syncer := checktest.GuestAttached(t)
		a.Audit = state.AuditActive
		annotation, err := podnet.WithEntry("", a.NADKey, syncer.ExpectedEntry(a))
		if err != nil {
			t.Fatal(err)
		}
		pod.Annotations[podnet.Annotation], err = audit.GrantField.Write(annotation, a.NADKey, &audit.Grant{})
		if err != nil {
			t.Fatal(err)
		}
		records := syncer.Ports.Records
		u := New(Config{
			Attachments: records, Pods: syncer.Pods, IsTurnedOff: isTurnedOff,
			Drops:     drops.NewMonitor(drops.Config{Attachments: records, Lease: syncer.Ports.LeaseOf, OVNVersion: func() string { return "" }}),
			LearnMACs: learnNoMACs,
		})
		t.Cleanup(u.forgetAll)

		u.onPodUpdate(pod)(a)
		if _, err := u.report(t.Context(), a); err != nil {
			t.Fatal(err)
		}
		if isOpen := audit.Read(pod.Annotations[podnet.Annotation])[a.NADKey].IsActive(); isOpen == isTurnedOff {
			t.Errorf("with IsTurnedOff=%t, the annotation is %s", isTurnedOff, pod.Annotations[podnet.Annotation])
		}
	}
}

func learnNoMACs(ctx context.Context, _ string, _ sampler.MACTable, _ func(sampler.MACTable)) error {
	<-ctx.Done()
	return nil
}
