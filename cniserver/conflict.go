// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// A DHCP server that has lost its database leases addresses that other pods still have. If the controller rejects its
// address, an ADD declines the lease, is rolled back, and starts again.

const (
	// answerTime is how long an ADD waits for a rejection if another host has answered for its address, and it can't test
	// whether OVN lets the address pass. That host may not be a pod, and then the controller reports nothing.
	answerTime = 4 * time.Second
	// maxDeclines is how many times the node declines the same address for one ADD. The first DECLINE may have been lost.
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
		// Remedy: Keep [the nodes' addresses](grants.md#addresses-of-nodes) out of the DHCP server's pool, and out of the pod's
		// `ips`.
		return fmt.Sprintf("the pod was given the address of a node: %q", e.problem)
	}
	if !e.server.IsValid() {
		return fmt.Sprintf("another pod has the address: %q", e.problem)
	}
	// Remedy: Look for a wrong DHCP reservation, a second DHCP server, or a server that has lost its leases.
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
		if !ok && err != nil && last != nil && !errors.Is(err, errNoLeaseAfterDecline) {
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
func (o *ovnWaiter) declineLease(ctx context.Context, a *state.Add, rejection *podapi.Rejection) error {
	conflict := &conflictError{addr: rejection.Address, problem: rejection.Text, reserved: rejection.Reserved, started: a.Started}
	if a.LeasesIPv4() {
		conflict.server = a.Lease.Server
	}
	inUse := cnierr.WithReason(podevent.AddressInUse, conflict)
	if !o.leases.MayDecline(a) {
		return inUse
	}
	if err := o.leases.Decline(ctx, a); err != nil {
		return errors.Join(inUse, err)
	}
	conflict.declined = true
	o.noteDecline(a.Attachment, a.Lease, conflict)
	return inUse
}

func (o *ovnWaiter) noteDecline(a state.Attachment, lease dhcp.Lease, conflict *conflictError) {
	o.log.Warn("the DHCP server has leased an address that a node or another pod has; declining it",
		"pod", a.Namespace+"/"+a.Pod, "address", conflict.addr, "server", conflict.server)
	o.declines.add(a, lease, conflict)
}

// declineOnConflict is for an ADD that hasn't seen OVN let its address pass. It gives the controller time, as long as
// patience, to reject the address, and returns nil only if no rejection stands then. It waits until the deadline for a
// holder that is about to release the address.
func (o *ovnWaiter) declineOnConflict(ctx context.Context, a *state.Add, addr netip.Addr, patience time.Duration, deadline time.Time) error {
	wanted := podevent.Fact{Address: addr}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if rejection := o.awaitRejection(waiting, a, wanted, func(context.Context) bool { return true }); rejection != nil {
		return o.declineLease(ctx, a, rejection)
	}
	for {
		rejection, err := o.pods.RejectionOf(ctx, a, wanted)
		if err != nil {
			// Remedy: Check that the node can reach the API server.
			return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("can't read whether the controller lets the pod use address %s: %w", addr, err))
		}
		if rejection == nil {
			return nil
		}
		holder := o.checkHolder(ctx, rejection.Fact, a.Lease.Server)
		if holder == holderGone && rejection.MayBeOver {
			return nil
		}
		if holder == holderUndecided && time.Now().After(deadline) {
			return &conflictError{addr: rejection.Address, server: a.Lease.Server, problem: rejection.Text}
		}
		if holder == holderKeeps || time.Now().After(deadline) {
			return o.declineLease(ctx, a, rejection)
		}
		if err := backoff.Sleep(ctx, handoverTime); err != nil {
			return err
		}
	}
}
