// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestExplainSilence(t *testing.T) {
	attachments, err := state.Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := attachments.Put("neighbor", state.Attachment{State: state.Live, ContainerID: "neighbor", IfName: "net1"}); err != nil {
		t.Fatal(err)
	}
	fresh := &state.Add{Conf: &podnet.NetConf{}}
	restarted := &state.Add{Conf: &podnet.NetConf{}, Preferred: netip.MustParseAddr("192.0.2.9")}
	vm := &state.Add{Conf: &podnet.NetConf{}}
	vm.VM = "vm1"
	for want, test := range map[string]struct {
		add     *state.Add
		verdict sitereport.Verdict
		reason  string
	}{
		"(3) " + finding.SwitchPort.Text:                 {fresh, sitereport.Unknown, ""},
		"(1) " + finding.ServerDown.Text:                 {restarted, sitereport.Reachable, ""},
		"ipam.provide":                                   {vm, sitereport.Unknown, ""},
		"any wording":                                    {restarted, sitereport.Unreachable, podevent.SiteUnreachable},
		"no offer comes from 10.2.0.2 through the relay": {relayedAdd(), sitereport.Unknown, ""},
	} {
		m := managerWithRules(attachments)
		m.hooks.SiteOf = func(state.Attachment) (sitereport.Verdict, entryproblem.Problem) {
			return test.verdict, entryproblem.Problem{Reason: test.reason, Message: "any wording"}
		}
		var silence error = &dhcp.SilenceError{Discovers: 9, Requests: 5, Discarded: map[string]int{dhcpreply.ForAnotherClient: 16}}
		err := m.explainSilence(test.add, silence)
		f := assess.OfAdd(test.add.VM, evidence.Add{Step: evidence.StepAcquireLease, DHCP: ExchangeOf(test.add, err)})
		if !strings.Contains(f.Message(), want) {
			t.Errorf("got %q, want %q", f.Message(), want)
		}
		if err.Error() != f.Observations[0].Text+" ("+silence.Error()+")" || !errors.Is(err, silence) || WithoutConclusion(err) != silence {
			t.Errorf("got %q, want the first observation and the facts", err)
		}
		var refusal error = &dhcp.SilenceError{Discovers: 1, Requests: 1, NAKs: 1}
		if err := m.explainSilence(test.add, refusal); ExchangeOf(test.add, err).Unanswered != nil {
			t.Errorf("a server that refuses is called silent: %v", err)
		}
		var onlyOffers error = &dhcp.SilenceError{Discovers: 1, Requests: 7, Answers: 1}
		if err := m.explainSilence(test.add, onlyOffers); ExchangeOf(test.add, err).Unanswered != nil {
			t.Errorf("a server that makes offers is called silent: %v", err)
		}
		var lateOffers error = &dhcp.SilenceError{Discovers: 2, Requests: 7, Answers: 1, Discarded: map[string]int{"of unexpected type OFFER": 1, "from another server": 2}}
		if got := ExchangeOf(test.add, m.explainSilence(test.add, lateOffers)); got.Defects != "" {
			t.Errorf("further offers that arrive during the REQUEST count as defects: %s", got.Defects)
		}
		var defective error = &dhcp.SilenceError{Discovers: 3, Discarded: map[string]int{"without lease time": 3, dhcpreply.Malformed: 1}}
		if got := ExchangeOf(test.add, m.explainSilence(test.add, defective)); got.Unanswered != nil || got.Defects != "3 without lease time" {
			t.Errorf("offers without a lease time give %+v", got)
		}
	}
}

// managerWithRules returns a Manager that explains a silence as the daemon's does.
func managerWithRules(attachments *state.Store) *Manager {
	m := &Manager{attachments: attachments, hooks: &hooks.None().Add}
	m.hooks.ExplainSilence = func(vm string, add evidence.Add) string { return assess.OfAdd(vm, add).Observations[0].Text }
	return m
}

func relayedAdd() *state.Add {
	relay := &podnet.Relay{Server: "10.2.0.2", Address: "10.1.0.50/24", NextHop: "10.1.0.1"}
	return &state.Add{Conf: &podnet.NetConf{Subnets: "10.50.0.0/24", DHCP: podnet.IPAM{Relay: relay}}}
}
