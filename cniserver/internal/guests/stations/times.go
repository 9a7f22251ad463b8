// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"slices"
	"time"
)

// perMinute limits how often something happens within any minute.
type perMinute struct {
	limit int
	times []time.Time // the latest ones, the oldest first
}

// next returns the first time from now on at which take succeeds.
func (p *perMinute) next(now time.Time) time.Time {
	if len(p.times) < p.limit {
		return now
	}
	return latest(now, p.times[0].Add(time.Minute))
}

// take counts one more time, unless that exceeds the limit.
func (p *perMinute) take(now time.Time) bool {
	if p.next(now).After(now) {
		return false
	}
	p.times = append(p.times, now)
	p.times = p.times[max(0, len(p.times)-p.limit):]
	return true
}

// isDue reports whether a time has come. The zero Time stands for never.
func isDue(now, at time.Time) bool { return !at.IsZero() && !now.Before(at) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
