// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import "time"

// unsentRenewal is an attempt to renew a lease that has failed on this host, before any server could answer.
type unsentRenewal struct {
	err error
	// acquired is the lease's Acquired. The failure doesn't apply to a later lease.
	acquired time.Time
}

// RenewalError returns why the last request to renew the lease of a key could not be sent, even if the lease has expired
// since. It returns nil if the request was sent, whether or not a server has answered.
func (k *Keeper) RenewalError(key string) error {
	r, _ := k.records.Get(key)
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.entries[key]
	if !ok || r.Lease == nil || !r.Lease.Acquired.Equal(e.unsent.acquired) {
		return nil
	}
	return e.unsent.err
}

// setUnsent records for RenewalError how the last request for a lease has ended.
func (k *Keeper) setUnsent(e *keyState, unsent unsentRenewal) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e.unsent = unsent
}
