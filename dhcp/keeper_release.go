// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// releaseAndForget sends a RELEASE if Releasable allows it, and then deletes the record.
func (k *Keeper) releaseAndForget(lock *keyLock, r leaseRecord) error {
	now := k.Now()
	ctx, cancel := context.WithTimeout(lock.ctx, callbackTimeout)
	defer cancel()
	releasable, err := k.shouldRelease(ctx, lock.key, r.Lease, now)
	if err != nil {
		lock.entry.recordFailure(now)
		return fmt.Errorf("check whether another client has taken over the lease: %w", err)
	}
	if releasable {
		if err := k.sendRelease(ctx, lock, r); err != nil {
			lock.entry.recordFailure(now)
			return fmt.Errorf("release %s: %w", r.Lease.Addr, err)
		}
	}
	k.deleteRecord(lock.key)
	return nil
}

// shouldRelease reports whether to send a RELEASE for a lease.
func (k *Keeper) shouldRelease(ctx context.Context, key string, lease *Lease, now time.Time) (bool, error) {
	if lease == nil || !Releasable(now, *lease, Successors{Client: k.isHeldByOtherKey(key, *lease)}) {
		return false, nil
	}
	if k.cfg.Successors == nil {
		return true, nil
	}
	by, err := k.cfg.Successors(ctx, key, *lease)
	return err == nil && Releasable(now, *lease, by), err
}

// sendRelease sends a RELEASE from the client's interface. If the next hop doesn't answer there, it tries the caller's
// SendRelease, because OVN may not let the port send from the leased address. It settles for an unconfirmed RELEASE
// only if there is no other way.
func (k *Keeper) sendRelease(ctx context.Context, lock *keyLock, r leaseRecord) error {
	var leased netip.Addr
	if r.Client.OVNRelay {
		leased = r.Lease.Addr.Addr() // the server sends its answer to the DHCPINFORM to this address
	}
	send := func(lease Lease) error {
		_, err := k.withConn(lock, r, leased, func(p conn) (Lease, error) { return Lease{}, r.Client.release(ctx, p, lease) })
		return err
	}
	if k.cfg.SendRelease != nil {
		viaNextHop := *r.Lease
		viaNextHop.ServerHW = nil // without it, no RELEASE is sent unless the next hop answers
		err := errors.New("the interface belongs to a guest")
		mayBeDropped := k.cfg.NeedsSendRelease != nil && k.cfg.NeedsSendRelease(lock.key)
		if !r.Client.Guest && !mayBeDropped {
			err = send(viaNextHop)
		}
		if err == nil {
			return nil
		}
		other := k.cfg.SendRelease(ctx, lock.key, *r.Lease)
		if !errors.Is(other, ErrNoOtherWay) {
			if other != nil {
				return errors.Join(err, other)
			}
			return nil
		}
		if errors.Is(err, ErrUnconfirmed) {
			return nil // a retry would send ARP requests from the released address
		}
	}
	if err := send(*r.Lease); !errors.Is(err, ErrUnconfirmed) {
		return err
	}
	return nil
}

// isHeldByOtherKey reports whether another key has taken over the lease. For a server, a lease belongs to the client
// identifier, whatever the hardware address (RFC 2131, 2 and 4.2).
func (k *Keeper) isHeldByOtherKey(key string, lease Lease) bool {
	for other, r := range k.records.All() {
		if other != key && r.State != releasing && r.Lease != nil && r.Lease.Addr.Addr() == lease.Addr.Addr() && r.Lease.Server == lease.Server &&
			string(r.Lease.ClientID) == string(lease.ClientID) {
			return true
		}
	}
	return false
}

// DeclineLease forgets a key, and sends a DECLINE for an IPv4 lease whose address another host uses. Unlike Decline, it
// doesn't ask for another lease. link need not be the client's interface. DeclineLease waits for the frame to leave, so
// the caller may delete the interface at once.
func (k *Keeper) DeclineLease(ctx context.Context, key string, link *Link, lease Lease) error {
	return k.declineFrom(ctx, key, link, link.HardwareAddr(), lease)
}

// DeclineAsClient is like DeclineLease, but the frame comes from the lease's hardware address, whichever the link has.
func (k *Keeper) DeclineAsClient(ctx context.Context, key string, link *Link, lease Lease) error {
	return k.declineFrom(ctx, key, link, lease.HardwareAddr, lease)
}

func (k *Keeper) declineFrom(ctx context.Context, key string, link *Link, sender net.HardwareAddr, lease Lease) error {
	if err := k.Forget(ctx, key); err != nil {
		return err
	}
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	// The identifier must not be nil, or a client that has none would send the default one.
	client := Config{HardwareAddr: lease.HardwareAddr, ClientID: append([]byte{}, lease.ClientID...)}
	k.metrics.countDecline()
	if err := sendAndAwaitEgress(ctx, link.raw(), newExchange(link.raw(), client).declineFrame(lease, sender)); err != nil {
		return fmt.Errorf("decline %s: %w", lease.Addr, err)
	}
	return nil
}

// Decline gives up the lease of a client with Guest set, because another host uses the address.
// It sends a DECLINE, and the Keeper then looks for another lease. It does nothing if the key has another address.
func (k *Keeper) Decline(ctx context.Context, key string, addr netip.Addr) error {
	lock, err := k.lockKey(ctx, key, priorityAcquire)
	if err != nil {
		return err
	}
	defer lock.unlock()
	r, ok := k.records.Get(key)
	if !ok || r.boundLease() == nil || r.Lease.Addr.Addr() != addr {
		return nil
	}
	declined := *r.Lease
	r.State, r.Lease = lost, nil
	r.LossCause = "another host has the address"
	lock.entry.recordFailure(k.Now().Add(declineWait))
	k.saveRecord(lock.entry, r)
	_, err = k.withConn(lock, r, netip.Addr{}, func(p conn) (Lease, error) {
		return Lease{}, k.exchangeOptions().newExchange(p, r.Client.config()).decline(lock.ctx, declined)
	})
	if err != nil {
		return fmt.Errorf("decline %s: %w", declined.Addr, err)
	}
	return nil
}
