// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"slices"
	"sync"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
)

// change returns the new value of a pod's annotation.
type change = func(old string) (string, error)

// batcher combines the changes that wait for one pod into one write. The VLANs of a trunk change at the same time, and all but
// one of their separate writes would conflict, again and again.
type batcher struct {
	writing keylock.Locks // by the pod's UID

	mu      sync.Mutex
	waiting []*batchedChange
}

type batchedChange struct {
	pod   ktypes.UID
	apply change
	// err is the result of the last call of apply, and isWritten says that this call counts.
	err       error
	isWritten bool
}

// write makes a change by calling send, unless another caller's write includes it first.
func (b *batcher) write(ctx context.Context, pod ktypes.UID, apply change, send func(change) error) error {
	own := &batchedChange{pod: pod, apply: apply}
	b.mu.Lock()
	b.waiting = append(b.waiting, own)
	b.mu.Unlock()
	defer b.withdraw(own)
	unlock, err := b.writing.Lock(ctx, string(pod), nil)
	if err != nil {
		return err
	}
	defer unlock()
	if own.isWritten {
		return own.err
	}
	var included []*batchedChange
	err = send(func(value string) (string, error) {
		value, included = b.applyWaiting(pod, value)
		return value, nil
	})
	if err != nil {
		return err
	}
	for _, c := range included {
		c.isWritten = true
	}
	return own.err
}

// applyWaiting applies all changes for a pod, except those that fail. The caller holds the pod's lock.
func (b *batcher) applyWaiting(pod ktypes.UID, value string) (_ string, included []*batchedChange) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.waiting {
		if c.pod != pod || c.isWritten {
			continue
		}
		var changed string
		if changed, c.err = c.apply(value); c.err == nil {
			value = changed
		}
		included = append(included, c)
	}
	return value, included
}

func (b *batcher) withdraw(own *batchedChange) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = slices.DeleteFunc(b.waiting, func(c *batchedChange) bool { return c == own })
}
