// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestLease returns a lease of 80 minutes, whose time for rebinding is after an hour.
func guestLease(addr string) dhcp.Lease {
	lease := cnitest.Lease(addr)
	lease.GuestIdentity = "0c0161ff"
	lease.Acquired = time.Now()
	lease.Rebind = lease.Acquired.Add(time.Hour)
	lease.Expires = lease.Acquired.Add(80 * time.Minute)
	return lease
}

func (f *followed) RenewLease(_ context.Context, _ state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	if !r.Lease.Addr.IsValid() {
		return dhcp.Lease{}, nil // No server has an offer.
	}
	f.noting.Lock()
	defer f.noting.Unlock()
	f.renewals = append(f.renewals, time.Since(f.began))
	return guestLease(r.Lease.Addr.Addr().String()), f.renewalErr
}

func (*followed) IsGuestGone(state.Attachment) bool { return false }

func (*followed) MayHaveMigrated(context.Context, state.Attachment, dhcp.Lease) bool { return false }

func (*followed) FindOtherHost(context.Context, state.Attachment, net.HardwareAddr, netip.Addr) probe.Presence {
	return probe.Presence{Answer: probe.No}
}

func (f *followed) failRenewals(err error) {
	f.noting.Lock()
	defer f.noting.Unlock()
	f.renewalErr = err
}

func (f *followed) stateAfter(d time.Duration) (s watcher.State) {
	time.Sleep(d)
	synctest.Wait()
	f.update("vm", func(p *guestPort, _ time.Time) { s = p.state })
	return s
}

func withGuestLease(p *guestPort) {
	p.state = watcher.Migrated(time.Now(), podnet.StateBound, guestLease("192.0.2.10"))
}

