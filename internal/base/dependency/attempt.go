// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"fmt"
	"slices"
	"time"
)

// LongestRetry is how long the error of an Attempt holds. Work that is still needed is tried again within that time.
const LongestRetry = 75 * time.Second

// Attempt is work that an idle daemon doesn't do, such as a write. Nothing would show the repair once the work is no longer
// needed. So only repeated errors make the dependency fail, and they lapse. The work needs a deadline of its own.
type Attempt struct {
	results *Use
	began   time.Time
}

// Begin begins an attempt, which lasts until Close. what is a constant that names the work, such as "write a pod".
func (l *List) Begin(name Name, what string) Attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.uses, func(u *Use) bool { return u.key == what })
	if i < 0 {
		i = len(l.uses)
		l.uses = append(l.uses, &Use{list: l, name: name, key: what})
	}
	results := l.uses[i]
	results.update()
	results.underWay++
	return Attempt{results: results, began: time.Now()}
}

// Close ends the attempt. Without a Report, it has shown nothing about the dependency.
func (a Attempt) Close() {
	a.results.list.mu.Lock()
	defer a.results.list.mu.Unlock()
	a.results.underWay--
}

// Report records the result, which replaces that of earlier attempts at the same work.
func (a Attempt) Report(err error) {
	if err != nil {
		err = fmt.Errorf("%s: %w", a.results.key, err)
	}
	list := a.results.list
	list.mu.Lock()
	defer list.mu.Unlock()
	since := a.began
	if served := list.past[a.results.name].LastSuccess; served.After(since) {
		since = served // While the dependency served others, it was only slow.
	}
	a.results.report(since, err)
}
