// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

var requiredIP = netip.MustParseAddr("192.0.2.50")

func withRequired(m *dhcpv4.DHCPv4) { m.YourIPAddr = requiredIP.AsSlice() }

func TestRequiredAddr(t *testing.T) {
	const other = "requested 192.0.2.50, but DHCP server 192.0.2.1 offers 192.0.2.77"
	grantsIf := func(condition func(sent) bool) func(*wire, sent) [][]byte {
		return func(_ *wire, s sent) [][]byte {
			if condition(s) {
				return honest(s, withRequired)
			}
			return honest(s)
		}
	}
	always := grantsIf(func(sent) bool { return true })
	never := grantsIf(func(sent) bool { return false })
	slowSecond := func(w *wire, s sent) [][]byte {
		w.later(3*time.Second, honest(s, withRequired, option(dhcpv4.OptionServerIdentifier, 192, 0, 2, 2))...)
		return honest(s)
	}
	refusesOnce := func(w *wire, s sent) [][]byte {
		if s.n == 1 {
			return [][]byte{serverFrame(answer(s.dhcp.TransactionID, dhcpv4.MessageTypeNak))}
		}
		return always(w, s)
	}
	for _, test := range []struct {
		name           string
		cfg            Config
		previous       netip.Prefix
		limit          time.Duration
		server         func(*wire, sent) [][]byte
		want, selected string
	}{
		{"offered", Config{RequestedAddr: leasedIP}, netip.Prefix{}, time.Minute, always, "192.0.2.50/24", "[192.0.2.50]"},
		{"former lease of another address", Config{}, netip.PrefixFrom(leasedIP, 24), time.Minute, always, "192.0.2.50/24", "[192.0.2.50]"},
		{"not offered", Config{}, netip.Prefix{}, time.Minute, never, other, "[]"},
		{"no time for a second server", Config{}, netip.Prefix{}, time.Second, never, other, "[]"},
		{"slow second server", Config{}, netip.Prefix{}, time.Minute, slowSecond, "192.0.2.50/24", "[192.0.2.50]"},
		{"NAK", Config{}, netip.Prefix{}, time.Minute, refusesOnce, "192.0.2.50/24", "[192.0.2.50 192.0.2.50]"},
		{"ACK of another address", Config{}, netip.Prefix{}, time.Minute, grantsIf(func(s sent) bool { return s.n == 0 }), other, "[192.0.2.50 192.0.2.77]"},
		{"granted to the fallback", fallbackConfig(), netip.Prefix{}, time.Minute, grantsIf(isFallback), "192.0.2.50/24", "[]"},
		{"no time for the fallback", fallbackConfig(), netip.Prefix{}, time.Second, never, other, "[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), test.limit)
			defer cancel()
			var selected []netip.Addr
			cfg := test.cfg
			cfg.HardwareAddr = clientHW
			cfg.RequiredAddr = requiredIP
			cfg.Selected = func(offer Lease) error {
				selected = append(selected, offer.Addr.Addr())
				return nil
			}
			w := newWire(t, nil)
			w.script = func(s sent) [][]byte {
				if got := s.dhcp.RequestedIPAddress(); got.String() != requiredIP.String() {
					t.Errorf("%s: message %d asks for %v", test.name, s.n, got)
				}
				return test.server(w, s)
			}
			lease, err := acquire4(ctx, w, cfg, keeperOptions{previous: test.previous})
			if got := fmt.Sprint(lease.Addr, err); !strings.Contains(got, test.want) || fmt.Sprint(selected) != test.selected {
				t.Errorf("%s: got %s after selecting %v, want %s after %s", test.name, got, selected, test.want, test.selected)
			}
		})
	}
}

func TestRenewalKeepsRequiredAddr(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t, func(s sent) [][]byte { return honest(s) })
		cfg := Config{HardwareAddr: clientHW, RequiredAddr: requiredIP}
		lease, err := renewByBroadcast(t.Context(), w, cfg, keeperOptions{}, Lease{Addr: netip.PrefixFrom(requiredIP, 24)}, true)
		if _, refused := errors.AsType[*rejectionError](err); !refused {
			t.Errorf("renewByBroadcast() = %v, %v, want a refusal", lease.Addr, err)
		}
	})
}
