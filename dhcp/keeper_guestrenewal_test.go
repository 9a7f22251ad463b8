// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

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
