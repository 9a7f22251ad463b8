// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const (
	// unboundAfter is how long the port of a deleted pod may stay bound, so
	// that a RELEASE can pass it.
	unboundAfter = 30 * time.Second
	// A group of rows that could not be written is tried again after minRetry. The wait then
	// doubles each time, up to maxRetry.
	minRetry = time.Second
	maxRetry = 30 * time.Second
)

// sync reconciles some groups of rows, in one transaction unless the database refuses it.
func (l *loop) sync(ctx context.Context, db Database, keys []key) error {
	steps := l.steps(db, keys)
	refusal, err := l.transact(ctx, db, steps)
	if refusal == nil || err != nil {
		return err
	}
	var ports, rest []key
	for _, s := range steps {
		if s.makesPort() {
			ports = append(ports, s.key)
		} else {
			rest = append(rest, s.key)
		}
	}
	return l.divide(ctx, db, refusal, append(rest, ports...))
}

// divide splits a refused transaction until it finds the groups to blame. The others go through.
// Ports must be the last of the keys: by then it is known whether their port groups can be written.
// Each port is still written together with its groups.
func (l *loop) divide(ctx context.Context, db Database, refusal error, keys []key) error {
	if len(keys) == 1 {
		for _, s := range l.steps(db, keys) {
			if s.key == keys[0] {
				l.refused(s, refusal)
			}
		}
		return nil
	}
	half := len(keys) / 2
	for _, some := range [][]key{keys[:half], keys[half:]} {
		refusal, err := l.transact(ctx, db, l.steps(db, some))
		if err == nil && refusal != nil {
			err = l.divide(ctx, db, refusal, some)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// steps returns what to do about keys. It adds the port groups of each new port, which must not
// exist without them: if one of them can't be written, the port waits. It also adds the other ports
// of a virtual machine, since only one may have its addresses.
func (l *loop) steps(db Database, keys []key) []step {
	var steps []step
	looked := map[key]bool{}
	for work := slices.Clone(keys); len(work) > 0; work = work[1:] {
		k := work[0]
		if looked[k] {
			continue
		}
		looked[k] = true
		s, act := l.step(db, k)
		if !act {
			continue
		}
		steps = append(steps, s)
		if k.isPort() {
			work = append(work, l.inputs.givesWay(k)...)
		}
		if s.makesPort() {
			groups := l.inputs.members.portGroups(k)
			work = append(work, slices.DeleteFunc(groups, l.isRetried)...)
		}
	}
	steps = slices.DeleteFunc(steps, func(s step) bool { return s.makesPort() && l.waits(s) })
	slices.SortFunc(steps, func(a, b step) int { return strings.Compare(a.change.Key, b.change.Key) })
	return steps
}

// step returns what to do about one key; act is false if there is nothing to do.
func (l *loop) step(db Database, k key) (s step, act bool) {
	l.inputs.derivations.run(k, func() { s, act = l.derive(db, k) })
	if !act && l.inputs.isOver(k, s.outcome) {
		l.inputs.derivations.end(k)
		l.inputs.derivations.end(selectionKey(k))
	}
	return s, act
}

func (l *loop) derive(db Database, k key) (s step, act bool) {
	s = step{key: k, outcome: l.inputs.desired(k)}
	if err := l.zone.err(); err != nil && !isNewNetwork(db, k, s.outcome.rows) {
		l.suspended(k, err)
		return s, false
	}
	if s.outcome.former != nil {
		l.writeFormerAddress(k, *s.outcome.former)
	}
	l.problems.set(k.String(), slices.Concat(s.outcome.problems, l.bindingProblems(time.Now(), k, s.outcome.rows)))
	if s.want, act = l.target(k, s.outcome); !act {
		l.retries.Forget(k)
		return s, false
	}
	var err error
	if s.change, err = nbdb.Diff(k.String(), db.Rows(k.String(), s.want), s.want); err != nil {
		l.refused(s, err)
		return s, false
	}
	if s.change.Empty() {
		l.retries.Forget(k)
		l.noteMigration(k, s.outcome.migration.note)
		return s, false
	}
	return s, true
}

// isNewNetwork reports whether a group is a network of which no row exists. A zone gets these before its first node.
func isNewNetwork(db Database, k key, want nbdb.Rows) bool {
	return k.group == groupNetwork && db.Rows(k.String(), want).Empty()
}

// suspended records that a group's rows are not written. A policy or QoS must not seem to be in force then.
func (l *loop) suspended(k key, why error) {
	var problems []problem
	if l.inputs.policyObjects.compiled.peek(k).object != nil {
		problems = []problem{{k.policyObject(), ReasonNetworkUnusable, why.Error()}}
	}
	l.problems.set(k.String(), problems)
}

func (l *loop) waits(s step) bool {
	for _, group := range l.inputs.members.portGroups(s.key) {
		if l.isRetried(group) {
			l.refused(s, fmt.Errorf("the port is not created until the port group of %s can be written", group))
			return true
		}
	}
	return false
}

// isRetried reports whether a group couldn't be written the last time, so that its retry is scheduled.
func (l *loop) isRetried(k key) bool { return l.retries.NumRequeues(k) > 0 }

// step is one key's part of a transaction.
type step struct {
	key     key
	outcome outcome
	want    nbdb.Rows
	change  nbdb.Change
}

func (s step) makesPort() bool {
	return s.key.isPort() && s.change.AddsPort()
}

// transact writes steps in one transaction. refusal is the error if the database refuses it, err any other.
func (l *loop) transact(ctx context.Context, db Database, steps []step) (refusal, err error) {
	if len(steps) == 0 {
		return nil, nil
	}
	changes := make([]nbdb.Change, len(steps))
	for i, s := range steps {
		changes[i] = s.change
	}
	if err := db.Apply(ctx, changes...); errors.Is(err, nbdb.ErrRefused) {
		return err, nil
	} else if err != nil {
		return nil, err
	}
	l.wrote = true
	for _, s := range steps {
		l.log.Debug("rows written", "key", s.change.Key, "change", s.change)
		l.retries.Forget(s.key)
		l.inputs.wrote(s.key, s.want)
		l.noteMigration(s.key, s.outcome.migration.note)
	}
	return nil, nil
}

// refused records that a group's rows could not be written, and schedules a retry.
func (l *loop) refused(s step, err error) {
	wait := l.retries.When(s.key)
	l.inputs.derivations.dueAt(s.key, time.Now().Add(wait))
	l.log.Warn("can't write to OVN's northbound database; trying again", "key", s.key.String(), "retry", wait, "err", err)
	problems := slices.Clone(s.outcome.problems)
	for _, o := range l.concerned(s.key) {
		problems = append(problems, problem{o, ReasonRefused, err.Error()})
	}
	l.problems.set(s.key.String(), problems)
}

func (l *loop) concerned(k key) []object {
	var objects []object
	if k.isPort() && l.inputs.objects.pods.get(k.podName()) != nil {
		objects = append(objects, podObject(k.podName()))
	}
	if o := k.policyObject(); l.inputs.policyObjects.all.get(o) != nil {
		return append(objects, o)
	}
	objects = append(objects, l.inputs.policyObjects.usersOf(k)...)
	for _, nad := range l.inputs.networks.served.get(k.network) {
		objects = append(objects, nadObject(nad.name))
	}
	return objects
}

// target returns the rows that a group should have at this moment; act is false if
// there is nothing to do now.
func (l *loop) target(k key, d outcome) (want nbdb.Rows, act bool) {
	if d.keep || !d.rows.Empty() || !l.inputs.rows.get(k).present {
		delete(l.unwanted, k)
		return d.rows, !d.rows.Empty()
	}
	if k.group == groupNetwork {
		return nbdb.Rows{}, !l.inputs.rows.byNetwork.has(k.network)
	}
	// An inherited port would wait outside its port groups, and for no RELEASE of ours.
	if !k.isPort() || l.inputs.rows.get(k).inherited() {
		return nbdb.Rows{}, true
	}
	if l.unwanted[k].IsZero() {
		l.unwanted[k] = time.Now()
	}
	// A guest sends no RELEASE when its pod ends, so its port needn't stay.
	if wait := unboundAfter - time.Since(l.unwanted[k]); wait > 0 && l.bound(k) && !l.inputs.rows.get(k).guest && !l.inputs.rights.vmWaitsForMAC(k) && !l.inputs.objects.givenUp(k) {
		l.inputs.derivations.dueAt(k, time.Now().Add(wait))
		return nbdb.Rows{}, false
	}
	return nbdb.Rows{}, true
}
