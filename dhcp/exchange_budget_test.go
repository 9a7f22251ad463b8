// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

func budgeted(t *testing.T, limit int) context.Context {
	t.Helper()
	b, err := framebudget.New(limit, nil)
	if err != nil {
		t.Fatal(err)
	}
	return framebudget.For(framebudget.NewContext(t.Context(), b), "physnet", "default")
}

// peakRate returns the most frames that the wires have sent within one second.
func peakRate(wires []*wire) (peak int) {
	var times []time.Duration
	for _, w := range wires {
		for _, s := range w.sent {
			times = append(times, s.after)
		}
	}
	slices.Sort(times)
	for i, at := range times {
		end, _ := slices.BinarySearch(times, at+time.Second+1)
		peak = max(peak, end-i)
	}
	return peak
}

func TestAcquireWithinBudget(t *testing.T) {
	for name, test := range map[string]struct {
		clients, limit, peak int
		offerAfter, within   time.Duration
	}{
		"ping check":           {clients: 6, offerAfter: time.Second, peak: 19, within: time.Second},
		"a burst is no slower": {clients: 100, offerAfter: 200 * time.Millisecond, peak: 203, within: 200 * time.Millisecond},
		"cap":                  {clients: 30, limit: 10, offerAfter: time.Second, peak: 10, within: 8 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := budgeted(t, test.limit)
				var wires []*wire
				var clients sync.WaitGroup
				for range test.clients {
					w := newWire(t, nil)
					w.script = func(s sent) [][]byte {
						if s.dhcp.MessageType() == dhcpv4.MessageTypeRequest {
							return honest(s)
						}
						w.later(test.offerAfter, honest(s)...)
						return nil
					}
					wires = append(wires, w)
					clients.Go(func() {
						_, err := acquire4(ctx, w, Config{HardwareAddr: clientHW}, keeperOptions{})
						if took := time.Since(w.began); err != nil || took > test.within {
							t.Errorf("acquire = %v after %v, want a lease within %v", err, took, test.within)
						}
					})
				}
				clients.Wait()
				if got := peakRate(wires); got > test.peak {
					t.Errorf("%d frames in a second, want at most %d", got, test.peak)
				}
			})
		})
	}
}

func TestRetransmissionsWithoutBudget(t *testing.T) {
	for persistent, want := range map[bool]int{false: 1, true: neigh.ResolveTries} {
		synctest.Test(t, func(t *testing.T) {
			ctx := budgeted(t, 0)
			for range 20 {
				framebudget.From(ctx).Request(time.Now(), func() {})
			}
			if persistent {
				ctx = framebudget.Persistent(ctx)
			}
			w := newWire(t, func(sent) [][]byte { return nil })
			hop := neigh.Query{Conn: w, SenderMAC: clientHW, SenderIP: leasedIP, Target: serverIP}
			if err := hop.Resolve(ctx); !errors.Is(err, rawlink.ErrNoAnswer) || len(w.sent) != want {
				t.Errorf("persistent %v: find = %v after %d requests, want %d", persistent, err, len(w.sent), want)
			}
		})
	}
}

func TestRepeatedExchangesWithinBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := &keyLock{ctx: budgeted(t, 0), entry: &keyState{retry: retryState{failures: 1}}}
		var wires []*wire
		var clients sync.WaitGroup
		for range jobsPerQueue {
			w := newWire(t, func(s sent) [][]byte { return honest(s) })
			wires = append(wires, w)
			clients.Go(func() {
				if _, err := acquire4(failed.exchangeContext(), w, Config{HardwareAddr: clientHW}, keeperOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		if got := peakRate(wires); got >= 20 {
			t.Errorf("%d frames in a second, want fewer than 20", got)
		}
	})
}

func TestReachWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := budgeted(t, 5)
		for range 10 {
			framebudget.From(ctx).Request(time.Time{}, func() {})
		}
		lease := Lease{Addr: netip.MustParsePrefix("192.0.2.7/24"), Server: netip.MustParseAddr("192.0.2.1")}
		w := newWire(t, func(sent) [][]byte { return nil })
		_, _, err := reachNextHop(ctx, w, clientHW, lease)
		want := ether.ARPRequest(clientHW, lease.Addr.Addr(), lease.Server)
		if !slices.Equal(w.sent[0].frame, want) {
			t.Errorf("reach = %v, without a request from the leased address", err)
		}
	})
}
