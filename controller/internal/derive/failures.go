// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the kinds of work whose panics a State contains.
const (
	workRead        = "read"        // storing an object, or the summary of a group's rows
	workMerge       = "merge"       // deciding about all NADs, or about all ranges of a network
	workDerive      = "derive"      // a port's outcome, or a derivation without rows
	workMemberships = "memberships" // the port groups and address sets of a port
	workPlan        = "plan"        // the rows of a group, and their comparison with the database
	workStatus      = "status"      // the status of a network's grants
)

// task is one piece of work, such as reading a certain pod.
type task struct{ work, subject string }

// failures contains panics, and remembers which work has failed until it succeeds again.
type failures struct {
	catcher *panics.Catcher

	failed     map[task]error
	unreported map[task][]problem.Problem
	// qos holds the QoS that stand-ins have replaced.
	qos *factMap[object.Ref, bool]
}

func newFailures(d *graph, catcher *panics.Catcher) *failures {
	return &failures{
		catcher:    catcher,
		failed:     map[task]error{},
		unreported: map[task][]problem.Problem{},
		qos:        facts.NewMap[object.Ref, bool](d, equal),
	}
}

// contain calls do. If that panics, the objects that affected returns have a problem until the same task succeeds.
func (f *failures) contain(t task, affected func() []object.Ref, do func()) error {
	err := f.catcher.Do(t.work, t.subject, do)
	f.record(t, affected, err)
	return err
}

// record stores the result of a task. It calls affected only if err is set.
func (f *failures) record(t task, affected func() []object.Ref, err error) {
	if err == nil && f.failed[t] == nil {
		return
	}
	f.unreported[t] = nil
	delete(f.failed, t)
	if err == nil {
		return
	}
	f.failed[t] = err
	_ = f.catcher.Do(t.work, "the objects of "+t.subject, func() { // the log and the metric are all that is left then
		for _, o := range affected() {
			f.unreported[t] = append(f.unreported[t], problem.New(o, podevent.InternalError, err.Error()))
		}
	})
}

// read calls store, which stores an object. If that panics, it calls standIn, which may be nil.
func (f *failures) read(o object.Ref, store func(), standIn func(bug error)) {
	if err := f.contain(task{workRead, o.String()}, only(o), store); err != nil && standIn != nil {
		standIn(err)
	}
}

// readWithStatus is like read for an object whose stand-in reports the problem itself.
func (f *failures) readWithStatus(o object.Ref, store func(), standIn func(bug error)) {
	if err := f.catcher.Do(workRead, o.String(), store); err != nil {
		standIn(err)
	}
}

func only(o object.Ref) func() []object.Ref { return func() []object.Ref { return []object.Ref{o} } }

// ReasonOf returns the reason with which to report an error: InternalError for a panic, and otherwise usual.
func ReasonOf(err error, usual string) string {
	if panics.Is(err) {
		return podevent.InternalError
	}
	return usual
}

// Contain calls do, which is the caller's work on one object. If that panics, the object has a problem until the same
// work succeeds. work is as in panics.Catcher.Do.
func (st *State) Contain(work string, o object.Ref, do func()) {
	_ = st.failures.contain(task{work, o.String()}, only(o), do) // TakeFailures reports it
}

// TakeFailures returns the problems of the work that has panicked or recovered since the last call, by a name of that work.
func (st *State) TakeFailures() map[string][]problem.Problem {
	all := map[string][]problem.Problem{}
	for t, problems := range st.failures.unreported {
		all[t.work+" "+t.subject] = problems
	}
	clear(st.failures.unreported)
	return all
}

// FailureOf returns the panic that has kept the rows with key k from being derived, or nil.
func (st *State) FailureOf(k rowgroup.Key) error {
	return st.failures.failed[task{workPlan, k.String()}]
}
