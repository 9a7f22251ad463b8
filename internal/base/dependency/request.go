// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"context"
	"slices"
)

// Some checks cost too much to be repeated all the time. A daemon makes them when a user asks.

// CheckOnRequest calls check for each Request about the use's dependency, one call at a time, until ctx ends.
func (u *Use) CheckOnRequest(ctx context.Context, check func()) {
	requests := make(chan chan<- struct{})
	u.list.mu.Lock()
	u.requests = requests
	u.list.mu.Unlock()
	for {
		select {
		case done := <-requests:
			check()
			close(done)
		case <-ctx.Done():
			return
		}
	}
}

// Request has a dependency checked, and returns when the list has the result or ctx ends. It does nothing if no use checks
// that dependency on request.
func (l *List) Request(ctx context.Context, name Name) {
	requests := l.requestsFor(name)
	if requests == nil {
		return
	}
	done := make(chan struct{})
	select {
	case requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (l *List) requestsFor(name Name) chan<- chan<- struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.uses, func(u *Use) bool { return u.name == name && u.requests != nil })
	if i < 0 {
		return nil
	}
	return l.uses[i].requests
}
