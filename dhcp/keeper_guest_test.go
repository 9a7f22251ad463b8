// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestKeeperGuest: the Keeper renews a guest's lease by broadcasts from another interface. The lease survives
// an hour without a server. After a DECLINE the Keeper gets another one. An expired lease is not returned.
func TestKeeperGuest(t *testing.T) {
	onStage(t, func(s *stage) {
		t := s.t // the synctest bubble's T
		s.k.withGuestConn = func(_ context.Context, key string, do func(conn) error) error {
			s.mu.Lock()
			s.ports++
			s.mu.Unlock()
			p := stagePort{newWire(t, s.exchange), s}
			defer p.Close()
			return do(p)
		}
		s.serve(func(f sent) [][]byte { return honest(f, leaseTime(4*time.Hour)) })
		c := client()
		c.Guest = true
		lease, err := s.k.Acquire(t.Context(), "a", c)
		if err != nil {
			t.Fatal(err)
		}
		took := func(when string, want ...string) {
			t.Helper()
			if got := slices.Compact(s.took()); !slices.Equal(got, want) {
				t.Errorf("%s: sent %q, want %q", when, got, want)
			}
		}
		took("at first", "discover", "select")
		s.until(lease.Renew.Add(10 * time.Minute))
		took("to renew", "reboot")
		if s.ports != 0 {
			t.Errorf("%d ports are open", s.ports)
		}

		renewed, _ := s.k.Lease("a")
		s.serve(silent)
		s.until(renewed.Renew.Add(time.Hour))
		took("without a server", "reboot")
		if now, ok := s.k.Lease("a"); !ok || !now.Expires.Equal(renewed.Expires) {
			t.Errorf("lease after an hour without a server: %+v, %v", now, ok)
		}
		s.serve(func(f sent) [][]byte { return honest(f, leaseTime(4*time.Hour)) })
		s.until(renewed.Expires.Add(-time.Minute))
		if now, _ := s.k.Lease("a"); !now.Expires.After(renewed.Expires) {
			t.Errorf("lease with a server again: %+v", now)
		}

		s.took()
		s.heard()
		if err := s.k.Decline(t.Context(), "a", netip.MustParseAddr("192.0.2.99")); err != nil {
			t.Error(err)
		}
		took("for an address that it has not")
		s.serve(func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.78")) })
		if err := s.k.Decline(t.Context(), "a", lease.Addr.Addr()); err != nil {
			t.Error(err)
		}
		took("for its address", "decline")
		time.Sleep(time.Minute)
		took("after that", "discover", "select")
		if told := strings.Join(s.heard(), "; "); !strings.Contains(told, "192.0.2.78") {
			t.Errorf("told %s", told)
		}
		s.serve(silent)
		last, _ := s.k.Lease("a")
		s.until(last.Expires.Add(time.Second))
		if _, ok := s.k.Lease("a"); ok || !slices.Contains(s.heard(), "a: 192.0.2.78 lost") {
			t.Error("nobody is told that the lease has ended")
		}
	})
}

// TestConfirmByPartner: before T2, another server can extend a guest's lease, but not end or move it.
func TestConfirmByPartner(t *testing.T) {
	partner := netip.MustParseAddr("192.0.2.2")
	fromPartner := option(dhcpv4.OptionServerIdentifier, partner.AsSlice()...)
	refusing := []edit{option(dhcpv4.OptionServerIdentifier, 192, 0, 2, 3), option(dhcpv4.OptionDHCPMessageType, byte(dhcpv4.MessageTypeNak))}
	for name, test := range map[string]struct {
		replies [][]edit
		server  netip.Addr
		err     error
	}{
		"partner alone":         {replies: [][]edit{{fromPartner}}, server: partner},
		"own server is slower":  {replies: [][]edit{{fromPartner}, nil}, server: serverIP},
		"NAK, then the partner": {replies: [][]edit{refusing, {fromPartner}}, server: partner},
		"NAK":                   {replies: [][]edit{refusing}, err: rawlink.ErrNoAnswer},
		"another address":       {replies: [][]edit{{fromPartner, yiaddr("192.0.2.78")}}, err: rawlink.ErrNoAnswer},
		"less time":             {replies: [][]edit{{fromPartner, leaseTime(time.Second)}}, err: rawlink.ErrNoAnswer},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWire(t, func(s sent) (frames [][]byte) {
					for _, edits := range test.replies {
						frames = slices.Concat(frames, honest(s, edits...))
					}
					return frames
				})
				lease, err := renewByBroadcast(t.Context(), w, testConfig(), keeperOptions{}, granted(nil).startingAt(time.Now().Add(-31*time.Minute)), false)
				if lease.Server != test.server || err != test.err {
					t.Errorf("renewByBroadcast() = lease from %v, %v, want %v, %v", lease.Server, err, test.server, test.err)
				}
				if got := w.sent[0].dhcp.NumSeconds; got != 60 {
					t.Errorf("secs = %d a minute after T1, want 60", got)
				}
			})
		})
	}
}

