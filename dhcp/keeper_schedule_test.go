// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"testing"
	"time"
)

// TestNext: next says what to do for a record and when, by RFC 2131, 4.4.5, and by what has failed before.
func TestNext(t *testing.T) {
	l := granted(nil)                // an hour: T1 at 30:00, T2 at 52:30
	at := func(s string) time.Time { // after the lease was acquired
		d, err := time.ParseDuration(s)
		if err != nil {
			t.Fatal(err)
		}
		return requestedAt.Add(d)
	}
	forever := granted(func(l *Lease) { l.Renew, l.Rebind, l.Expires = time.Time{}, time.Time{}, time.Time{} })
	early := granted(func(l *Lease) { l.Renew, l.Rebind = at("8s"), at("16s") })
	kept := leaseRecord{State: bound, Lease: &l, Notified: &l}
	newer := granted(func(l *Lease) { l.Acquired = at("1s") })
	for name, test := range map[string]struct {
		now    string
		record leaseRecord
		p      retryState
		what   jobKind
		at     time.Time
	}{
		"bound":                    {"1m", kept, retryState{}, renew, at("30m")},
		"bound, spread":            {"1m", kept, retryState{jitter: 0.5}, renew, at("30m21.09375s")},
		"T1":                       {"30m", kept, retryState{}, renew, at("30m")},
		"renewing, half":           {"30m1s", kept, retryState{lastExchange: at("30m"), jitter: 0.5}, renew, at("41m15s")},
		"renewing, a minute":       {"51m", kept, retryState{lastExchange: at("51m"), jitter: 0.5}, renew, at("52m")},
		"renewing, not beyond":     {"52m", kept, retryState{lastExchange: at("52m"), jitter: 0.5}, renew, at("52m30s")},
		"renewing, not sent":       {"30m1s", kept, retryState{lastExchange: at("30m"), failures: 9, renewSoon: true, jitter: 0.5}, renew, at("31m")},
		"T2":                       {"52m30s", kept, retryState{lastExchange: at("52m")}, rebind, at("52m30s")},
		"T2, spread":               {"52m30s", kept, retryState{jitter: 0.5}, rebind, at("52m37.03125s")},
		"early T2, spread":         {"16s", leaseRecord{State: bound, Lease: &early, Notified: &early}, retryState{jitter: 0.5}, rebind, at("16.25s")},
		"rebinding, half":          {"53m", kept, retryState{lastExchange: at("52m30s"), jitter: 0.5}, rebind, at("56m15s")},
		"rebinding, an eighth":     {"59m", kept, retryState{lastExchange: at("58m"), jitter: 0.5}, rebind, at("59m")},
		"asleep past T2":           {"55m", kept, retryState{}, rebind, at("52m30s")},
		"expired":                  {"1h", kept, retryState{lastExchange: at("59m")}, expire, at("1h")},
		"clock set back":           {"-5h", kept, retryState{}, renew, at("30m")},
		"for ever":                 {"99999h", leaseRecord{State: bound, Lease: &forever, Notified: &forever}, retryState{}, idle, time.Time{}},
		"change untold":            {"1m", leaseRecord{State: bound, Lease: &newer, Notified: &l}, retryState{}, notify, time.Time{}},
		"change refused":           {"1m", leaseRecord{State: bound, Lease: &newer, Notified: &l}, retryState{lastCallback: at("1m"), callbackFailures: 3, jitter: 0.5}, notify, at("1m4s")},
		"refused, T1 comes first":  {"30m", leaseRecord{State: bound, Lease: &newer, Notified: &l}, retryState{lastCallback: at("29m50s"), callbackFailures: 9}, renew, at("30m")},
		"not on disk":              {"1m", kept, retryState{unwrittenPending: true}, notify, time.Time{}},
		"not on disk, as is known": {"1m", kept, retryState{unwrittenReported: true}, renew, at("30m")},
		"for ever, untold":         {"1m", leaseRecord{State: bound, Lease: &forever}, retryState{}, notify, time.Time{}},
		"loss untold":              {"2h", leaseRecord{State: lost, Lease: &l, Notified: &l}, retryState{}, notify, time.Time{}},
		"lost":                     {"2h", leaseRecord{State: lost, Lease: &l}, retryState{}, rediscover, time.Time{}},
		"lost, once in vain":       {"2h", leaseRecord{State: lost}, retryState{lastExchange: at("2h"), failures: 1, jitter: 0.5}, rediscover, at("2h1s")},
		"lost, often in vain":      {"9h", leaseRecord{State: lost}, retryState{lastExchange: at("9h"), failures: 999, jitter: 0.5}, rediscover, at("9h3m")},
		"lost, often refused":      {"9h", leaseRecord{State: lost}, retryState{lastExchange: at("9h"), failures: 999, rejected: true, jitter: 0.5}, rediscover, at("9h10s")},
		"held":                     {"1m", leaseRecord{State: held, Lease: &l}, retryState{}, drop, at("1h")},
		"held for ever":            {"1m", leaseRecord{State: held, Lease: &forever}, retryState{}, idle, time.Time{}},
		"releasing":                {"1m", leaseRecord{State: releasing, Lease: &l, Notified: &l}, retryState{}, releaseLease, time.Time{}},
		"releasing, once in vain":  {"1m", leaseRecord{State: releasing, Lease: &l}, retryState{lastExchange: at("1m"), failures: 1, jitter: 0.5}, releaseLease, at("1m1s")},
		"releasing, often in vain": {"1m", leaseRecord{State: releasing, Lease: &forever}, retryState{lastExchange: at("1m"), failures: 99, jitter: 0.5}, releaseLease, at("2m")},
		"releasing, expired":       {"2h", leaseRecord{State: releasing, Lease: &l}, retryState{}, drop, at("1h")},
		"a record of nothing":      {"2h", leaseRecord{State: held}, retryState{}, drop, at("2h")},
	} {
		t.Run(name, func(t *testing.T) {
			what, when := nextJob(at(test.now), test.record, test.p, 0)
			if what != test.what || !when.Equal(test.at) {
				t.Errorf("got %v at %v (%v), want %v at %v", what, when, when.Sub(requestedAt), test.what, test.at)
			}
		})
	}
}

// TestRetransmissions: without answers, a client asks 4 to 40 times in each state, however long its lease is.
func TestRetransmissions(t *testing.T) {
	for _, seconds := range []time.Duration{1, 2, 10, 60, 120, 600, 3600, 86400, 0xfffffffe} {
		for _, spread := range []float64{0, 0.5, 0.999999} {
			l := granted(func(l *Lease) { l.setTimes(seconds*time.Second, 0, 0) })
			r, p, now := leaseRecord{State: bound, Lease: &l, Notified: &l}, retryState{jitter: spread}, l.Acquired
			count := map[jobKind]int{}
			for range 1000 {
				what, at := nextJob(now, r, p, 0)
				if at.After(now) {
					now = at
					continue
				}
				count[what]++
				if what == expire {
					break
				}
				p.lastExchange = now
				now = now.Add(time.Millisecond)
			}
			if n := count[renew]; n < 4 || n > 40 || count[rebind] < 4 || count[rebind] > 40 || count[expire] != 1 {
				t.Errorf("lease of %d s, spread %v: %v", seconds, spread, count)
			}
		}
	}
}
