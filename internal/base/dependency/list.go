// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// maxError is the most bytes that a List keeps of an error.
const maxError = 600

// List has the dependencies of a process. It is safe for concurrent use, and its zero value is empty.
type List struct {
	mu        sync.Mutex
	past      map[Name]State // only the last success and the last error
	uses      []*Use
	unchecked map[Name]Unchecked
}

type contextKey struct{}

// NewContext returns a context whose work feeds a list.
func NewContext(ctx context.Context, l *List) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// From returns the list that a context's work feeds, or else one that nobody reads.
func From(ctx context.Context) *List {
	if l, ok := ctx.Value(contextKey{}).(*List); ok {
		return l
	}
	return &List{}
}

// Use is one of the ways in which a daemon uses a dependency, such as one watch. The dependency works while all of them do.
type Use struct {
	list *List
	name Name
	// key is set if the use has the results of attempts, and underWay counts those that have yet to end.
	key      string
	underWay int
	// isNew says that the use has never worked.
	isNew bool
	// isPresumed says that the dependency seems to have worked before the use began.
	isPresumed bool
	// requests is nil unless the use checks the dependency on request.
	requests chan chan<- struct{}

	current fault
	// overdue becomes the current fault at its time, unless a result comes first.
	overdue fault
}

// fault is a series of errors without a success between them. The zero value means that there is none.
type fault struct {
	text  string
	since time.Time
	// at is the time of the last error. It is zero while a use waits for its first result.
	at time.Time
	// ownSince is as in State.
	ownSince time.Time
}

// SharedError marks an error whose cause may be the same on all nodes.
type SharedError struct{ error }

// Shared returns err as a SharedError.
func Shared(err error) error { return SharedError{err} }

// A CommonError fails all requests to a dependency alike, so it doesn't matter which of them has met it.
type CommonError interface {
	error
	FailsAllRequests()
}

// Describe returns the text of an error, or only that of the CommonError in it. The cause then fits a short output.
func Describe(err error) string {
	if common, ok := errors.AsType[CommonError](err); ok {
		return common.Error()
	}
	return err.Error()
}

// Track begins a use, which lasts until Close. The daemon is not ready until the first Report or Forget.
func (l *List) Track(name Name) *Use {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	u := &Use{list: l, name: name, isNew: true, current: fault{text: "no answer yet", since: now, ownSince: now}}
	l.uses = append(l.uses, u)
	return u
}

// Close ends the use, and with it its error.
func (u *Use) Close() {
	u.list.mu.Lock()
	defer u.list.mu.Unlock()
	u.list.uses = slices.DeleteFunc(u.list.uses, func(other *Use) bool { return other == u })
}

// Report records a result, which holds until the next one. u may be nil.
func (u *Use) Report(err error) {
	if u == nil {
		return
	}
	u.list.mu.Lock()
	defer u.list.mu.Unlock()
	u.report(time.Now(), err)
}

// Forget ends the use's error without claiming a success.
func (u *Use) Forget() {
	u.list.mu.Lock()
	defer u.list.mu.Unlock()
	u.current, u.overdue = fault{}, fault{}
	u.isNew = false
}

// Presume is Forget for a dependency that has left signs of earlier work. Its next error has the same grace as after a success.
func (u *Use) Presume() {
	u.Forget()
	u.list.mu.Lock()
	defer u.list.mu.Unlock()
	u.isPresumed = true
}

// Expect makes err the use's error unless a result is reported in time. It then counts from this call.
func (u *Use) Expect(within time.Duration, err error) {
	u.list.mu.Lock()
	defer u.list.mu.Unlock()
	u.update()
	now := time.Now()
	u.overdue = fault{text: err.Error(), since: now, ownSince: now, at: now.Add(within)}
}

