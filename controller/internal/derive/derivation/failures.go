// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derivation

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the kinds of work whose panics a State contains.
const (
	WorkRead        = "read"        // storing an object, or the summary of a group's rows
	WorkMerge       = "merge"       // deciding about all NADs, or about all ranges of a network
	WorkDerive      = "derive"      // a port's outcome, or a derivation without rows
	WorkMemberships = "memberships" // the port groups and address sets of a port
	WorkPlan        = "plan"        // the rows of a group, and their comparison with the database
	WorkStatus      = "status"      // the status of a network's grants
)

// Task is one piece of work, such as reading a certain pod.
type Task struct{ Work, Subject string }

// Failures contains panics, and remembers which work has failed until it succeeds again.
type Failures struct {
	Catcher *panics.Catcher

	failed     map[Task]error
	unreported map[Task][]problem.Problem
}

// NewFailures returns an empty Failures. If catcher is nil, panics reach the caller.
func NewFailures(catcher *panics.Catcher) *Failures {
	return &Failures{
		Catcher:    catcher,
		failed:     map[Task]error{},
		unreported: map[Task][]problem.Problem{},
	}
}

// Contain calls do. If that panics, the objects that affected returns have a problem until the same task succeeds.
func (f *Failures) Contain(t Task, affected func() []object.Ref, do func()) error {
	err := f.Catcher.Do(t.Work, t.Subject, do)
	f.Record(t, affected, err)
	return err
}

// Record stores the result of a task. It calls affected only if err is set.
func (f *Failures) Record(t Task, affected func() []object.Ref, err error) {
	if err == nil && f.failed[t] == nil {
		return
	}
	f.unreported[t] = nil
	delete(f.failed, t)
	if err == nil {
		return
	}
	f.failed[t] = err
	_ = f.Catcher.Do(t.Work, "the objects of "+t.Subject, func() { // the log and the metric are all that is left then
		for _, o := range affected() {
			f.unreported[t] = append(f.unreported[t], problem.New(o, podevent.InternalError, err.Error()))
		}
	})
}

// Read calls store, which stores an object. If that panics, it calls standIn, which may be nil.
func (f *Failures) Read(o object.Ref, store func(), standIn func(bug error)) {
	if err := f.Contain(Task{WorkRead, o.String()}, Only(o), store); err != nil && standIn != nil {
		standIn(err)
	}
}

// ReadWithStatus is like read for an object whose stand-in reports the problem itself.
func (f *Failures) ReadWithStatus(o object.Ref, store func(), standIn func(bug error)) {
	if err := f.Catcher.Do(WorkRead, o.String(), store); err != nil {
		standIn(err)
	}
}

// Only returns the argument of Contain for work that affects one object.
func Only(o object.Ref) func() []object.Ref { return func() []object.Ref { return []object.Ref{o} } }

// ReasonOf returns the reason with which to report an error: InternalError for a panic, and otherwise usual.
func ReasonOf(err error, usual string) string {
	if panics.Is(err) {
		return podevent.InternalError
	}
	return usual
}

// TakeProblems returns the problems of the work that has panicked or recovered since the last call, by a name of that work.
func (f *Failures) TakeProblems() map[string][]problem.Problem {
	all := map[string][]problem.Problem{}
	for t, problems := range f.unreported {
		all[t.Work+" "+t.Subject] = problems
	}
	clear(f.unreported)
	return all
}

// Of returns the panic with which a task has last ended, or nil.
func (f *Failures) Of(t Task) error { return f.failed[t] }
