// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const installTimeout = 20 * time.Second

var (
	began            = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	ownMAC, otherMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	leased           = netip.MustParsePrefix("192.0.2.10/24")
	gateway          = netip.MustParseAddr("192.0.2.1")
)

// podAt returns the facts of a pod on a localnet network, at the beginning of a stage.
func podAt(stage Stage) Facts {
	return Facts{
		Stage: stage, Now: began, Since: began, Deadline: began.Add(installTimeout), TimeLeft: time.Minute,
		Addr: leased, Server: gateway, HasOutsideHosts: true, NeedsProbe: stage == BeforePort || stage == Leased,
		Workload: Workload{MAC: ownMAC, HasLease: true, MayDecline: stage >= Leased, NeedsFlows: true, Gateway: gateway},
	}
}

// A change adds a fact. The changes of a case are applied in order, so those that record an answer use the time that after has set.
type change func(*Facts)

func after(d time.Duration) change { return func(f *Facts) { f.Now = began.Add(d) } }

func onOverlay(offered string) change {
	return func(f *Facts) {
		f.HasOutsideHosts, f.NeedsProbe = false, false
		f.Router, f.Addr = netip.PrefixFrom(gateway, 24), netip.MustParsePrefix(offered)
	}
}

func answered(mac net.HardwareAddr, kind HostKind) change {
	return func(f *Facts) {
		f.Host = Host{At: f.Now, HasReply: true, MAC: mac, Kind: kind, IsProxy: Answer{kind != UnaskedKind, probe.No}}
	}
}

func rejected(holder Holder) change {
	return func(f *Facts) {
		f.NextHop.IsAsked = true
		f.Report = Report{At: f.Now, Rejection: new(podapi.Rejection), Holder: holder}
	}
}

func guestWithLease(left time.Duration, renewal podnet.GuestRenewal) Holder {
	status := podnet.DHCPStatus{State: podnet.StateBound, Server: gateway, Expires: began.Add(left), Renewal: renewal}
	return Holder{Guest: podnet.Entry{Addrs: []netip.Prefix{leased}, DHCP: status}}
}

func flows(allowed outcome.Result) change {
	return func(f *Facts) {
		f.NextHop = NextHop{IsAsked: true, At: began}
		f.Flows = Flows{Reads: 1, At: f.Now, Allowed: allowed}
	}
}