// report records the result of work that began at some time. The caller holds the list's lock.
func (u *Use) report(began time.Time, err error) {
	u.update()
	u.overdue = fault{}
	if err != nil {
		f := fault{text: Describe(err), since: began, at: time.Now()}
		if _, isShared := errors.AsType[SharedError](err); !isShared {
			f.ownSince = began
		}
		u.fail(f)
		return
	}
	u.current = fault{}
	u.isNew = false
	u.list.remember(u.name, func(s *State) { s.LastSuccess = time.Now() })
}

// update applies what the passing of time has changed.
func (u *Use) update() {
	if !u.overdue.at.IsZero() && !time.Now().Before(u.overdue.at) {
		u.fail(u.overdue)
		u.overdue = fault{}
	}
	if u.key != "" && u.underWay == 0 && time.Since(u.current.at) > LongestRetry {
		u.current = fault{}
	}
}

func (u *Use) fail(f fault) {
	f.text = printable(f.text)
	if !u.current.since.IsZero() {
		f.since = u.current.since
	}
	if !f.ownSince.IsZero() && !u.current.ownSince.IsZero() {
		f.ownSince = u.current.ownSince
	}
	u.current = f
	u.list.remember(u.name, func(s *State) { s.LastError, s.LastErrorTime = f.text, f.at })
}

func printable(text string) string { return plaintext.Shorten(plaintext.Escape(text), maxError) }

// lasted returns how long the current fault is known to have lasted.
func (u *Use) lasted() time.Duration {
	if u.key != "" {
		return u.current.at.Sub(u.current.since)
	}
	return time.Since(u.current.since)
}

func (l *List) remember(name Name, change func(*State)) {
	if l.past == nil {
		l.past = map[Name]State{}
	}
	s := l.past[name]
	s.Name = name
	change(&s)
	l.past[name] = s
}

// States returns what is known now. Of several errors of one dependency, it has the one that has lasted longest.
func (l *List) States() States {
	return l.states(func(f fault) bool { return !f.at.IsZero() })
}

// Readiness is like States, but a dependency also fails while its first answer is outstanding. That is no fault to report,
// but a rollout must not go on before the new version has reached all that it needs.
func (l *List) Readiness() States {
	return l.states(func(f fault) bool { return !f.since.IsZero() })
}

func (l *List) states(counts func(fault) bool) (all States) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, u := range l.uses {
		u.update()
	}
	for _, k := range kinds {
		s, isKnown := l.past[k.name]
		s.Name = k.name
		longest := time.Duration(-1)
		for _, u := range l.uses {
			if u.name != k.name || !counts(u.current) {
				continue
			}
			hasWorked := u.isPresumed || !u.isNew && !s.LastSuccess.IsZero()
			s.Failing = s.Failing || !hasWorked || u.lasted() >= k.grace
			if u.lasted() > longest {
				longest = u.lasted()
				s.Since, s.LastError, s.LastErrorTime = u.current.since, u.current.text, u.current.at
				s.OwnSince = u.current.ownSince
			}
		}
		if isKnown || s.Failing {
			all = append(all, s)
		}
	}
	return all
}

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

// logInterval is how often Log looks at the list, in which time alone can make a dependency fail.
const logInterval = 5 * time.Second

// Log logs when a dependency begins and ceases to make the daemon unready, and each check that can't be made, until ctx ends.
func (l *List) Log(ctx context.Context, log *slog.Logger) {
	wasFailing := map[Name]bool{}
	var wasUnchecked []Unchecked
	for backoff.Sleep(ctx, logInterval) == nil {
		unchecked := l.Unchecked()
		for _, u := range unchecked {
			if !slices.Contains(wasUnchecked, u) {
				log.Info("a check can't be made", "check", u.Name, "why", u.Why)
			}
		}
		wasUnchecked = unchecked
		for _, s := range l.States() {
			switch {
			case s.Failing && !wasFailing[s.Name]:
				log.Warn("a dependency fails, so the daemon is not ready", "dependency", s.Name, "since", s.Since, "err", s.LastError)
			case !s.Failing && wasFailing[s.Name]:
				log.Info("a dependency no longer fails", "dependency", s.Name)
			}
			wasFailing[s.Name] = s.Failing
		}
	}
}
