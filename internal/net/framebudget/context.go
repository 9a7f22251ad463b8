// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"context"
	"sync/atomic"
	"time"
)

// Account says whom an operation's frames are charged to. The zero Account has no limit.
type Account struct {
	flow
	budget     *Budget
	network    string
	charged    bool
	persistent bool
	once       bool
	insistent  bool
	busy       bool
	paced      bool
	// began is when the start that the frames are part of began, or the zero Time.
	began time.Time
	// repeats is true until the first frame of a repeated operation has asked for its turn.
	repeats *atomic.Bool
}

type accountKey struct{}

// From returns the Account of a context.
func From(ctx context.Context) Account {
	a, _ := ctx.Value(accountKey{}).(Account)
	return a
}

// NewContext returns a context in which For charges b.
func NewContext(ctx context.Context, b *Budget) context.Context {
	return context.WithValue(ctx, accountKey{}, Account{budget: b})
}

// For charges frames to a Kubernetes namespace on a physical network. The namespace "" is the node itself.
func For(ctx context.Context, network, namespace string) context.Context {
	a := From(ctx)
	a.network = network
	a.namespace = namespace
	a.charged = a.budget != nil
	return context.WithValue(ctx, accountKey{}, a)
}

// Local is for frames that stay on the node, and so cost nothing.
func Local(ctx context.Context) context.Context {
	return NewContext(ctx, From(ctx).budget)
}

// Persistent asks senders to skip no retransmission, because it would be unsafe to mistake that for silence.
func Persistent(ctx context.Context) context.Context {
	a := From(ctx)
	a.persistent = true
	return context.WithValue(ctx, accountKey{}, a)
}

// Once asks senders to skip all retransmissions, because no answer is expected. Of Once and Persistent, the later call counts.
func Once(ctx context.Context) context.Context {
	a := From(ctx)
	a.once, a.persistent = true, false
	return context.WithValue(ctx, accountKey{}, a)
}

// Insistent lets a retransmission count as a first transmission if it gets no turn within longestInsistence.
func Insistent(ctx context.Context) context.Context {
	a := From(ctx)
	a.insistent = true
	return context.WithValue(ctx, accountKey{}, a)
}

// LongestQueueing is how long a busy virtual switch may hold a frame before it forwards or drops it.
const LongestQueueing = 250 * time.Millisecond

// Busy tells senders that the node's virtual switch may lag behind. A frame that hasn't left the node may then be
// queued rather than dropped, and its retransmissions would leave together with it.
func Busy(ctx context.Context) context.Context {
	a := From(ctx)
	a.busy = true
	return context.WithValue(ctx, accountKey{}, a)
}

// Repeated is for an operation that has failed before. Its first frame is charged as a retransmission.
func Repeated(ctx context.Context) context.Context {
	a := From(ctx)
	a.repeats = new(atomic.Bool)
	a.repeats.Store(true)
	return context.WithValue(ctx, accountKey{}, a)
}

// IsPersistent reports whether the Account is from Persistent.
func (a Account) IsPersistent() bool { return a.persistent }

// SendsOnce reports whether the Account is from Once.
func (a Account) SendsOnce() bool { return a.once }

// IsBusy reports whether the Account is from Busy.
func (a Account) IsBusy() bool { return a.busy }

// IsCharged reports whether retransmissions may have to wait.
func (a Account) IsCharged() bool { return a.charged }

// IsCapped reports whether first transmissions may have to wait, too.
func (a Account) IsCapped() bool { return a.charged && a.budget.limit > 0 }

// HasQueue reports whether frames are waiting for their turns on the Account's network.
func (a Account) HasQueue() bool { return a.charged && a.budget.hasQueue(a.network) }

// Request calls grant when a frame may be sent, possibly before it returns. grant must not block. previous is
// when the frame was last sent; the zero Time for a first transmission. withdraw ends the wait.
func (a Account) Request(previous time.Time, grant func()) (withdraw func()) {
	if !a.charged {
		grant()
		return func() {}
	}
	if a.repeats != nil && a.repeats.Swap(false) {
		previous = time.Now()
	}
	r := &request{flow: a.flow, since: time.Now(), began: a.began, previous: previous, grant: grant}
	if a.insistent {
		r.exemptFrom = time.Now().Add(longestInsistence)
	}
	return a.budget.enqueue(a.network, r)
}

// Wait waits for the turn of a first transmission. If ctx ends meanwhile, the error is its cause.
func Wait(ctx context.Context) error {
	if a := From(ctx); a.paced {
		a.repeats = nil
		return WaitToProbe(context.WithValue(ctx, accountKey{}, a), 1)
	}
	return From(ctx).wait(ctx)
}

// WaitForCap waits for a turn under the cap, and returns at once if there is none. It is for a frame that the node doesn't send
// itself, but causes a workload to send.
func WaitForCap(ctx context.Context) error {
	a := From(ctx)
	if !a.IsCapped() {
		return nil
	}
	a.repeats = nil
	return a.wait(ctx)
}

func (a Account) wait(ctx context.Context) error {
	granted, grant := context.WithCancel(context.Background())
	defer grant()
	withdraw := a.Request(time.Time{}, grant)
	defer withdraw()
	select {
	case <-granted.Done():
	case <-ctx.Done():
	}
	if granted.Err() == nil {
		return context.Cause(ctx)
	}
	return nil
}

// TakeSpareTurn charges a retransmission if no other frame waits and the limits allow one now, and reports whether it has.
func (a Account) TakeSpareTurn() bool {
	return !a.charged || a.budget.takeSpareTurn(a.network, a.flow)
}
