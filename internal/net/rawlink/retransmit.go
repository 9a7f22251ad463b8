// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// replyAfterEgress is how long to wait for the reply to a frame that has left the node, before sending it again.
const replyAfterEgress = 100 * time.Millisecond

// errMaySend ends the wait of a frame that the node's limit on sent frames now allows.
var errMaySend = errors.New("turn to send")

// Retransmitter sends a frame and its retransmissions, within the limit on sent frames that their context carries. The
// zero value is ready for the first transmission.
type Retransmitter struct {
	// Egress, if not nil, exempts retransmissions from the limit on sent frames until one of them has left the node.
	Egress *EgressWatch
	// Insists skips no retransmission: see framebudget.Insistent.
	Insists  bool
	lastSent time.Time
	sent     int
}

// Sent returns how many frames were sent.
func (r *Retransmitter) Sent() int { return r.sent }

// Transmit calls send when the node's limit on sent frames allows, and then receives like Await. If the limit doesn't allow a
// retransmission within wait, it is skipped, so that timeouts don't grow with the number of senders. After framebudget.Busy,
// the previous frame first gets time to pass the virtual switch. Replies to earlier frames are accepted in the meantime.
func (r *Retransmitter) Transmit(ctx context.Context, c Conn, send func() error, wait time.Duration, accept func(frame []byte) bool) error {
	if err := r.awaitFrameBudget(ctx, c, wait, accept); !errors.Is(err, errMaySend) {
		return err
	}
	r.lastSent = time.Now()
	r.sent++
	if err := send(); err != nil {
		return err
	}
	return Await(ctx, c, wait, accept)
}

// awaitFrameBudget returns errMaySend if the frame may be sent now, and otherwise the result of Await.
func (r *Retransmitter) awaitFrameBudget(ctx context.Context, c Conn, wait time.Duration, accept func(frame []byte) bool) error {
	account := framebudget.From(ctx)
	if r.lastSent.IsZero() || account.IsPaced() {
		if err := framebudget.Wait(ctx); err != nil {
			return err
		}
		return errMaySend
	}
	if account.IsBusy() {
		if err := Await(ctx, c, framebudget.LongestQueueing-time.Since(r.lastSent), accept); !errors.Is(err, ErrNoAnswer) {
			return err
		}
	}
	if r.Egress != nil {
		if !r.Egress.HasLeft() {
			return errMaySend
		}
		// OVN no longer drops the frames, so the reply is probably on its way.
		if err := Await(ctx, c, replyAfterEgress-time.Since(r.lastSent), accept); !errors.Is(err, ErrNoAnswer) {
			return err
		}
	}
	switch {
	case account.IsPersistent():
		wait = math.MaxInt64
	case account.SendsOnce():
		return Await(ctx, c, wait, accept)
	case r.Insists:
		account = framebudget.From(framebudget.Insistent(ctx))
		wait = math.MaxInt64
	}
	queued, end := context.WithCancelCause(ctx)
	defer end(nil)
	withdraw := account.Request(r.lastSent, func() { end(errMaySend) })
	defer withdraw()
	if err := context.Cause(queued); err != nil {
		return err
	}
	return Await(queued, c, wait, accept)
}

// BestEffortSender returns a send function for Transmit. It treats an error like a lost frame, unless the link is gone.
func BestEffortSender(c Conn, frame []byte) func() error {
	return func() error {
		if err := c.Send(frame); IsLinkGone(err) {
			return fmt.Errorf("send frame: %w", err)
		}
		return nil
	}
}

// SendOnce sends a frame that is not retransmitted, as soon as the node's limit on sent frames allows.
func SendOnce(ctx context.Context, c Conn, frame []byte) error {
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	return c.Send(frame)
}
