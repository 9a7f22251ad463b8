// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"fmt"
	"slices"
	"time"
)

const (
	// LongestRetry is how long the error of an Attempt holds. Work that is still needed is tried again within that time.
	LongestRetry = 75 * time.Second
	// slowAttempt is the time after which an Attempt without a result is an error.
	slowAttempt = 15 * time.Second
)

// Attempt is work that an idle daemon doesn't do, such as a write. Nothing would show the repair once the work is no longer
// needed. So only repeated errors make the dependency fail, and they lapse.
type Attempt struct {
	pending, results *Use
}

// Begin begins an attempt, which lasts until Close. what is a constant that names the work, such as "write a pod".
func (l *List) Begin(name Name, what string) Attempt {
	pending := l.Track(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.uses, func(u *Use) bool { return u.key == what })
	if i < 0 {
		i = len(l.uses)
		l.uses = append(l.uses, &Use{list: l, name: name, key: what, underWay: map[*Use]time.Time{}})
	}
	results := l.uses[i]
	results.update()
	results.await(pending)
	return Attempt{pending: pending, results: results}
}

// await starts the time that one of the use's attempts has for its result.
func (u *Use) await(pending *Use) {
	now := time.Now()
	u.underWay[pending] = now
	pending.current = fault{}
	pending.overdue = fault{text: u.key + ": no answer", since: now, at: now.Add(slowAttempt)}
}

// Close ends the attempt. Without a Report, it has shown nothing about the dependency.
func (a Attempt) Close() {
	a.pending.Close()
	a.results.list.mu.Lock()
	defer a.results.list.mu.Unlock()
	delete(a.results.underWay, a.pending)
}

// Report records the result, which replaces that of earlier attempts at the same work.
func (a Attempt) Report(err error) {
	if err != nil {
		err = fmt.Errorf("%s: %w", a.results.key, err)
	}
	a.results.list.mu.Lock()
	defer a.results.list.mu.Unlock()
	a.results.report(a.results.underWay[a.pending], err)
	if err != nil {
		return
	}
	for pending := range a.results.underWay { // A dependency that serves others is only slow.
		a.results.await(pending)
	}
}
