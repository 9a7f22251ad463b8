// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// controller is the part of a cluster that a restart loses. The methods in this file call the State in the order of the
// controller's loop.
type controller struct {
	state    *derive.State
	changed  sets.Set[object.Ref]
	problems map[string][]problem.Problem // by what has found them
	// refused holds the groups that the database hasn't accepted. Each round tries them again.
	refused map[rowgroup.Key]bool
	// writes go to the API server at the end of the round.
	writes []func()
}

func (c *cluster) startController() {
	c.controller = controller{
		state:    derive.New(derive.Options{PluginType: derive.DefaultPluginType, Zone: c.zone, PreviousAddresses: true}),
		changed:  sets.KeySet(c.objects).Union(sets.KeySet(c.pods)),
		problems: map[string][]problem.Problem{},
		refused:  map[rowgroup.Key]bool{},
	}
	c.state.BeginRound(c.now)
	for _, name := range []string{"n1", "n2"} {
		annotations := map[string]string{"k8s.ovn.org/zone-name": c.zone, "k8s.ovn.org/node-chassis-id": name}
		c.state.SetNode(name, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: annotations}})
	}
	c.readChanges()
	c.state.SetAdoptions(maps.Clone(c.records))
	for k, rows := range c.rows {
		c.state.SetRows(k, rows)
	}
}

// settle runs the controller and the nodes until they have nothing left to do.
func (c *cluster) settle() *violation {
	const maxRounds = 50
	for range maxRounds {
		c.round()
		if c.isBusy() {
			continue
		}
		c.followAnswers()
		if !c.isBusy() {
			return nil
		}
	}
	return violated("the controller doesn't come to rest", fmt.Sprintf("It is still busy after %d rounds.", maxRounds))
}

func (c *cluster) isBusy() bool { return len(c.changed) > 0 || c.state.HasDue() }

func (c *cluster) round() {
	c.state.BeginRound(c.now)
	c.readChanges()
	keys := c.refused
	c.refused = map[rowgroup.Key]bool{}
	c.state.DeriveDue(keys)
	for _, w := range c.state.TakeAdoptionWrites() {
		c.writeRecord(w)
	}
	if problems, changed := c.state.TakeNADProblems(); changed {
		c.problems[object.KindNAD] = problems
	}
	for o, status := range c.state.TakePolicyStatus() {
		c.problems[o.String()] = status.Problems
	}
	var newNetworks, rest []rowgroup.Key
	for _, k := range rowgroup.Sorted(keys) {
		if k.Kind == rowgroup.KindNetwork && !c.hasRows(k) {
			newNetworks = append(newNetworks, k)
		} else {
			rest = append(rest, k)
		}
	}
	c.transact(newNetworks)
	c.transact(rest)
	c.writeToAPI()
}

func (c *cluster) readChanges() {
	for _, o := range slices.SortedFunc(maps.Keys(c.changed), object.Ref.Compare) {
		switch o.Kind {
		case object.KindPod:
			c.problems[o.String()] = c.state.SetPod(o, c.pods[o].pod(o)).Problems
		case object.KindNAD:
			c.state.SetNAD(o, c.objects[o])
		case object.KindNamespace:
			c.state.SetNamespace(o.Name, c.objects[o])
		case object.KindGrant:
			c.state.SetGrant(o.Name, c.objects[o])
		default:
			c.state.SetPolicy(o, c.objects[o])
		}
	}
	clear(c.changed)
	c.state.UpdateRanges()
}

// transact derives all groups before it writes any.
func (c *cluster) transact(keys []rowgroup.Key) {
	c.state.UpdateMemberships(keys)
	var commits []func()
	for _, k := range keys {
		_ = c.state.Derive(k, func(out derived.Outcome) bool { // Without a Catcher, there is no error.
			c.problems[k.String()] = out.Problems
			c.editBeforeRows(k, out)
			if !c.mustWrite(k, out) {
				c.editPortRecord(k, out.Record)
				return false
			}
			commits = append(commits, func() { c.commit(k, out) })
			return true
		})
	}
	for _, commit := range commits {
		commit()
	}
}

func (c *cluster) mustWrite(k rowgroup.Key, out derived.Outcome) bool {
	if out.Keep || !out.Rows.Empty() || !c.state.Exists(k) {
		return !out.Rows.Empty()
	}
	return k.Kind != rowgroup.KindNetwork || !c.state.HasPorts(k.Network())
}

func (c *cluster) commit(k rowgroup.Key, out derived.Outcome) {
	if !c.accepts(k, out.Rows) {
		c.refused[k] = true
		return
	}
	c.storeRows(k, out.Rows)
	c.state.RecordWrite(k, out.Rows)
	if out.Edit != nil {
		c.editLater(k, out.Edit)
	}
	c.editPortRecord(k, out.Record)
}

func (c *cluster) editBeforeRows(k rowgroup.Key, out derived.Outcome) {
	if previous := out.Previous; previous != nil {
		c.editLater(k, previous.Edit)
		c.writes = append(c.writes, func() { c.state.ForgetPreviousAddress(k, previous.Client) })
	}
	if answer := out.Adoption.Edit; answer != nil {
		c.editLater(k, func(e *podnet.Entry) { answer.Apply(e) })
	}
	if out.Adoption.Write != nil {
		c.writeRecord(out.Adoption.Write)
	}
}

func (c *cluster) editLater(k rowgroup.Key, change derived.EntryEdit) {
	c.writes = append(c.writes, func() { c.editEntry(object.Pod(k.PodName()), change) })
}

func (c *cluster) editPortRecord(k rowgroup.Key, record *nbrows.RecordEdit) {
	if record == nil {
		return
	}
	o := object.Pod(k.PodName())
	c.writes = append(c.writes, func() { c.annotate(o, must(record.Apply(c.pods[o].annotation))) })
}

// writeRecord can't lose a race, because there is only one zone.
func (c *cluster) writeRecord(w *derived.AdoptionWrite) {
	c.state.BeginAdoptionWrite(w)
	c.writes = append(c.writes, func() {
		name := adopted.Name(w.Record.Network, w.Record.Addr)
		record := w.Record
		record.Version += "1"
		c.records[name] = &record
		if w.Verb == derived.DeleteRecord {
			delete(c.records, name)
		}
		c.state.EndAdoptionWrite(w, nil)
		c.state.SetAdoption(name, c.records[name])
	})
}

func (c *cluster) writeToAPI() {
	for _, write := range c.writes {
		write()
	}
	c.writes = nil
	if !c.state.GrantStatusesDue() {
		return
	}
	for uid, status := range c.state.TakeGrantStatuses() {
		c.writeGrantStatus(string(uid), status)
	}
}