func TestWhenTheNodeRenews(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.10")
	sees := func(seen watcher.Sighting) func(*followed) {
		return func(f *followed) { f.handleSighting(seen) }
	}
	changes := func(change func(*guestPort)) func(*followed) {
		return func(f *followed) { f.update("vm", func(p *guestPort, _ time.Time) { change(p) }) }
	}
	renews := func(f *followed) { f.handleSighting(watcher.Ack{Lease: guestLease("192.0.2.10")}) }
	hourly := []time.Duration{time.Hour, 2 * time.Hour}
	var untilExpiry []time.Duration
	for _, minute := range []time.Duration{60, 63, 66, 69, 72, 75, 78, 80} {
		untilExpiry = append(untilExpiry, minute*time.Minute)
	}
	for name, test := range map[string]struct {
		after40Minutes func(*followed)
		want           []time.Duration
	}{
		"silent guest":       {sees(watcher.Tick{}), hourly},
		"guest renews once":  {renews, []time.Duration{100 * time.Minute}},
		"server refuses":     {func(f *followed) { f.failRenewals(dhcp.ErrRefused) }, untilExpiry},
		"guest misses a NAK": {sees(watcher.Nak{Addr: own}), []time.Duration{40*time.Minute + guestlease.OwnClientTime, 100*time.Minute + guestlease.OwnClientTime}},
		"guest hears a NAK": {func(f *followed) {
			f.handleSighting(watcher.Nak{Addr: own})
			f.handleSighting(watcher.Discover{})
		}, nil},
		"release":            {sees(watcher.Release{Addr: own}), nil},
		"decline":            {sees(watcher.Decline{Addr: own}), nil},
		"another address":    {sees(watcher.ARP{Sender: own.Next()}), nil},
		"never used":         {changes(func(p *guestPort) { p.state.Confirmed = false }), nil},
		"migration's target": {changes(func(p *guestPort) { p.awaited = true }), nil},
		"virtual function":   {changes(func(p *guestPort) { p.state.Unseen = true }), hourly},
		"older record":       {changes(func(p *guestPort) { p.state.Lease.GuestIdentity = "" }), hourly},
		"unseen DHCP client": {changes(func(p *guestPort) {
			p.state.Unseen = true
			p.state.Lease.GuestIdentity = ""
		}), nil},
	} {
		t.Run(name, func(t *testing.T) {
			runPorts(t, withGuestLease, func(f *followed) {
				time.Sleep(40 * time.Minute)
				test.after40Minutes(f)
				f.stateAfter(90 * time.Minute)
				if diff := cmp.Diff(test.want, f.renewals); diff != "" {
					t.Errorf("renewals (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestServerIsAskedBeforeLeaseExpires(t *testing.T) {
	overdue := func(p *guestPort) {
		withGuestLease(p)
		time.Sleep(2 * time.Hour)
	}
	runPorts(t, overdue, func(f *followed) {
		f.want(t, time.Millisecond, "2h0m0s bound 192.0.2.10")
	})
}

func migrate(p *guestPort, now time.Time) {
	e := podapi.GuestEntry(p.record, p.state.Published)
	p.leaseClients = nil
	p.state = podapi.MigratedState(now, e.MAC, e, time.Time.UTC)
	p.follow(now, nil)
}

// TestReleasedLeaseFollowsMigration migrates a guest before and after its port has given the address up.
func TestReleasedLeaseFollowsMigration(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.10")
	for _, delay := range []time.Duration{time.Second, time.Hour} {
		runPorts(t, withGuestLease, func(f *followed) {
			f.handleSighting(watcher.Release{Addr: own})
			f.stateAfter(delay)
			f.update("vm", migrate)
			if s := f.stateAfter(time.Second); s.Confirmed {
				t.Errorf("after %v, a silent guest has %+v", delay, s.Published)
			}
			f.noting.Lock()
			f.keepsAddress = true
			f.noting.Unlock()
			f.handleSighting(watcher.ARP{Sender: own})
			if s := f.stateAfter(guestlease.OwnClientTime); s.Phase != podnet.StateBound || s.Lease.Addr.Addr() != own || !s.Renewal.ByNode {
				t.Errorf("after %v, a guest that uses the address has %+v", delay, s.Published)
			}
		})
	}
}

func TestRenewalFollowsMigration(t *testing.T) {
	runPorts(t, withGuestLease, func(f *followed) {
		f.failRenewals(context.DeadlineExceeded)
		time.Sleep(59 * time.Minute)
		f.update("vm", migrate)
		if s := f.stateAfter(time.Hour); s.Phase != podnet.StateBound || f.renewals[0] != time.Hour || len(f.renewals) > 70 {
			t.Errorf("without a server the port is %s, after renewals at %v", s.Phase, f.renewals)
		}
		f.update("vm", migrate)
		f.failRenewals(nil)
		if s := f.stateAfter(longestRetry); s.Phase != podnet.StateBound || !s.Published.Renewal.ByNode {
			t.Errorf("with a server the port has %+v", s.Published)
		}
	})
}

func TestUnusedLeaseKeepsIdentityInMigration(t *testing.T) {
	lease := guestLease("192.0.2.10")
	e := podapi.GuestEntry(state.Attachment{}, watcher.Migrated(time.Now(), podnet.StateOpen, lease).Published)
	if got := podapi.MigratedState(time.Now(), e.MAC, e, time.Time.UTC).Lease.GuestIdentity; got != lease.GuestIdentity {
		t.Errorf("got the identity %q, want %q", got, lease.GuestIdentity)
	}
}

// slowServer lets each renewal time out after five seconds.
type slowServer struct{ *followed }

func (slowServer) RenewLease(context.Context, state.Attachment, leases.GuestRequest) (dhcp.Lease, error) {
	time.Sleep(5 * time.Second)
	return dhcp.Lease{}, context.DeadlineExceeded
}

func TestCheckDoesNotOverrideLaterRelease(t *testing.T) {
	runPorts(t, withGuestLease, func(f *followed) {
		f.update("vm", func(*guestPort, time.Time) { f.runner = slowServer{f} })
		f.stateAfter(time.Hour + time.Second)
		f.handleSighting(watcher.Release{Addr: netip.MustParseAddr("192.0.2.10")})
		if s := f.stateAfter(6 * time.Second); s.Confirmed || !s.Void {
			t.Errorf("a check that began before the RELEASE has left the port with %+v", s.Publication())
		}
	})
}

func TestRefusedAddressIsRequestedRarelyUntilDecline(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.10")
	runPorts(t, withGuestLease, func(f *followed) {
		f.noting.Lock()
		f.keepsAddress = true
		f.noting.Unlock()
		f.failRenewals(dhcp.ErrRefused)
		for range 87 {
			f.stateAfter(time.Minute)
			f.handleSighting(watcher.ARP{Sender: own})
		}
		f.handleSighting(watcher.Decline{Addr: own})
		f.handleSighting(watcher.ARP{Sender: own})
		f.stateAfter(time.Hour)
		var minutes []int
		for _, at := range f.renewals {
			minutes = append(minutes, int(at.Minutes()))
		}
		if diff := cmp.Diff([]int{60, 63, 66, 69, 72, 75, 78, 80, 83, 86}, minutes); diff != "" {
			t.Errorf("minutes of the requests (-want +got):\n%s", diff)
		}
	})
}

func TestEntrySaysWhetherGuestUsesLease(t *testing.T) {
	for name, change := range map[string]func(*dhcp.Lease){
		"an ordinary lease":   func(*dhcp.Lease) {},
		"a lease without end": func(l *dhcp.Lease) { l.Rebind, l.Expires = time.Time{}, time.Time{} },
	} {
		withLease := func(p *guestPort) {
			withGuestLease(p)
			change(&p.state.Lease)
		}
		runPorts(t, withLease, func(f *followed) {
			isInUse := func() bool {
				return standing.IsInUse(podapi.GuestEntry(state.Attachment{}, f.stateAfter(time.Minute).Published))
			}
			f.handleSighting(watcher.RenewalEnded{Why: watcher.EndedByGuest})
			if isInUse() {
				t.Errorf("%s: a guest that has left the address counts as using it", name)
			}
			f.handleSighting(watcher.ARP{Sender: netip.MustParseAddr("192.0.2.10")})
			if !isInUse() {
				t.Errorf("%s: a guest that has returned to the address doesn't count as using it", name)
			}
		})
	}
}

func TestStrayDiscoverOfGuestWithoutRenewals(t *testing.T) {
	learned := func(p *guestPort) {
		p.state = watcher.Migrated(time.Now(), podnet.StateBound, dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.10/24")})
		p.state.Chooses = true
	}
	secondLease := func(p *guestPort) {
		withGuestLease(p)
		p.state.Second = guestLease("192.0.2.20")
	}
	for name, test := range map[string]struct {
		port         func(*guestPort)
		keepsAddress bool
	}{
		"learned address":              {learned, true},
		"learned address that it left": {learned, false},
		"second lease":                 {secondLease, true},
	} {
		runPorts(t, func(*guestPort) {}, func(f *followed) {
			f.noting.Lock()
			f.keepsAddress = test.keepsAddress
			f.noting.Unlock()
			askGuest := func(ctx context.Context, q probe.GuestQuestion) (probe.Answers, error) {
				if test.keepsAddress {
					f.handleSighting(watcher.ARP{Sender: q.Addrs[0]}) // The watcher sees the reply too.
				}
				return f.answer(ctx, q)
			}
			f.update("vm", func(p *guestPort, _ time.Time) {
				f.askGuest = askGuest
				test.port(p)
			})
			f.stateAfter(time.Minute)
			f.handleSighting(watcher.Discover{})
			s := f.stateAfter(time.Minute)
			isInUse := standing.IsInUse(podapi.GuestEntry(state.Attachment{}, s.Published))
			if isBound := s.Phase == podnet.StateBound; isBound != test.keepsAddress || isInUse != test.keepsAddress {
				t.Errorf("%s: the port is %s, and the address is in use: %t", name, s.Phase, isInUse)
			}
			if len(f.renewals) > 0 {
				t.Errorf("%s: the node has asked a server at %v", name, f.renewals)
			}
		})
	}
}
