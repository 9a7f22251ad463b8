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

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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

// maxNewPorts limits the ports that one transaction creates. All ports of a large cluster would take the
// server longer than a transaction may, and several times the memory that the controller needs otherwise.
const maxNewPorts = 1000

// batches divides groups among transactions. New networks come first, since all other rows need them. The rest is
// one transaction, unless there are too many new ports. Each of these is created together with its port groups.
// A new transit switch has a transaction of its own, because it may have a port for every node.
func batches(keys map[rowgroup.Key]bool, exists func(rowgroup.Key) bool) [][]rowgroup.Key {
	var networks, transits, ports, rest []rowgroup.Key
	for _, k := range rowgroup.Sorted(keys) {
		switch {
		case k.Kind == rowgroup.KindNetwork && !exists(k):
			networks = append(networks, k)
		case k.Kind == rowgroup.KindTransit && !exists(k):
			transits = append(transits, k)
		case k.IsPort() && !exists(k):
			ports = append(ports, k)
		default:
			rest = append(rest, k)
		}
	}
	first := min(len(ports), maxNewPorts)
	all := slices.AppendSeq([][]rowgroup.Key{networks}, slices.Chunk(transits, 1))
	all = append(all, append(rest, ports[:first]...))
	return slices.AppendSeq(all, slices.Chunk(ports[first:], maxNewPorts))
}

