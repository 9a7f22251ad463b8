// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// ADDs take turns at polling by ARP until OVN lets their address pass. OVN pins the ports in about the order in which
// the ADDs come, so the first request of those that have waited is usually answered.
const (
	pollsAtOnce     = 2
	longestPollTurn = 500 * time.Millisecond
)

// ovnWaiter waits until OVN has installed a port, and knows how OVN is getting on with the node's ADDs. If a wait fails, the error
// includes the problems that the controller has reported on the pod.
type ovnWaiter struct {
	vswitch Switch
	pods    *podapi.Reader
	timeout time.Duration
	// polls paces the ADDs that poll by ARP until OVN lets their address pass.
	polls state.Pacer
	// isNodeBusy reports whether so many ADDs are in progress that Open vSwitch may lag behind.
	isNodeBusy func() bool
	// lastProgress is when OVN has last installed a port or allowed an address for an ADD.
	lastProgress atomic.Pointer[time.Time]
	readFlows    flowReader
}

// awaitPort waits until the logical port is installed on this node.
func (o *ovnWaiter) awaitPort(ctx context.Context, a *state.Add) error {
	wait, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	err := o.vswitch.AwaitInstalled(wait, a.Attachment)
	a.Installed = time.Now()
	if err == nil {
		o.noteProgress()
	}
	return o.explain(ctx, a, err)
}

// explain adds what the controller has reported, or else the state of ovn-controller, to the error of a wait for OVN. err may be nil.
func (o *ovnWaiter) explain(ctx context.Context, a *state.Add, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	problems, reason, problemsErr := o.pods.Problems(ctx, a)
	if problems != "" {
		return cnierr.WithReason(reason, fmt.Errorf("%w; %w: %s", err, ErrReportedOnPod, problems))
	}
	return errors.Join(withOVNControllerState(err, dependency.From(ctx).States()), problemsErr)
}

// beginPolling waits for an ADD's turn at polling by ARP, and returns the context for the polls. Its timeout starts only
// now, so that the time in the queue doesn't shorten the wait for OVN or the watch for a conflict.
func (o *ovnWaiter) beginPolling(ctx context.Context, on state.Segment) (polling context.Context, done func()) {
	endTurn := o.polls.Wait(ctx, on)
	polling, cancel := context.WithTimeout(o.allowForLag(ctx), o.timeout)
	return polling, func() {
		cancel()
		endTurn()
	}
}

// allowForLag returns the context for an exchange of frames through Open vSwitch that begins now.
func (o *ovnWaiter) allowForLag(ctx context.Context) context.Context {
	if o.isNodeBusy() {
		return framebudget.Busy(ctx)
	}
	return ctx
}

// noteProgress records that OVN has installed a port or allowed an address on this node.
func (o *ovnWaiter) noteProgress() { o.lastProgress.Store(new(time.Now())) }

// isProgressing reports whether OVN has done that for any ADD in the second half of a whole wait.
func (o *ovnWaiter) isProgressing() bool {
	last := o.lastProgress.Load()
	return last != nil && time.Since(*last) < o.timeout/2
}
