// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

var ownAddr, ownGateway = netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("192.0.2.1")

func TestAwaitFlows(t *testing.T) {
	const installTimeout, addTimeout, never = 20 * time.Second, 45 * time.Second, time.Hour
	for name, test := range map[string]struct {
		// The flows give before and readErr until allowedAt. OVN serves other ADDs from othersFrom to othersUntil.
		before                             outcome.Result
		readErr                            error
		allowedAt, othersFrom, othersUntil time.Duration
		// spent is how much of its time the ADD has used before the wait.
		spent                             time.Duration
		isBusy, lacksOVNController, hangs bool

		want   newaddress.Outcome
		endsAt time.Duration
	}{
		"allowed at once":               {want: newaddress.Use},
		"allowed late":                  {before: outcome.Failed, allowedAt: 15 * time.Second, want: newaddress.Use, endsAt: 15 * time.Second},
		"never allowed":                 {before: outcome.Failed, allowedAt: never, want: newaddress.Fail, endsAt: installTimeout},
		"only others are served":        {before: outcome.Failed, allowedAt: never, othersUntil: never, want: newaddress.Fail, endsAt: installTimeout},
		"busy":                          {before: outcome.Failed, allowedAt: never, othersUntil: never, isBusy: true, want: newaddress.StartUnconfirmed, endsAt: installTimeout},
		"busy, with a long pause":       {before: outcome.Failed, allowedAt: never, othersFrom: 35 * time.Second, othersUntil: never, isBusy: true, want: newaddress.StartUnconfirmed, endsAt: 35 * time.Second},
		"busy, and OVN stops":           {before: outcome.Failed, allowedAt: never, othersUntil: 3 * time.Second, isBusy: true, want: newaddress.Fail, endsAt: addTimeout},
		"busy, late in the ADD":         {before: outcome.Failed, allowedAt: never, othersUntil: never, isBusy: true, spent: 30 * time.Second, want: newaddress.StartUnconfirmed, endsAt: 10 * time.Second},
		"idle, late in the ADD":         {before: outcome.Failed, allowedAt: never, othersUntil: never, spent: 30 * time.Second, want: newaddress.Fail, endsAt: 15 * time.Second},
		"a slow read, late in a burst":  {hangs: true, isBusy: true, spent: 41 * time.Second, want: newaddress.Use, endsAt: 2 * time.Second},
		"no flows":                      {allowedAt: never, want: newaddress.Use},
		"no flows, no ovn-controller":   {allowedAt: never, lacksOVNController: true, want: newaddress.Fail, endsAt: installTimeout},
		"ovs-vswitchd is down":          {readErr: errors.New("refused"), allowedAt: never, want: newaddress.Fail, endsAt: installTimeout},
		"ovs-vswitchd is slow, a burst": {readErr: errors.New("timed out"), allowedAt: never, isBusy: true, want: newaddress.Use},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				o := &ovnWaiter{timeout: installTimeout, isNodeBusy: func() bool { return test.isBusy }}
				o.readFlows = func(ctx context.Context, _ state.Attachment, _ netip.Addr) (vswitch.AddressFlows, error) {
					if test.hangs {
						<-ctx.Done()
						return vswitch.AddressFlows{}, ctx.Err()
					}
					if now := time.Since(began); now >= test.othersFrom && now < test.othersUntil {
						o.noteProgress()
					}
					if time.Since(began) >= test.allowedAt {
						return vswitch.AddressFlows{Allowed: outcome.Passed}, nil
					}
					return vswitch.AddressFlows{Allowed: test.before}, test.readErr
				}
				dependencies := new(dependency.List)
				if test.lacksOVNController {
					dependencies.Track(dependency.OVNController).Report(errors.New("refused"))
				}
				ctx, cancel := context.WithTimeout(dependency.NewContext(t.Context(), dependencies), addTimeout-test.spent)
				defer cancel()
				q := (&Attacher{ovn: o}).newInquiry(newaddress.Published, state.Attachment{}, dhcp.Lease{Addr: netip.PrefixFrom(ownAddr, 24)})
				q.facts.IsVM, q.facts.NeedsFlows = true, true
				if got := q.decide(ctx); got.Outcome != test.want {
					t.Errorf("got %+v, want the outcome %v", got, test.want)
				}
				if took := time.Since(began); took < test.endsAt || took > test.endsAt+newaddress.LongestFlowPause {
					t.Errorf("the wait took %v, want %v", took, test.endsAt)
				}
			})
		})
	}
}

func TestWhichNextHopHasToAnswer(t *testing.T) {
	addr := netip.PrefixFrom(ownAddr, 24)
	for name, test := range map[string]struct {
		lease dhcp.Lease
		want  netip.Addr
	}{
		"a gateway":                  {dhcp.Lease{Addr: addr, Gateway: ownGateway}, ownGateway},
		"a gateway that serves DHCP": {dhcp.Lease{Addr: addr, Gateway: ownGateway, Server: ownGateway}, ownGateway},
		"no gateway":                 {lease: dhcp.Lease{Addr: addr}},
		"only a DHCP server":         {lease: dhcp.Lease{Addr: addr, Server: ownGateway}},
	} {
		if got := hopOnRoutedSubnet(test.lease); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestWhatConfirmsAnAddress(t *testing.T) {
	silent := state.Unconfirmed{Addr: ownAddr, NextHop: ownGateway}
	dropped := state.Unconfirmed{Addr: ownAddr, NextHop: ownGateway, IsDropped: true}
	allowed := vswitch.AddressFlows{Allowed: outcome.Passed}
	for name, test := range map[string]struct {
		before state.Unconfirmed
		flows  vswitch.AddressFlows
		heard  bool
		want   state.Unconfirmed
	}{
		"the flows alone":              {dropped, allowed, false, silent},
		"the flows, without a gateway": {state.Unconfirmed{Addr: ownAddr, IsDropped: true}, allowed, false, state.Unconfirmed{}},
		"a packet":                     {silent, vswitch.AddressFlows{Allowed: outcome.Passed, HasReceived: true}, false, state.Unconfirmed{}},
		"the flows and the probes":     {silent, allowed, true, state.Unconfirmed{}},
		"the probes alone":             {silent, vswitch.AddressFlows{Allowed: outcome.Failed}, true, dropped},
	} {
		if got := stillUnconfirmed(test.before, test.flows, test.heard); got != test.want {
			t.Errorf("%s: got %#v, want %#v", name, got, test.want)
		}
	}
}
