// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

// minResumeTime is the least time for which a client keeps a lease that Keeper.Resume has taken over and that no server
// confirms.
const minResumeTime = 5 * time.Minute

// Resume takes over a lease that a client uses but that the Keeper has no record of, for example because the record
// could not be read. Only Addr of the lease must be known. Its times refer to the Keeper's clock. Resume does nothing
// if the key has a record.
//
// Resume returns at once, and Run then asks all servers for the address. OnChange reports the lease that a server
// grants, and OnLost reports a NAK, as for any lease. If no server answers, the lease ends at Expires, but not within
// the next five minutes. Until then, Lease and Acquire return the resumed lease.
//
// A RELEASE needs the lease's Server. If that is unknown and a request for the lease is
// under way, Release waits a few seconds for the answer, which names the server.
func (k *Keeper) Resume(ctx context.Context, key string, c Client, lease Lease) error {
	if c.Config.IPv6 && !isHost6(lease.Addr.Addr()) {
		return fmt.Errorf("resume lease on %s: %s is not a host's IPv6 address", c.IfName, lease.Addr)
	}
	if !c.Config.IPv6 && !IsHost(lease.Addr.Addr()) {
		return fmt.Errorf("resume lease on %s: %s is not a host's IPv4 address", c.IfName, lease.Addr)
	}
	if err := store.CheckKey(key); err != nil {
		return fmt.Errorf("resume lease on %s: %w", c.IfName, err)
	}
	netnsID, err := k.checkClient(c)
	if err != nil {
		return err
	}
	lock, err := k.lockKey(ctx, key, priorityJob)
	if err != nil {
		return err
	}
	defer lock.unlock()
	if _, known := k.records.Get(key); known {
		return nil
	}
	r := leaseRecord{State: bound, Client: newStoredClient(c, netnsID)}
	expires := lease.Expires
	lease = r.Client.resumedLease(lease, k.Now())
	isEndKnown := expires.After(lease.Acquired) || lease.IsRefused() && !expires.IsZero()
	if k.outlastsExpiry(r) && isEndKnown {
		lease.Expires = expires // Such a lease needs no extension, which would hide its expiry.
	}
	r.Lease, r.Notified = &lease, &lease
	k.extendLifetime(lock, r)
	k.saveRecord(lock.entry, r)
	return nil
}

// resumedLease completes a partly known lease with the client's identity, and sets its times so that REBINDING begins
// now.
func (id storedClient) resumedLease(lease Lease, now time.Time) Lease {
	client := id.leaseWithoutAddr()
	lease.HardwareAddr, lease.ClientID, lease.HostName = client.HardwareAddr, client.ClientID, client.HostName
	lease.Renew, lease.Rebind = now.Add(-time.Millisecond), now
	if lease.Acquired.IsZero() || !lease.Acquired.Before(lease.Renew) {
		lease.Acquired = now.Add(-2 * time.Millisecond)
	}
	if least := now.Add(minResumeTime); lease.Expires.Before(least) {
		lease.Expires = least
	}
	return lease
}
