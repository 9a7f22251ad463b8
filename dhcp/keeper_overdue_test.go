// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// acquireOutlasting gets a guest's lease from a Keeper that ends an expired one only if the server refuses it.
func (s *stage) acquireOutlasting() Lease {
	s.settle()
	s.k.cfg.CheckOverdue = func(ctx context.Context, _ string, _ Lease, renew func(context.Context) error) string {
		if err := renew(ctx); errors.Is(err, ErrRefused) {
			return err.Error()
		}
		return ""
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
