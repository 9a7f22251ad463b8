// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A DHCP server that has lost its database leases addresses that other pods still have. Only the controller knows which
// pod may use an address, and it reports a conflict in an Event on the pod. Reading Events is expensive, so an ADD
// reads them only if another host answers for its address. If there is a conflict, the ADD declines the lease, is
// rolled back, and starts again.

const (
	// handoverTime is how long an ADD waits before it first checks for a conflict. A DEL releases its lease shortly
	// before it removes its entry from the annotation, and the server may lease the address again in between.
	handoverTime = time.Second
	// conflictChecks is how many times an ADD checks for a conflict if it can't test whether OVN lets its address pass.
	// The number is limited because the host that answers may not be a pod, and then the controller reports nothing.
	conflictChecks = 3
	// maxDeclines is how many times an ADD declines the same address. The first DECLINE may have been lost.
	maxDeclines = 2
)

// conflictError reports that the controller has rejected a pod's address, because a node or another pod has it.
type conflictError struct {
	addr netip.Addr
	// server is the DHCP server that leased the address. It is the zero Addr if the pod has no IPv4 lease.
	server netip.Addr
	// problem is what the controller has reported.
	problem string
	// reserved says that the address is a node's.
	reserved bool
	// started is when the ADD began.
	started time.Time
	// declined says that a DECLINE was sent, so the server may now lease another address.
	declined bool
}

func (e *conflictError) Error() string {
	if e.reserved {
		// Remedy: Keep [the nodes' addresses](addresses.md#addresses-of-nodes) out of the DHCP server's pool, and out of `ips`.
		return fmt.Sprintf("the pod was given the address of a node: %q", e.problem)
	}
	if !e.server.IsValid() {
		return fmt.Sprintf("another pod has the address: %q", e.problem)
	}
	// Remedy: The ADD couldn't [get another address](../concepts/leases.md#detect-address-conflicts). Look for a
	// reservation of this one, a second DHCP server, or a server that lost its lease database.
	return fmt.Sprintf("DHCP server %s has leased an address that another pod has: %q", e.server, e.problem)
}

// retryAfterDecline calls attach, and calls it again each time it has declined an address. attach gets the conflict
// that ended the previous attempt, or nil the first time.
func retryAfterDecline(ctx context.Context, attach func(last *conflictError) error) error {
	declines := map[netip.Addr]int{}
	var last *conflictError
	for {
		err := attach(last)
		conflict, ok := errors.AsType[*conflictError](err)
		if !ok && err != nil && last != nil {
			return fmt.Errorf("%w (before that, %v)", err, last)
		}
		if !ok || !conflict.declined || ctx.Err() != nil {
			return err
		}
		last = conflict
		declines[conflict.addr]++
		if declines[conflict.addr] == maxDeclines {
			return err
		}
	}
}

// declineLease declines the ADD's lease if the ADD can use another address. It returns the error that ends this attempt.
func (o *ovnWaiter) declineLease(ctx context.Context, a *state.Add, problem podevent.Problem) error {
	conflict := &conflictError{addr: a.Lease.Addr.Addr(), problem: problem.String(), started: a.Started}
	_, conflict.reserved = o.rejections.ofLease(a)
	if a.LeasesIPv4() {
		conflict.server = a.Lease.Server
	}
	if !o.leases.MayDecline(a) {
		return conflict
	}
	o.log.Warn("the DHCP server has leased an address that a node or another pod has; declining it", "pod", a.Namespace+"/"+a.Pod, "address", conflict.addr, "server", conflict.server)
	err := o.leases.Decline(ctx, a)
	conflict.declined = err == nil
	return errors.Join(conflict, err)
}

// awaitAddressConflict waits until the controller reports that another pod has the ADD's address, and that pod is keeping it.
// It checks at growing intervals, and reads Events only when inUse returns true. It returns false after the given
// number of checks, or when ctx ends.
func (o *ovnWaiter) awaitAddressConflict(ctx context.Context, a *state.Add, checks int, inUse func() bool) (problem podevent.Problem, ok bool) {
	for check := range checks {
		select {
		case <-time.After(handoverTime * time.Duration(max(1, check))):
		case <-ctx.Done():
			return podevent.Problem{}, false
		}
		if problem, ok := o.rejections.ofLease(a); ok {
			return problem, true
		}
		if !inUse() {
			continue
		}
		problems, _ := o.pods.Problems(ctx, a) // after an error, the next check may succeed
		problem, ok := findAddressConflict(problems, a.Lease.Addr.Addr())
		if ok && o.checkAddressHolder(ctx, problem, a.Lease.Addr.Addr()) == holderKeeps {
			return problem, true
		}
	}
	return podevent.Problem{}, false
}

// addressHolderState says whether the pod that the controller's AddressInUse Event names still has the address. That has to be
// checked, because an Event remains after the conflict has ended.
type addressHolderState int

const (
	holderKeeps   addressHolderState = iota // it keeps the address
	holderLeaving                           // it has the address, but is probably about to release it
	holderGone                              // it no longer has the address
)

// checkAddressHolder reads the pod that, according to a problem that the controller has reported, has an address. If the
// problem names no pod, it assumes that the conflict still exists.
func (o *ovnWaiter) checkAddressHolder(ctx context.Context, problem podevent.Problem, addr netip.Addr) addressHolderState {
	holder, ok := problem.HolderOf(addr)
	if !ok {
		return holderKeeps
	}
	pod, err := o.pods.GetPod(ctx, holder.Namespace, holder.Pod)
	if apierrors.IsNotFound(err) {
		return holderGone
	}
	if err != nil {
		return holderLeaving // the pod can't be read, so it is too early to decline
	}
	e, _, err := o.pods.Annotation().Entry(pod, holder.Attachment)
	has := slices.ContainsFunc(e.AllAddrs(), func(p netip.Prefix) bool { return p.Addr() == addr })
	granted := e.Static.Granted() && slices.Contains(e.Static.All(), addr)
	if err == nil && !has && !granted {
		return holderGone
	}
	if pod.DeletionTimestamp != nil || o.isBeingRemoved(podnet.UID(pod), holder.Attachment) {
		return holderLeaving
	}
	return holderKeeps
}

// isBeingRemoved reports whether this node is removing an attachment of a pod, and has no newer one.
func (o *ovnWaiter) isBeingRemoved(uid ktypes.UID, nadKey string) bool {
	for _, a := range o.attachments.All() {
		if a.UID == uid && a.NADKey == nadKey && a.State == state.Leaving && !o.attachments.IsEntryInherited(a) {
			return true
		}
	}
	return false
}
