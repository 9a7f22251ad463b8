// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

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
