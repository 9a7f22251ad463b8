// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

func TestLeaseIsRenewedWhileCallbacksPanic(t *testing.T) {
	onStage(t, func(s *stage) {
		var calls atomic.Int32
		s.cfg.OnChange = func(context.Context, string, Lease, Lease) error {
			calls.Add(1)
			panic(panics.Injected("in a callback"))
		}
		s.restart()
		s.until(s.acquire("a").Expires.Add(time.Hour))
		if _, ok := s.k.Lease("a"); !ok {
			t.Error("the lease is lost")
		}
		if n := calls.Load(); n < 2 || n > 150 {
			t.Errorf("%d calls in 90 minutes, want about one a minute", n)
		}
	})
}

func TestLeaseExpiresWhileExchangesPanic(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.serve(func(sent) [][]byte { panic(panics.Injected("in an exchange")) })
		s.until(lease.Expires.Add(2 * pauseAfterPanic))
		if told := s.heard(); !slices.Equal(told, []string{"a: 192.0.2.77 lost"}) {
			t.Errorf("told %v", told)
		}
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.until(lease.Expires.Add(time.Minute))
		if _, ok := s.k.Lease("a"); !ok || s.ports != 0 {
			t.Errorf("after the panics: has a lease: %v; %d ports are open", ok, s.ports)
		}
	})
}

func TestKeyWhoseJobsAllPanicDelaysNoOther(t *testing.T) {
	onStage(t, func(s *stage) {
		s.acquire("a")
		lease := s.acquire("b")
		var jobs atomic.Int32
		s.cfg.KeyContext = func(ctx context.Context, key string) context.Context {
			if key == "a" {
				jobs.Add(1)
				panic(panics.Injected("in every job"))
			}
			return ctx
		}
		s.restart()
		s.until(lease.Expires.Add(time.Minute))
		if _, ok := s.k.Lease("b"); !ok {
			t.Error("the other lease is lost")
		}
		if n := jobs.Load(); n < 2 || n > 100 {
			t.Errorf("%d jobs, want a few renewals, and one expiry a second", n)
		}
	})
}

// slowConn is a conn whose frames arrive late.
type slowConn struct {
	conn
	delay time.Duration
	// pending is a frame that is on its way until due.
	pending []byte
	due     time.Time
}

func (c *slowConn) Receive(ctx context.Context) ([]byte, error) {
	if c.pending == nil {
		frame, err := c.conn.Receive(ctx)
		if err != nil {
			return nil, err
		}
		c.pending = frame
		c.due = time.Now().Add(c.delay)
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Until(c.due)):
	}
	frame := c.pending
	c.pending = nil
	return frame, nil
}

// slowStart is a stage on which the answers of the first exchange take a second.
type slowStart struct {
	*stage
	opened bool
}

func (s *slowStart) open(id storedClient, own netip.Addr) (conn, error) {
	c, err := s.stage.open(id, own)
	if err != nil || s.opened {
		return c, err
	}
	s.opened = true
	return &slowConn{conn: c, delay: time.Second}, nil
}

// TestReleaseAwaitsAnswerToResume releases a resumed lease after a server has granted it, but before the answer has
// arrived. Only that answer names the server, so the Keeper must wait for it, and then send the RELEASE.
func TestReleaseAwaitsAnswerToResume(t *testing.T) {
	guest := client()
	guest.Guest = true
	for name, test := range map[string]struct {
		client Client
		addr   netip.Prefix
		want   []string
	}{
		"DHCPv4": {client(), netip.PrefixFrom(leasedIP, 24), []string{"rebind", "release"}},
		"guest":  {guest, netip.PrefixFrom(leasedIP, 24), []string{"reboot", "release"}},
		"DHCPv6": {client6(), netip.PrefixFrom(leased6, 128), []string{"rebind 2001:db8::77", "release 2001:db8::77 of the server"}},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				server := &server6{addr: leased6}
				s.server6 = server.answer
				slow := &slowStart{stage: s}
				s.k.opener = slow
				s.k.withGuestConn = func(_ context.Context, _ string, do func(conn) error) error {
					c, err := slow.open(newStoredClient(test.client, s.currentNetns), netip.Addr{})
					if err != nil {
						return err
					}
					return do(c)
				}
				if err := s.k.Resume(s.t.Context(), "a", test.client, Lease{Addr: test.addr}); err != nil {
					s.t.Fatal(err)
				}
				s.settle()
				if err := s.k.Release(s.t.Context(), "a"); err != nil {
					s.t.Error(err)
				}
				s.until(time.Now().Add(time.Hour))
				if got := slices.Concat(s.took(), server.took()); !slices.Equal(got, test.want) {
					s.t.Errorf("sent %q, want %q", got, test.want)
				}
				if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
					s.t.Errorf("records are left: kept %v, pending %v", kept, pending)
				}
			})
		})
	}
}
