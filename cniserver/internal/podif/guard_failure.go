// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// NoteFailure logs that an attachment's nftables rules could not be written, and asks for a Repair.
func (g *Guard) NoteFailure(a state.Attachment, err error) {
	if g.Failure(a) == nil {
		g.log.Warn("can't fully restrict what a pod sends: it may act as a router or DHCP server, or use others' addresses", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
	if g.OnFailure != nil {
		g.OnFailure(a.Key())
	}
}

// Repair repeats each step that calls NoteFailure. Failure returns the result until the next Repair. The caller holds the
// attachment's lock.
func (g *Guard) Repair(a state.Attachment) error {
	err := withNetns(a, func(netns *Netns) error { return g.Ensure(a, netns) })
	err = cmp.Or(err, g.joinSiblings(a))
	if mayHaveFormerSourceFilter(a) {
		err = cmp.Or(err, g.emptySourceFilter(a))
	}
	if err == nil || CheckOnNode(a) != nil { // a broken interface is a problem of its own
		g.failures.Delete(a.Key())
		return nil
	}
	g.failures.Store(a.Key(), err)
	return err
}

// Failure returns why an attachment lacks some of its rules, or nil.
func (g *Guard) Failure(a state.Attachment) error {
	stored, _ := g.failures.Load(a.Key())
	err, _ := stored.(error)
	return err
}

// changesFrames reports whether a rule writes into frames. Newer kernels reject that in a user namespace.
func changesFrames(rule []expr.Any) bool {
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		payload, ok := e.(*expr.Payload)
		return ok && payload.OperationType == expr.PayloadWrite
	})
}
