// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// site answers the questions of a check.
type site struct {
	// guest is the guest's answer for its address.
	guest                      probe.Answer
	isGone, migrates, hasRival bool
	// nakFrom is the server that refuses every request. Without one, the requests get an ACK unless isSilent is set.
	nakFrom  netip.Addr
	isSilent bool
}

func (s site) IsGuestGone(state.Attachment) bool { return s.isGone }

func (s site) MayHaveMigrated(context.Context, state.Attachment, dhcp.Lease) bool { return s.migrates }

func (s site) RenewLease(ctx context.Context, _ state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	return r.Lease, s.renew(ctx)
}

func (s site) renew(ctx context.Context) error {
	switch {
	case s.nakFrom.IsValid():
		dhcpreply.Report(ctx, dhcpreply.Reply{Server: s.nakFrom})
		return dhcp.ErrRefused
	case s.isSilent:
		return rawlink.ErrNoAnswer
	}
	return nil
}

func (s site) FindOtherHost(context.Context, state.Attachment, net.HardwareAddr, netip.Addr) probe.Presence {
	if s.hasRival {
		return probe.Presence{Answer: probe.Yes}
	}
	return probe.Presence{Answer: probe.No}
}

// AskServerAsStranger finds the lease's own server silent.
func (s site) AskServerAsStranger(context.Context, state.Attachment, netip.Addr, int) probe.Answer {
	return probe.No
}

func (s site) checker(t *testing.T, at time.Time) Checker {
	now := func() time.Time { return at }
	askGuest := func(context.Context, probe.GuestQuestion) (probe.Answers, error) {
		return probe.Answers{leased: s.guest}, nil
	}
	return Checker{Asker: s, AskGuest: askGuest, Attachments: cnitest.NewStore(t), Servers: dhcpservers.NewTable(now), Now: now, Log: slog.New(slog.DiscardHandler)}
}

func guestOf(kind state.AddressKind) (a state.Attachment) {
	a.VM = "vm"
	a.SetAddressKind(kind)
	return a
}

// TestRun names the results as the table in the package's comment does.
func TestRun(t *testing.T) {
	overdue, unused := bound().plus(time.Hour), probed().plus(time.Hour)
	for name, test := range map[string]struct {
		at   moment
		site site
		want string
	}{
		"an ACK":                       {bound(), site{}, "renewed"},
		"a silent server":              {bound(), site{isSilent: true}, "kept"},
		"a NAK":                        {bound(), site{nakFrom: ownServer}, "refused"},
		"another server's NAK":         {bound(), site{nakFrom: otherServer}, "kept"},
		"another host":                 {overdue, site{isSilent: true, hasRival: true}, "conflict"},
		"a learned address":            {learned().after(watcher.Discover{}), site{guest: probe.Yes}, "kept"},
		"a silent guest":               {unused, site{}, "unused"},
		"a silent guest that migrates": {unused, site{migrates: true}, ""},
		"a guest that has stopped":     {overdue, site{isGone: true}, "unused"},
		"a guest that has migrated":    {overdue, site{isGone: true, migrates: true}, ""},
		"a NAK before the switchover":  {bound(), site{nakFrom: ownServer, migrates: true}, "refused"},
	} {
		var client Client
		var got string
		m := test.at
		client.Follow(m.now, &m.State)
		client.Begin(m.now, m.State, nil, func(c *Check) context.CancelFunc {
			switch result := test.site.checker(t, m.now).Run(t.Context(), guestOf(state.GuestDHCP), c).(type) {
			case watcher.Renewed:
				got = "renewed"
			case watcher.Kept:
				got = "kept"
			case watcher.RenewalEnded:
				got = map[watcher.Ending]string{watcher.EndedByRefusal: "refused", watcher.EndedByConflict: "conflict", watcher.EndedByGuest: "unused"}[result.Why]
			}
			return nil
		})
		if got != test.want {
			t.Errorf("%s: got the result %q, want %q", name, got, test.want)
		}
	}
}

func TestRunAnswered(t *testing.T) {
	const half = 30 * time.Minute
	given := podapi.GuestLeaseTime(bound().Lease)
	for name, test := range map[string]struct {
		age        time.Duration
		wasRefused bool
		site       site
		isLost     bool
		// refusedUntil is the age at which a refused lease is to end.
		refusedUntil time.Duration
	}{
		"a routine renewal doesn't depend on the guest": {age: half, site: site{isGone: true, hasRival: true}, refusedUntil: never},
		"a silent server":                  {age: time.Hour, site: site{isSilent: true}, refusedUntil: never},
		"a NAK":                            {age: half, site: site{nakFrom: ownServer}, refusedUntil: time.Hour},
		"a NAK at the expiry":              {age: time.Hour, site: site{nakFrom: ownServer}, refusedUntil: time.Hour + given},
		"another server's NAK":             {age: half, site: site{nakFrom: otherServer}, refusedUntil: time.Hour},
		"a further NAK":                    {age: half, wasRefused: true, site: site{nakFrom: ownServer}, refusedUntil: time.Hour},
		"a refused address has a rival":    {age: half, wasRefused: true, site: site{nakFrom: ownServer, hasRival: true}, isLost: true, refusedUntil: never},
		"a refused lease expires":          {age: time.Hour, wasRefused: true, site: site{isSilent: true}, isLost: true, refusedUntil: never},
		"the guest is gone at the expiry":  {age: time.Hour, site: site{isGone: true}, isLost: true, refusedUntil: never},
		"the guest migrates at the expiry": {age: time.Hour, site: site{isGone: true, migrates: true}, refusedUntil: never},
	} {
		m := bound().plus(test.age)
		if test.wasRefused {
			m.Lease.Refusal.Server = ownServer
		}
		withClient := func(use func(*Client, time.Time)) { use(&Client{}, m.now) }
		got := test.site.checker(t, m.now).RunAnswered(t.Context(), guestOf(state.GuestOVN), m.Lease, true, test.site.renew, withClient)
		if (got.LossCause != "") != test.isLost || sinceGrant(got.Expires) != test.refusedUntil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestTurnsAtASilentServer(t *testing.T) {
	k := site{}.checker(t, bound().now)
	server := dhcpservers.Server{Addr: ownServer}
	k.Servers.Test(t.Context(), server, k.Now(), func(context.Context) probe.Answer { return probe.No })
	k.Servers.TakeTurn(server, "another client")
	for name, test := range map[string]struct {
		guest   guestAnswer
		isFirst bool
		want    dhcpservers.Turn
	}{
		"the first check":            {guestReplies, true, dhcpservers.AskForAll},
		"a later check":              {guestReplies, false, dhcpservers.Wait},
		"a check that needs no turn": {guestLacksIt, false, dhcpservers.AskFreely},
	} {
		c := &Check{leaseFacts: leaseFacts{standing: standing.InForce, guest: test.guest}, server: server, isFirst: test.isFirst}
		if got := k.takeTurn(c); got != test.want {
			t.Errorf("%s: got the turn %d, want %d", name, got, test.want)
		}
	}
}
