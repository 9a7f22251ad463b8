// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// inspect returns the problems on this node that keep an attachment from working. Unlike a CHECK, it ignores
// differences that needn't stop traffic, such as a route, and it doesn't ask the API.
func (s *Server) inspect(ctx context.Context, a state.Attachment) []entryproblem.Problem {
	problems := inspectPlug(a, podif.CheckGuestAttached)
	if len(problems) > 0 {
		return problems
	}
	note := func(reason string, err error) {
		if err != nil {
			problems = append(problems, entryproblem.Problem{Reason: reason, Message: err.Error()})
		}
	}
	if on := a.Segment(); !on.IsRouted() && on.PhysicalNetwork != "" {
		_, err := s.vswitch.PhysicalBridge(ctx, on.PhysicalNetwork)
		note(podevent.NoBridgeMapping, err)
	}
	lease, ok := s.leases.Get(a)
	if ok { // otherwise the pod's annotation says that the lease is lost
		note(podevent.InterfaceBroken, s.inspectInterface(ctx, a, lease))
	} else if !a.IsVM() {
		note(podevent.InterfaceBroken, podif.CheckCarrier(a)) // That may be why it is lost.
	}
	note(podevent.RenewalNotSent, s.leases.RenewalError(a))
	if a.Adoption != nil {
		problems = append(problems, s.inspectAdoption(a)...)
	}
	isFault := func(p entryproblem.Problem) bool { return !p.Advisory }
	if !slices.ContainsFunc(problems, isFault) { // otherwise drops may be a consequence, which is not worth another write
		problems = append(problems, s.drops.Problems(a)...)
	}
	note(podevent.FiltersNotInstalled, s.filters.Failure(a.Key()))
	return problems
}

// inspectAdoption returns the addresses that a guest can't adopt. In audit mode it leaves out those that are not granted, because
// the audit report lists them.
func (s *Server) inspectAdoption(a state.Attachment) []entryproblem.Problem {
	return slices.DeleteFunc(s.guests.AdoptionProblems(a), func(p entryproblem.Problem) bool {
		_, isInRange := a.Adoption.RangeOf(p.Fact.Address)
		return a.IsAudited() && !isInRange
	})
}

// inspectPlug returns a problem if a NIC has been unplugged from its guest. The controller then lets other clients have its leased address.
func inspectPlug(a state.Attachment, checkAttached func(state.Attachment) error) []entryproblem.Problem {
	if !a.IsVM() || a.HasVF() || !errors.Is(checkAttached(a), podif.ErrUnplugged) {
		return nil
	}
	return []entryproblem.Problem{{Reason: podevent.NICUnplugged, Advisory: true, Message: "the NIC has been unplugged from the guest, so the node lets its lease run out"}}
}

// inspectInterface returns the first fault on the path from the pod or guest to OVN.
func (s *Server) inspectInterface(ctx context.Context, a state.Attachment, lease dhcp.Lease) error {
	if err := podif.CheckOnNode(a); err != nil {
		return err
	}
	if err := s.inspectPodEnd(a, lease); err != nil {
		return err
	}
	if err := s.vswitch.CheckPort(ctx, a, lease); err != nil {
		return err
	}
	return s.vswitch.CheckInstalled(ctx, a)
}

func (s *Server) inspectPodEnd(a state.Attachment, lease dhcp.Lease) error {
	if !a.IsVM() {
		return podif.CheckAddressInPod(a, lease)
	}
	return s.inspectGuestLink(a)
}

// inspectGuestLink returns an error if no frame can pass between a guest and the node. A CHECK doesn't test that,
// since it is KubeVirt that connects the guest.
func (s *Server) inspectGuestLink(a state.Attachment) error {
	if !a.IsVM() {
		return nil
	}
	var unconnected error
	if s.isUnconnected(a) {
		unconnected = fmt.Errorf("no bridge connects interface %s to the guest: use the binding bridge or managedTap", a.IfName)
	}
	return cmp.Or(podif.CheckCarrier(a), podif.CheckTrunk(a), podif.CheckParentCarrier(a), unconnected)
}

// isSound reports whether an attachment's pod still exists, and neither daemon knows why its port would drop its frames.
func (s *Server) isSound(ctx context.Context, a state.Attachment) outcome.Result {
	ctx, cancel := context.WithTimeout(ctx, 2*inspectTimeout)
	defer cancel()
	lease, _ := s.leases.Get(a)
	if s.inspectInterface(ctx, a, lease) != nil || s.vswitch.NodeAccessTo(a.Segment()).Check(ctx) != nil {
		return outcome.Failed
	}
	pod, err := s.pods.PodOf(ctx, a)
	if err != nil {
		return outcome.Untested
	}
	isRejected := slices.ContainsFunc(s.pods.ProblemsIn(pod, a.NADKey), func(p entryproblem.Problem) bool { return !p.Advisory })
	return outcome.Of(pod != nil && !podend.Begun(pod) && !isRejected)
}
