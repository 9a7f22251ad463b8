// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// This file is the only place where an ADD decides by an Event or by the words of a message. It serves a controller inside another
// program, which writes no facts into the entry unless that program lets it.

// rejectionInMessages returns such a controller's rejection of an IP address, or nil. inEntry are the problems in
// the attachment's entry.
func (r *Reader) rejectionInMessages(ctx context.Context, a state.Attachment, started time.Time, inEntry []entryproblem.Problem, addr netip.Addr) *Rejection {
	if !addr.IsValid() {
		return nil
	}
	if rejection := rejectionWithoutFacts(inEntry, addr); rejection != nil {
		return rejection
	}
	if slices.ContainsFunc(inEntry, func(p entryproblem.Problem) bool { return p.Fact != podevent.Fact{} }) {
		return nil // This controller writes facts.
	}
	events, _ := r.api.readProblems(ctx, a.Namespace, a.Pod, started) // Events may be missing in any case
	for _, event := range events {
		rejection := rejectionIn(event, addr)
		if rejection != nil {
			rejection.MayBeOver = true
			return rejection
		}
	}
	return nil
}

func rejectionWithoutFacts(inEntry []entryproblem.Problem, addr netip.Addr) *Rejection {
	for _, p := range inEntry {
		rejection := rejectionIn(podevent.NewProblem(p.Reason, p.Message, nil), addr)
		if rejection != nil && !p.Fact.IsRejection() {
			return rejection
		}
	}
	return nil
}

// rejectionIn returns the rejection of an IP address that a problem reports, or nil. The reason alone isn't enough: the
// problem may be about another attachment of the pod, or about the address that its previous sandbox had.
func rejectionIn(problem podevent.Problem, addr netip.Addr) *Rejection {
	if problem.Reason != podevent.AddressInUse || !problem.IsAboutAddress(addr) {
		return nil
	}
	holder, _ := problem.HolderOf(addr)
	return &Rejection{Fact: podevent.Fact{Address: addr, Holder: holder}, Text: problem.String()}
}