// sync reconciles some groups of rows, in one transaction unless the database refuses it.
func (l *loop) sync(ctx context.Context, db Database, keys []rowgroup.Key) error {
	steps := l.steps(db, keys)
	refusal, err := l.transact(ctx, db, steps)
	if refusal == nil || err != nil {
		return err
	}
	var ports, rest []rowgroup.Key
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
func (l *loop) divide(ctx context.Context, db Database, refusal error, keys []rowgroup.Key) error {
	if len(keys) == 1 {
		for _, s := range l.steps(db, keys) {
			if s.key == keys[0] {
				l.refused(s, refusal)
			}
		}
		if panics.Is(refusal) {
			l.state.ReplacePolicies(keys[0], refusal)
		}
		return nil
	}
	half := len(keys) / 2
	for _, some := range [][]rowgroup.Key{keys[:half], keys[half:]} {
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
func (l *loop) steps(db Database, keys []rowgroup.Key) []step {
	l.state.UpdateMemberships(keys)
	var steps []step
	looked := map[rowgroup.Key]bool{}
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
		if k.IsPort() {
			siblings := l.state.SiblingPorts(k)
			l.state.UpdateMemberships(siblings)
			work = append(work, siblings...)
		}
		if s.makesPort() {
			groups := l.state.PortGroups(k)
			work = append(work, slices.DeleteFunc(groups, l.isRetried)...)
		}
	}
	steps = slices.DeleteFunc(steps, func(s step) bool { return l.waitsForFailedGroup(s) || s.makesPort() && l.waits(s) })
	slices.SortFunc(steps, func(a, b step) int { return strings.Compare(a.change.Key, b.change.Key) })
	return steps
}

// step returns what to do about one key; act is false if there is nothing to do.
func (l *loop) step(db Database, k rowgroup.Key) (s step, act bool) {
	bug := l.state.Derive(k, func(desired derived.Outcome) bool {
		s, act = l.plan(db, k, desired)
		return act
	})
	return s, act && bug == nil
}

// plan compares what was derived for a group with the database.
func (l *loop) plan(db Database, k rowgroup.Key, desired derived.Outcome) (s step, act bool) {
	s = step{key: k, outcome: desired}
	if err := l.zone.err(); err != nil && !isNewNetwork(db, k, s.outcome.Rows) {
		l.suspended(k, err)
		return s, false
	}
	l.setEdit(k, previousAddressEdit, l.previousAddressEdit(k, s.outcome.Previous))
	l.readLease(k, s.outcome.ReadLease)
	l.publishLease(k, s.outcome.Publish)
	l.adopt(k, s.outcome.Adoption)
	l.setProblems(k, k.String(), slices.Concat(s.outcome.Problems, l.bindingProblems(time.Now(), k, s.outcome.Rows)))
	if k.Kind == rowgroup.KindNetwork {
		l.setOutage(k.Network(), s.outcome.Outage)
	}
	l.setSilentNextHop(k, s.outcome.SilentNextHop)
	l.followRouter(k, s.outcome.Router)
	l.checkFlooding(time.Now(), k, s.outcome.Rows)
	if s.want, act = l.target(db, k, s.outcome); !act {
		l.retries.Forget(k)
		l.setEdit(k, recordEdit, portRecordEdit(s.outcome.Record))
		return s, false
	}
	have := db.Rows(k.String(), s.want)
	var err error
	if s.change, err = nbdb.Diff(k.String(), have, s.want); err != nil {
		l.refused(s, err)
		return s, false
	}
	if s.change.Empty() {
		l.retries.Forget(k)
		l.editAfterRows(s)
		return s, false
	}
	if l.ownership.WasTaken(db, k, have) {
		l.pending.addOwner(k.String())
		return s, false
	}
	return s, true
}

// previousAddressEdit returns the edit that tells the node the previous address of a port's client, or nil if previous is
// nil. The port is created after the write, even if that has failed.
func (l *loop) previousAddressEdit(k rowgroup.Key, previous *derived.PreviousAddress) *edit {
	if previous == nil {
		return nil
	}
	e := l.entryEdit(k, previous.Edit)
	e.value = previous
	e.done = func(err error) {
		if !apierrors.IsNotFound(err) { // otherwise the address is for the pod that takes the place of this one
			l.state.ForgetPreviousAddress(k, previous.Client)
		}
	}
	return e
}

// editAfterRows sets the edits that may be written only when the database has a step's rows. The controller of another
// zone, for example, enables its port as soon as it reads that ours has yielded.
func (l *loop) editAfterRows(s step) {
	l.setEdit(s.key, afterRowsEdit, l.entryEdit(s.key, s.outcome.Edit))
	l.setEdit(s.key, auditEdit, auditGrantEdit(s.key, s.outcome.Audit))
	l.setEdit(s.key, surveyEdit, surveyRelayEdit(s.key, s.outcome.SurveyRelay))
	l.setEdit(s.key, uplinkEdit, portUplinkEdit(s.key, s.outcome.Uplink))
	l.setEdit(s.key, subnetEdit, nodeSubnetEdit(s.key, s.outcome.NodeSubnet))
	l.setEdit(s.key, recordEdit, portRecordEdit(s.outcome.Record))
}

// portRecordEdit returns the edit that changes the record of a port, or nil if record is nil.
func portRecordEdit(record *nbrows.RecordEdit) *edit {
	if record == nil {
		return nil
	}
	return &edit{priority: immediate, apply: record.Apply, value: record}
}

// isNewNetwork reports whether a group is a network of which no row exists. A zone gets these before its first node.
func isNewNetwork(db Database, k rowgroup.Key, want nbdb.Rows) bool {
	return k.Kind == rowgroup.KindNetwork && db.Rows(k.String(), want).Empty()
}

// suspended records that a group's rows are not written. A policy or QoS must not seem to be in force then.
func (l *loop) suspended(k rowgroup.Key, why error) {
	var problems []problem.Problem
	if l.state.HasPolicy(k) {
		problems = []problem.Problem{problem.New(k.PolicyObject(), podevent.NetworkUnusable, why.Error())}
	}
	l.setProblems(k, k.String(), problems)
}

func (l *loop) waits(s step) bool {
	for _, group := range l.state.PortGroups(s.key) {
		if l.isRetried(group) {
			l.refused(s, fmt.Errorf("the port is not created until the port group of %s can be written", group))
			return true
		}
	}
	return false
}

// waitsForFailedGroup reports whether a step would create or change a port, although a panic keeps one of its port groups
// from following. The port is then tried again later.
func (l *loop) waitsForFailedGroup(s step) bool {
	if !s.key.IsPort() || s.want.Empty() {
		return false
	}
	for _, group := range l.state.PortGroups(s.key) {
		if bug := l.state.FailureOf(group); bug != nil {
			l.refused(s, fmt.Errorf("the port is not written until the rows of %s can be derived: %w", group, bug))
			return true
		}
	}
	return false
}

// isRetried reports whether a group couldn't be written the last time, so that its retry is scheduled.
func (l *loop) isRetried(k rowgroup.Key) bool { return l.retries.NumRequeues(k) > 0 }

// step is one key's part of a transaction.
type step struct {
	key     rowgroup.Key
	outcome derived.Outcome
	want    nbdb.Rows
	change  nbdb.Change
}

func (s step) makesPort() bool {
	return s.key.IsPort() && s.change.AddsPort()
}

// transact writes steps in one transaction. refusal is the error if the database refuses it or a bug keeps it
// from being sent, and err any other.
func (l *loop) transact(ctx context.Context, db Database, steps []step) (refusal, err error) {
	if len(steps) == 0 {
		return nil, nil
	}
	changes := make([]nbdb.Change, len(steps))
	for i, s := range steps {
		changes[i] = s.change
	}
	err = l.panics.Try("write", "a transaction", func() error { return db.Apply(ctx, changes...) })
	if errors.Is(err, nbdb.ErrRefused) || panics.Is(err) {
		return err, nil
	}
	if err != nil {
		return nil, err
	}
	l.wrote = true
	for _, s := range steps {
		l.log.Debug("rows written", "key", s.change.Key, "change", s.change)
		l.retries.Forget(s.key)
		l.state.RecordWrite(s.key, s.want)
		l.editAfterRows(s)
	}
	return nil, nil
}

// refused records that a group's rows could not be written, and schedules a retry.
func (l *loop) refused(s step, err error) {
	wait := l.retries.When(s.key)
	l.state.DueAt(s.key, time.Now().Add(wait))
	l.log.Warn("can't write to OVN's northbound database; trying again", "key", s.key.String(), "retry", wait, "err", err)
	problems := slices.Clone(s.outcome.Problems)
	for _, o := range l.state.AffectedObjects(s.key) {
		problems = append(problems, problem.New(o, derivation.ReasonOf(err, podevent.NorthboundRefused), err.Error()))
	}
	l.setProblems(s.key, s.key.String(), problems)
}

// target returns the rows that a group should have at this moment; act is false if
// there is nothing to do now.
func (l *loop) target(db Database, k rowgroup.Key, d derived.Outcome) (want nbdb.Rows, act bool) {
	if d.Keep || !d.Rows.Empty() || !l.state.Exists(k) {
		delete(l.unwanted, k)
		return d.Rows, !d.Rows.Empty()
	}
	if k.Kind == rowgroup.KindNetwork {
		return nbdb.Rows{}, !l.state.HasPorts(k.Network())
	}
	if !k.IsPort() {
		return nbdb.Rows{}, true
	}
	if l.unwanted[k].IsZero() {
		l.unwanted[k] = time.Now()
	}
	wait := unboundAfter - time.Since(l.unwanted[k])
	if wait > 0 && l.bound(k) && l.state.AwaitsRelease(k, db.Rows(k.String(), d.Rows)) {
		l.state.DueAt(k, time.Now().Add(wait))
		return nbdb.Rows{}, false
	}
	return nbdb.Rows{}, true
}
