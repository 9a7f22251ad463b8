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
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// TestProbeDeclines: after a DECLINE, the client waits at least ten seconds before it starts over
// (RFC 2131, 3.1, step 5). If its time is up before that, the error says who uses the address.
func TestProbeDeclines(t *testing.T) {
	for name, test := range map[string]struct {
		within time.Duration
		want   string // the error; empty for a lease
	}{
		"starts over": {budget, ""},
		"time is up":  {5 * time.Second, "declined: 192.0.2.77 is in use by " + hopHW.String()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), test.within)
				defer cancel()
				w := newWire(t, nil)
				w.script = func(s sent) [][]byte {
					switch {
					case s.dhcp != nil:
						return honest(s)
					case w.count(dhcpv4.MessageTypeDecline) == 0:
						return arp(s, leasedIP)
					}
					return nil // the other station is gone
				}
				cfg := testConfig()
				cfg.Probe = true
				_, err := acquire4(ctx, w, cfg, keeperOptions{})
				if test.want != "" {
					if err == nil || !strings.Contains(err.Error(), test.want) || time.Since(w.began) != test.within {
						t.Errorf("error %v after %v, want %q after %v", err, time.Since(w.began), test.want, test.within)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				i := slices.IndexFunc(w.sent, func(s sent) bool { return s.dhcp != nil && s.dhcp.MessageType() == dhcpv4.MessageTypeDecline })
				if i < 0 {
					t.Fatal("no DECLINE")
				}
				if d := w.sent[i+1].after - w.sent[i].after; d < 10*time.Second || d > 15*time.Second {
					t.Errorf("started over %v after the DECLINE", d)
				}
			})
		})
	}
}

// TestProbeIgnoresOwnReply: an ARP reply from the client's own hardware address, which a bridge may
// reflect, doesn't mean that the address is in use. Nor does a probe that could not be sent.
func TestProbeIgnoresOwnReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t, nil)
		w.script = func(s sent) [][]byte {
			if s.dhcp != nil {
				return honest(s)
			}
			return [][]byte{ether.ARPFrame(ether.ARPOpReply, clientHW, clientHW, leasedIP, clientHW, netip.IPv4Unspecified())}
		}
		w.failure = func(n int) error {
			if n == 2 { // the first probe
				return unix.ENOBUFS
			}
			return nil
		}
		cfg := testConfig()
		cfg.Probe = true
		if lease, err := acquire4(t.Context(), w, cfg, keeperOptions{}); err != nil || lease.Addr.Addr() != leasedIP {
			t.Errorf("lease %v, error %v", lease.Addr, err)
		}
		if n := w.count(dhcpv4.MessageTypeDecline); n != 0 || len(w.sent) != 2+neigh.NewLease4.Tries {
			t.Errorf("%d DECLINEs, %d frames", n, len(w.sent))
		}
	})
}

// TestKeeperDeclines: the Keeper looks for a new lease in tries of ten seconds. Even if a DECLINE comes
// late in a try, the next try begins ten seconds after it. It doesn't ask for the declined address.
func TestKeeperDeclines(t *testing.T) {
	onStage(t, func(s *stage) {
		c := client()
		c.Config.Probe = true
		lease, err := s.k.Acquire(s.t.Context(), "a", c)
		if err != nil {
			s.t.Fatal(err)
		}
		s.serve(silent)
		s.until(lease.Expires.Add(-time.Second))
		s.took()
		s.mu.Lock()
		s.owned = []netip.Addr{leasedIP}
		s.mu.Unlock()
		s.serve(func(f sent) [][]byte {
			if f.after < 3*time.Second { // since the try began
				return nil
			}
			return honest(f)
		})
		s.until(lease.Expires.Add(5 * time.Minute))
		s.mu.Lock()
		defer s.mu.Unlock()
		var declined []time.Time
		for _, f := range s.sent {
			kind := f.kind()
			if n := len(declined); n > 0 && kind != "arp" {
				if kind != "discover" && kind != "select" && kind != "decline" {
					t.Errorf("%s after a DECLINE", kind)
				}
				if d := f.at.Sub(declined[n-1]); d < 10*time.Second {
					t.Errorf("%s %v after a DECLINE", kind, d)
				}
			}
			if kind == "decline" {
				declined = append(declined, f.at)
			}
		}
		if len(declined) < 2 {
			t.Errorf("%d DECLINEs", len(declined))
		}
	})
}

// TestKeeperDenied: an address that another station uses, or that the server has refused,
// is not the client's. So the Keeper keeps no record of it, and sends no RELEASE.
func TestKeeperDenied(t *testing.T) {
	for name, server := range map[string]func(sent) [][]byte{
		"declined": func(f sent) [][]byte { return honest(f) }, "refused": nak,
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.owned = []netip.Addr{leasedIP}
				s.serve(server)
				c := client()
				c.Config.Probe = true
				ctx, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond) // less than any back-off
				defer cancel()
				if _, err := s.k.Acquire(ctx, "a", c); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("error %v", err)
				}
				s.took()
				if s.k.Holds("a") {
					t.Error("there is a record")
				}
				if err := s.k.Release(s.t.Context(), "a"); err != nil || len(s.sent) > 0 {
					t.Errorf("sent %v, error %v", s.sent, err)
				}
			})
		})
	}
}