// TestGuestRetries: whatever T1 is, a guest's lease gets several tries within 70% of its time.
func TestGuestRetries(t *testing.T) {
	for _, period := range []time.Duration{5 * time.Minute, 10 * time.Minute, 12 * time.Hour} {
		for _, t1 := range []time.Duration{period / 2, period / 10 * 8} {
			l := granted(func(l *Lease) { l.setTimes(period, t1, period/10*9) })
			r := leaseRecord{State: bound, Client: storedClient{Guest: true}, Lease: &l, Notified: &l}
			p := retryState{jitter: 0.99, lastExchange: l.Acquired}
			for ; p.failures < 100; p.failures++ {
				_, p.lastExchange = nextJob(p.lastExchange, r, p, 0)
				if p.lastExchange.Sub(l.Acquired) > period/10*7 {
					break
				}
			}
			if p.failures != 6 {
				t.Errorf("lease of %v with T1 %v: %d tries, want 6", period, t1, p.failures)
			}
		}
	}
}

// acquireOutlasting gets a guest's lease from a Keeper that ends it only if the server refuses it.
func (s *stage) acquireOutlasting() Lease {
	s.settle()
	s.k.cfg.CheckGuest = func(ctx context.Context, _ string, _ Lease, renew func(context.Context) error) Verdict {
		if err := renew(ctx); errors.Is(err, ErrRefused) {
			return Verdict{LossCause: err.Error()}
		}
		return Verdict{}
	}
	s.serve(func(f sent) [][]byte { return honest(f, leaseTime(10*time.Minute)) })
	lease := s.acquireAs(true)
	s.took()
	return lease
}

func TestKeeperAsksAgainAfterNAK(t *testing.T) {
	for naks, want := range map[int][]string{1: {"reboot", "select", "reboot"}, 2: {"reboot", "select", "discover 192.0.2.77", "select"}} {
		onStage(t, func(s *stage) {
			lease := s.acquireOutlasting()
			s.serve(func(f sent) [][]byte {
				if naks--; naks >= 0 {
					return nak(f)
				}
				return honest(f)
			})
			s.until(lease.Renew.Add(time.Minute))
			if got, told := s.took(), strings.Join(s.heard(), "; "); !slices.Equal(got, want) || strings.Contains(told, "lost") {
				s.t.Errorf("sent %q, want %q; told %s", got, want, told)
			}
		})
	}
}

// TestLostNAKHidesNoReservation imitates dnsmasq, which has reserved another address, but grants a REQUEST that names the server.
func TestLostNAKHidesNoReservation(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquireOutlasting()
		hasGranted := false
		s.serve(func(f sent) [][]byte {
			switch {
			case hasGranted:
				return nak(f)
			case f.dhcp.ServerIdentifier() == nil:
				return nil
			}
			hasGranted = true
			return honest(f)
		})
		if _, err := s.k.RenewForGuest(s.t.Context(), "b", testConfig(), lease, nil, RegainInUse); !errors.Is(err, ErrRefused) {
			s.t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestKeeperKeepsOverdueLeaseUntilRefused(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquireOutlasting()
		s.serve(silent)
		s.until(lease.Expires.Add(time.Hour))
		if kept, ok := s.k.Lease("a"); !ok || !kept.Expires.Equal(lease.Expires) {
			s.t.Errorf("without a server, the lease is %+v", kept)
		}
		if sent := strings.Join(s.took(), " "); strings.Count(sent, "discover") != strings.Count(sent, "select discover") {
			s.t.Errorf("a DISCOVER has followed no REQUEST: %s", sent)
		}
		s.serve(nak)
		s.until(lease.Expires.Add(time.Hour + 2*time.Minute))
		if _, ok := s.k.Lease("a"); ok || !strings.Contains(s.k.LossCause("a"), "refuses") {
			s.t.Errorf("after a refusal, the lease is in use: %v, with the cause %q", ok, s.k.LossCause("a"))
		}
	})
}

func TestOnlyNewSubnetEndsOverdueLease(t *testing.T) {
	for offered, want := range map[string]bool{"192.0.2.99": false, "198.51.100.9": true} {
		onStage(t, func(s *stage) {
			lease := s.acquireOutlasting()
			lease.Server = lease.Server.Next()
			lease.Expires = s.k.Now()
			s.serve(func(f sent) [][]byte { return honest(f, yiaddr(offered)) })
			_, err := s.k.RenewForGuest(s.t.Context(), "b", testConfig(), lease, nil, RegainInUse)
			if err == nil || errors.Is(err, ErrRefused) != want {
				s.t.Errorf("another server offers %s: got %v, want a refusal: %v", offered, err, want)
			}
		})
	}
}
