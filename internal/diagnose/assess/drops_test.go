// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestDroppedFrames(t *testing.T) {
	tagged := evidence.Drop{Frames: 3, Cause: "tags are dropped", Remedy: "remove the tag", Samples: []evidence.Frame{{Protocol: "ARP", Tagged: true, VLAN: 20}}}
	for name, test := range map[string]struct {
		drops        []evidence.Drop
		vswitchError string
		want         string
	}{
		"an older node":     {nil, "", "an Event says"},
		"the Event is over": {[]evidence.Drop{}, "", "all in order"},
		"ended":             {[]evidence.Drop{{Ended: true}}, "", "all in order"},
		"present":           {[]evidence.Drop{tagged}, "", "remove the tag\nnothing has failed"},
		"beside a failure":  {[]evidence.Drop{tagged}, "it is down", "on VLAN 20"},
	} {
		e := healthy()
		e.Events = []podevent.Problem{podevent.ParseProblem("ForeignMACDropped: network lan: grant stations")}
		e.Node.Drops = test.drops
		e.Node.VSwitchError = test.vswitchError
		if text := textOf(diagnose(now, *e)); !strings.Contains(text, test.want) {
			t.Errorf("%s: want %q:\n%s", name, test.want, text)
		}
	}
}

func TestNoGrantForLostLease(t *testing.T) {
	const leased = "10.1.192.20"
	history := entryproblem.DHCPHistory{Since: now, Address: netip.MustParseAddr(leased)}
	for source, wantGrant := range map[string]bool{leased: false, "10.1.192.21": true} {
		e := withNodeProblem(t, lost, entryproblem.Problem{Reason: podevent.DHCPLeaseLost, Message: "x", DHCP: history})
		node := withDropFrom(dropreason.ForeignAddress, source).Node
		node.Drops[0].Facts.Port.IsVM = true
		e.Node.Drops = node.Drops
		e.Node.Holders = node.Holders
		r := tracedAt(e, finding.PlaceDrops)
		hasGrant := slices.ContainsFunc(r.Remedies, func(r finding.Remedy) bool { return len(r.Changes) > 0 })
		if hasGrant != wantGrant || strings.Contains(r.Message(), "has lost its lease") == wantGrant {
			t.Errorf("frames from %s: got %q with the remedies %v, want a grant: %t", source, r.Message(), r.Remedies, wantGrant)
		}
	}
}

func TestDropsAreUnknownWithoutSampler(t *testing.T) {
	e := healthy()
	e.Node.Drops = []evidence.Drop{}
	e.Node.SamplingError = "too many open files"
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "unknown: too many open files") || strings.Contains(text, "none by port security") {
		t.Errorf("want the drops to be unknown:\n%s", text)
	}
}

func TestNoticeHasTheStepThatNeedsNoGrant(t *testing.T) {
	for reason, want := range map[dropreason.Reason]string{
		dropreason.VirtualMAC: "VRRP: remove use_vmac, use_vmac_addr and vmac_xmit_base",
		dropreason.ForeignMAC: "send from 02:00:00:00:00:01",
		dropreason.DHCPServer: "turn that service off",
	} {
		d := withDropFrom(reason, "10.1.192.9").Node.Drops[0]
		d.Samples[0].SourceMAC = "00:00:5e:00:01:33"
		d.Facts.Port.MAC = "02:00:00:00:00:01"
		d.Facts.Port.VirtualIPs = []netip.Addr{d.Samples[0].Source}
		if _, message := droprules.DropNotice(d); !strings.Contains(message, want) {
			t.Errorf("%s: got %q, want %q in it", reason, message, want)
		}
	}
}

func TestSampledDropsNeedAWorkingController(t *testing.T) {
	paused := func(e *evidence.Evidence) {
		e.Controller = nil
		e.ControllerError = context.DeadlineExceeded
	}
	for name, test := range map[string]struct {
		change    func(*evidence.Evidence)
		wantDoubt bool
	}{
		"in step":       {func(*evidence.Evidence) {}, false},
		"paused":        {paused, true},
		"no ovn-northd": {func(e *evidence.Evidence) { e.Controller.Dependencies = failingSince(dependency.Northd, true) }, true},
		"counted by a filter": {func(e *evidence.Evidence) {
			paused(e)
			e.Node.Drops = []evidence.Drop{{Frames: 3, Cause: "a filter drops them"}}
		}, false},
	} {
		e := withDropFrom(dropreason.ForeignAddress, "10.1.192.9")
		test.change(e)
		if got := tracedAt(e, finding.PlaceDrops).Message(); strings.Contains(got, mayHavePassed) != test.wantDoubt {
			t.Errorf("%s: got %q, want a doubt: %t", name, got, test.wantDoubt)
		}
	}
}

func TestDoubtedDropsAreNoOutage(t *testing.T) {
	e := withDropFrom(dropreason.ForeignAddress, "10.1.192.9")
	e.Node.Drops[0].Facts.Lasting = true
	e.Node.Drops[0].Facts.Port.HasAddress = false
	if got := Trace(now, *e, nil).Findings(); len(got) != 1 || got[0].Impact != finding.Outage {
		t.Fatalf("with a working controller, got %+v, want an outage", got)
	}
	e.Controller = nil
	e.ControllerError = context.DeadlineExceeded
	got := Trace(now, *e, nil).Findings()
	if len(got) != 2 || got[0].Reason != podevent.ControllerNotReady || got[1].Impact != finding.AtRisk {
		t.Errorf("with a paused controller, got %+v, want it first, and the drops as a risk", got)
	}
}