func TestDecide(t *testing.T) {
	const second = time.Second
	var (
		vm          change = func(f *Facts) { f.IsVM, f.MayDeclineLater, f.Gateway = true, true, netip.Addr{} }
		fixed       change = func(f *Facts) { f.MayDecline, f.MayDeclineLater = false, false }
		noOffer     change = func(f *Facts) { f.Addr = netip.Prefix{} }
		askedOnce   change = func(f *Facts) { f.IsOfferAsked = true }
		askedAgain  change = func(f *Facts) { f.IsOfferByClientIDAsked = true }
		probed      change = func(f *Facts) { f.NeedsProbe = true }
		silent      change = func(f *Facts) { f.Host.At = f.Now }
		polling     change = func(f *Facts) { f.NextHop.IsAsked = true }
		hopIsSilent change = func(f *Facts) { f.NextHop = NextHop{IsAsked: true, At: f.Now} }
		problems    change = func(f *Facts) { f.Entry = Entry{HasProblems: true, Version: 1} }
		clone       change = func(f *Facts) { f.Report.Rejection.MayShareLease = true }
		busy        change = func(f *Facts) { f.Node.IsBusy, f.Node.IsProgressing = true, true }
	)
	leasedByMAC := func(a probe.Answer) change { return func(f *Facts) { f.LeasedByMAC = Answer{true, a} } }
	fellSilent := func(nextHop Answer) change {
		return func(f *Facts) { f.Host = Host{At: f.Now, HasReply: true, Former: otherMAC, NextHopAnswers: nextHop} }
	}
	pool := func(a probe.Answer) change { return func(f *Facts) { f.HasPool = Answer{true, a} } }
	until := func(d time.Duration, why Reason) Decision { return wait(began.Add(d), why) }
	decline := func(why Reason) Decision { return Decision{Outcome: Decline, Reason: why} }
	unconfirmed := func(why Reason) Decision { return Decision{Outcome: StartUnconfirmed, Reason: why} }
	refused := guestWithLease(time.Minute, podnet.GuestRenewal{Ending: "refusal"})
	expired := guestWithLease(-time.Minute, podnet.GuestRenewal{})
	type changes = []change
	for name, test := range map[string]struct {
		stage   Stage
		changes changes
		want    Decision
	}{
		"a chosen MAC address":                {BeforePort, changes{noOffer}, ask(AskOffer)},
		"a switch that drops the question":    {BeforePort, changes{noOffer, askedOnce, askedAgain}, use()},
		"a server that pings a free address":  {BeforePort, changes{noOffer, askedOnce}, ask(AskOfferByClientID)},
		"an offer of a free address":          {BeforePort, changes{silent}, ask(AskOfferByClientID)},
		"an offer to the MAC address":         {BeforePort, nil, ask(AskHost)},
		"a MAC address that is free":          {BeforePort, changes{askedAgain, silent}, use()},
		"another host at the offered address": {BeforePort, changes{askedAgain, answered(otherMAC, UnaskedKind)}, use()},
		"a host with the MAC address":         {BeforePort, changes{answered(ownMAC, UnaskedKind)}, ask(AskKind)},
		"a predecessor with the MAC address":  {BeforePort, changes{answered(ownMAC, WorkloadWithAddress)}, use()},
		"a file server, at first":             {BeforePort, changes{answered(ownMAC, OutsideHost)}, until(second, 0)},
		"a file server, a second later":       {BeforePort, changes{after(second), answered(ownMAC, OutsideHost)}, fail(HostHasMAC)},
		"a file server behind snooping":       {Offered, changes{probed, after(second), answered(ownMAC, UnaskedKind)}, fail(HostHasMAC)},

		"a port without problems":        {AwaitingPort, nil, until(installTimeout, 0)},
		"a port with a new problem":      {AwaitingPort, changes{problems}, until(second, 0)},
		"a port with a lasting problem":  {AwaitingPort, changes{problems, after(second)}, ask(AskReport)},
		"a running pod's MAC address":    {AwaitingPort, changes{after(second), rejected(Holder{})}, fail(Rejected)},
		"an ending pod's MAC address":    {AwaitingPort, changes{after(second), rejected(Holder{State: Leaving})}, until(2*second, HolderLeaving)},
		"an ending pod, at the deadline": {AwaitingPort, changes{after(installTimeout), rejected(Holder{State: Leaving})}, use()},

		"an offer on localnet":          {Offered, nil, use()},
		"an offer that fits an overlay": {Offered, changes{onOverlay("192.0.2.10/24")}, use()},
		"an offer without a mask":       {Offered, changes{onOverlay("192.0.2.10/32")}, use()},
		"a mask that is too short":      {Offered, changes{onOverlay("192.0.2.10/8")}, fail(WrongMask)},
		"a mask that is too long":       {Offered, changes{onOverlay("192.0.2.10/25")}, fail(WrongMask)},
		"the router's address":          {Offered, changes{onOverlay("192.0.2.1/24")}, fail(AddressOfRouter)},
		"another subnet":                {Offered, changes{onOverlay("192.0.3.10/16")}, fail(OutsideSubnet)},
		"a wrong mask without an offer": {Leased, changes{onOverlay("192.0.2.10/8")}, fail(WrongMask)},

		"a new lease":                       {Leased, nil, ask(AskHost)},
		"an older sandbox's lease":          {Leased, changes{func(f *Facts) { f.NeedsProbe = false }}, use()},
		"a free address":                    {Leased, changes{silent}, use()},
		"a probe that can't be sent":        {Leased, changes{silent, func(f *Facts) { f.Host.Err = errors.New("no port") }}, fail(Unprobed)},
		"a switch with an old entry":        {Leased, changes{answered(nil, UnaskedKind)}, use()},
		"a host that answers":               {Leased, changes{answered(otherMAC, UnaskedKind)}, ask(AskProxy)},
		"proxy ARP":                         {Leased, changes{answered(otherMAC, UnaskedKind), func(f *Facts) { f.Host.IsProxy = Answer{true, probe.Yes} }}, ask(AskHost)},
		"pods that can't be listed":         {Leased, changes{answered(otherMAC, UnreadableKind)}, fail(Unprobed)},
		"a printer, at first":               {Leased, changes{answered(otherMAC, OutsideHost)}, until(second, 0)},
		"a printer, a second later":         {Leased, changes{after(second), answered(otherMAC, OutsideHost)}, decline(HostHasAddress)},
		"a host that has stopped answering": {Leased, changes{fellSilent(Answer{})}, ask(AskNextHopAnswers)},
		"a host that is gone":               {Leased, changes{fellSilent(Answer{true, probe.Yes})}, use()},
		"the same without a next hop":       {Leased, changes{fellSilent(Answer{true, probe.Unknown})}, use()},
		"a node that has lost its VLAN":     {Leased, changes{fellSilent(Answer{true, probe.No})}, fail(Unprobed)},
		"the same for a chosen MAC address": {BeforePort, changes{fellSilent(Answer{true, probe.No})}, fail(Unprobed)},
		"a proxy that the probe ignores":    {Leased, changes{fellSilent(Answer{}), func(f *Facts) { f.Host.WasProxy = true }}, use()},
		"a second printer":                  {Leased, changes{answered(otherMAC, OutsideHost), func(f *Facts) { f.Declined = leased.Addr().Prev() }}, decline(HostHasAddress)},
		"a printer at the required address": {Leased, changes{fixed, after(second), answered(otherMAC, OutsideHost)}, fail(HostHasAddress)},
		"a workload that has the address":   {Leased, changes{answered(otherMAC, WorkloadWithAddress)}, use()},
		"a guest with an open port":         {Leased, changes{after(second), answered(otherMAC, WorkloadWithoutAddress)}, decline(HostHasAddress)},
		"a guest that answers for many":     {Leased, changes{after(second), answered(otherMAC, WorkloadWithoutAddress), func(f *Facts) { f.Host.HasCausedDecline = true }}, use()},

		"a published address":              {Published, nil, ask(AskNextHop)},
		"a slow OVN":                       {Published, changes{func(f *Facts) { f.Node.InstallTime = 40 * time.Millisecond }}, until(10*time.Millisecond, 0)},
		"requests without a reply yet":     {Published, changes{polling}, until(installTimeout, 0)},
		"a next hop that answers":          {Published, changes{problems, func(f *Facts) { f.NextHop = NextHop{true, began, true} }}, use()},
		"a reply to the probe":             {Published, changes{answered(otherMAC, UnaskedKind), polling, after(second)}, ask(AskReport)},
		"a running pod's address":          {Published, changes{after(second), rejected(Holder{})}, decline(Rejected)},
		"a running pod's required address": {Published, changes{fixed, after(second), rejected(Holder{})}, fail(Rejected)},
		"an ending pod's address":          {Published, changes{after(second), rejected(Holder{State: Leaving})}, until(2*second, HolderLeaving)},
		"a pod that doesn't end":           {Published, changes{after(installTimeout), rejected(Holder{State: Leaving})}, decline(Rejected)},
		"a controller that lags":           {Published, changes{after(installTimeout), rejected(Holder{State: Gone})}, fail(HolderYielding)},
		"a refused guest that is silent":   {Published, changes{after(second), rejected(refused)}, until(2*second, HolderYielding)},
		"a refused guest that answers":     {Published, changes{answered(otherMAC, UnaskedKind), after(second), rejected(refused), pool(probe.Yes)}, decline(Rejected)},
		"a guest whose node is cut off":    {Published, changes{after(second), rejected(expired)}, ask(AskPool)},
		"the same with a pool":             {Published, changes{after(second), rejected(expired), pool(probe.Yes)}, decline(Rejected)},
		"the same without a pool":          {Published, changes{after(second), rejected(expired), pool(probe.No)}, until(2*second, HolderYielding)},
		"a guest after a server's outage":  {Published, changes{after(second), rejected(expired), func(f *Facts) { f.Report.Holder.HasServerJustReturned = true }}, until(2*second, HolderYielding)},
		"an expired required address":      {Published, changes{fixed, after(second), rejected(expired)}, until(2*second, HolderYielding)},
		"a silent next hop":                {Published, changes{hopIsSilent}, until(second, 0)},
		"a report that can't be read":      {Published, changes{hopIsSilent, after(second), func(f *Facts) { f.Report = Report{At: f.Now, Err: errors.New("down")} }}, fail(Unreadable)},
		"no rejection":                     {Published, changes{hopIsSilent, after(second), func(f *Facts) { f.Report.At = f.Now }}, ask(AskFlows)},
		"flows, but a silent gateway":      {Published, changes{flows(outcome.Passed)}, unconfirmed(NextHopSilent)},
		"flows, and no gateway":            {Published, changes{flows(outcome.Passed), func(f *Facts) { f.Gateway = netip.Addr{} }}, use()},
		"flows that drop the address":      {Published, changes{flows(outcome.Failed)}, until(firstFlowPause, 0)},
		"flows that drop it for good":      {Published, changes{after(installTimeout), flows(outcome.Failed)}, fail(Dropped)},
		"the same on a busy node":          {Published, changes{busy, after(installTimeout), flows(outcome.Failed)}, unconfirmed(Dropped)},
		"the end of the ADD":               {Published, changes{func(f *Facts) { f.IsOutOfTime = true }}, fail(OutOfTime)},
		"a VM":                             {Published, changes{vm, answered(nil, UnaskedKind)}, ask(AskFlows)},
		"a VM and a holder that answers":   {Published, changes{vm, answered(otherMAC, UnaskedKind), after(second), rejected(Holder{}), pool(probe.Yes)}, decline(Rejected)},
		"a VM that gets the address again": {Published, changes{vm, answered(otherMAC, UnaskedKind), rejected(Holder{}), func(f *Facts) { f.Declined = leased.Addr() }}, use()},
		"a VM that gets no other address":  {Published, changes{vm, answered(otherMAC, UnaskedKind), after(second), rejected(Holder{}), pool(probe.No)}, use()},
		"a VM and a holder that is ending": {Published, changes{vm, answered(otherMAC, UnaskedKind), after(second), rejected(Holder{State: Leaving})}, use()},
		"a VM with a problem":              {Published, changes{vm, problems}, use()},
		"a VM that can't change later":     {Published, changes{vm, fixed, answered(otherMAC, UnaskedKind)}, until(second, 0)},

		"a problem after the ADD":       {Running, nil, ask(AskReport)},
		"too many DECLINEs":             {Running, changes{fixed}, use()},
		"a rejection that is withdrawn": {Running, changes{func(f *Facts) { f.Report.At = f.Now }}, use()},
		"a rejected lease":              {Running, changes{rejected(Holder{})}, decline(Rejected)},
		"an unconfirmed migrated lease": {Running, changes{rejected(Holder{}), func(f *Facts) { f.IsRenewalUnanswered = true }}, until(time.Minute, ServerSilent)},
		"a holder that is ending":       {Running, changes{rejected(Holder{State: Leaving})}, until(second, HolderLeaving)},
		"a holder that doesn't end":     {Running, changes{rejected(Holder{State: Leaving}), func(f *Facts) { f.LeavingSince = began.Add(-DecisionTime) }}, decline(Rejected)},
		"a holder whose daemon is down": {Running, changes{rejected(expired)}, until(second, HolderYielding)},
		"a clone":                       {Running, changes{rejected(Holder{}), clone}, ask(AskLeasedByMAC)},
		"a clone with its own lease":    {Running, changes{rejected(Holder{}), clone, leasedByMAC(probe.Yes)}, decline(Rejected)},
		"a clone with the same lease":   {Running, changes{rejected(Holder{}), clone, leasedByMAC(probe.No)}, use()},
		"a clone and a silent server":   {Running, changes{rejected(Holder{}), clone, leasedByMAC(probe.Unknown)}, until(time.Minute, ServerSilent)},
	} {
		f := podAt(test.stage)
		for _, change := range test.changes {
			change(&f)
		}
		if got := Decide(f); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
