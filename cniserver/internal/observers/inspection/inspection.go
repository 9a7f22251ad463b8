// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package inspection finds the faults between a running workload and OVN on its own node, such as a link that is down.
package inspection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// soundTimeout is how long IsSound waits for Open vSwitch's database and the API.
const soundTimeout = 2 * time.Second

// Inspector inspects the attachments of a node.
type Inspector struct {
	Attachments *state.Store
	Pods        *podapi.Writer
	Leases      *leases.Manager
	Links       links.Opener
	Datapath    Datapath
	// AdoptionProblems is that of guest.Tracker, and CheckAttachment that of attach.Attacher.
	AdoptionProblems func(state.Attachment) []entryproblem.Problem
	CheckAttachment  func(context.Context, cnicall.Call) error

	// unconnected holds the keys of the attachments for which a GuestNotConnected Event was created.
	unconnected sync.Map
}

// Problems returns the faults on this node that keep an attachment from working. Unlike a CHECK, it ignores
// differences that needn't stop traffic, such as a route, and it doesn't ask the API.
func (i *Inspector) Problems(ctx context.Context, a state.Attachment, _ []entryproblem.Problem) (problems []entryproblem.Problem) {
	note := func(reason string, err error) {
		if err != nil {
			problems = append(problems, problemOf(reason, err))
		}
	}
	if on := a.Segment(); !on.IsRouted() && on.PhysicalNetwork != "" {
		note(podevent.NoBridgeMapping, i.Datapath.CheckBridge(ctx, on.PhysicalNetwork))
	}
	lease, ok := i.Leases.Get(a)
	if ok { // otherwise the pod's annotation says that the lease is lost
		note(podevent.InterfaceBroken, i.inspectInterface(ctx, a, lease))
	} else if !a.IsVM() {
		note(podevent.InterfaceBroken, i.Datapath.CheckCarrier(a)) // That may be why it is lost.
	}
	note(podevent.RenewalNotSent, i.Leases.RenewalError(a))
	if a.Adoption != nil {
		problems = append(problems, i.inspectAdoption(a)...)
	}
	return problems
}

func problemOf(reason string, err error) entryproblem.Problem {
	p := entryproblem.Problem{Reason: reason, Message: err.Error()}
	if _, isNotInstalled := errors.AsType[notInstalledError](err); isNotInstalled {
		p.Causes = entryproblem.CauseNotInstalled
	}
	return p
}

// inspectAdoption returns the addresses that a guest can't adopt. In audit mode it leaves out those that are not granted, because
// the audit report lists them.
func (i *Inspector) inspectAdoption(a state.Attachment) []entryproblem.Problem {
	return slices.DeleteFunc(i.AdoptionProblems(a), func(p entryproblem.Problem) bool {
		_, isInRange := a.Adoption.RangeOf(p.Fact.Address)
		return a.IsAudited() && !isInRange
	})
}

// inspectInterface returns the first fault on the path from the pod or guest to OVN.
func (i *Inspector) inspectInterface(ctx context.Context, a state.Attachment, lease dhcp.Lease) error {
	if err := i.Datapath.CheckLinks(a, lease); err != nil {
		return err
	}
	if err := i.checkConnected(a); err != nil {
		return err
	}
	return i.Datapath.CheckPort(ctx, a, lease)
}

// checkConnected returns an error if KubeVirt has not connected an interface to its guest.
func (i *Inspector) checkConnected(a state.Attachment) error {
	if !a.IsVM() || !i.isUnconnected(a) {
		return nil
	}
	return fmt.Errorf("no bridge connects interface %s to the guest: use the binding bridge or managedTap", a.IfName)
}

// IsSound reports whether an attachment's pod still exists, and neither daemon knows why its port would drop its frames.
func (i *Inspector) IsSound(ctx context.Context, a state.Attachment) outcome.Result {
	ctx, cancel := context.WithTimeout(ctx, soundTimeout)
	defer cancel()
	lease, _ := i.Leases.Get(a)
	if i.inspectInterface(ctx, a, lease) != nil || i.Links.NodeAccessTo(a.Segment()).Check(ctx) != nil {
		return outcome.Failed
	}
	pod, err := i.Pods.PodOf(ctx, a)
	if err != nil {
		return outcome.Untested
	}
	isRejected := slices.ContainsFunc(i.Pods.ProblemsIn(pod, a.NADKey), func(p entryproblem.Problem) bool { return !p.Advisory })
	return outcome.Of(pod != nil && !podend.Begun(pod) && !isRejected)
}

// CheckForTrace runs a CHECK of an attachment, so that the trace command and the container runtime can't disagree. It also
// checks the link to a guest.
func (i *Inspector) CheckForTrace(ctx context.Context, a state.Attachment) *evidence.Check {
	err := i.CheckAttachment(ctx, cnicall.Call{ContainerID: a.ContainerID, IfName: a.IfName})
	if err == nil {
		if err := cmp.Or(checkGuestLink(a), i.checkConnected(a)); err != nil {
			return &evidence.Check{Part: evidence.PartInterface, Error: err.Error()}
		}
		return &evidence.Check{}
	}
	if m, ok := errors.AsType[attach.MismatchError](err); ok {
		return &evidence.Check{Part: m.Part, Error: m.Error()}
	}
	return &evidence.Check{Error: err.Error()}
}
