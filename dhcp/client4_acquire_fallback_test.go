// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

func fallbackConfig() Config {
	return Config{HardwareAddr: clientHW, ClientID: []byte{}, Fallback: &Identity{HostName: "web-0"}}
}

func isFallback(s sent) bool { return s.dhcp.Options.Has(dhcpv4.OptionClientIdentifier) }

func TestFallback(t *testing.T) {
	former := netip.MustParseAddr("192.0.2.50")
	silent := func(sent) [][]byte { return nil }
	grants := func(s sent) [][]byte { return honest(s) }
	grantsFormer := func(s sent) [][]byte {
		return honest(s, func(m *dhcpv4.DHCPv4) { m.YourIPAddr = former.AsSlice() })
	}
	refuses := func(s sent) [][]byte {
		return [][]byte{serverFrame(answer(s.dhcp.TransactionID, dhcpv4.MessageTypeNak))}
	}
	comesBack := func(s sent) [][]byte {
		if s.n < triesBeforeFallback {
			return nil
		}
		return honest(s)
	}
	for _, test := range []struct {
		name              string
		requested         netip.Addr
		toOwn, toFallback func(sent) [][]byte
		want              netip.Addr
		wantFallback      bool
	}{
		{"both are answered", netip.Addr{}, grants, grantsFormer, leasedIP, false},
		{"only the fallback is answered", netip.Addr{}, silent, grants, leasedIP, true},
		{"the server comes back for the fallback", netip.Addr{}, comesBack, comesBack, leasedIP, false},
		{"both get the former address", former, grantsFormer, grantsFormer, former, false},
		{"the fallback has the former address", former, grants, grantsFormer, former, true},
		{"the fallback is refused", former, grants, refuses, leasedIP, false},
		{"the fallback is unknown", former, grants, silent, leasedIP, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			cfg := fallbackConfig()
			cfg.RequestedAddr = test.requested
			lease, err := acquire4(ctx, newWire(t, func(s sent) [][]byte {
				if isFallback(s) {
					return test.toFallback(s)
				}
				return test.toOwn(s)
			}), cfg, keeperOptions{})
			if err != nil || lease.Addr.Addr() != test.want || (len(lease.ClientID) > 0) != test.wantFallback {
				t.Errorf("%s: got %v as %x, %v; want %v, fallback %v", test.name, lease.Addr, lease.ClientID, err, test.want, test.wantFallback)
			}
		})
	}
}

func TestFallbackReportsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for limit := time.Second; limit < 6*time.Second; limit += 250 * time.Millisecond {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			w := newWire(t, func(sent) [][]byte { return nil })
			_, err := acquire4(ctx, w, fallbackConfig(), keeperOptions{})
			cancel()
			if silence, ok := errors.AsType[*SilenceError](err); !ok || silence.Discovers != len(w.sent) {
				t.Errorf("after %v: error %v, want silence after %d DISCOVER", limit, err, len(w.sent))
			}
		}
	})
}
