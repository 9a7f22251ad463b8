// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// With ARP and ND suppression, a leaf switch of an EVPN fabric answers from a table that may be out of date. Leaves differ in what
// they do with a request for a host on another leaf (RFC 9161; Linux, net/bridge/br_arp_nd_proxy.c):
//
//	                       RFC 9161     Linux 6.16    Linux before 6.16
//	broadcast request      answered     answered      answered
//	broadcast ARP probe    answered     dropped       dropped
//	unicast request        forwarded    forwarded     answered and forwarded
//	unicast ARP probe      forwarded    forwarded     forwarded
//
// Since commit fee1fc1d5a54, Linux follows the RFC. So the reply to a broadcast only names a host, which is then asked by
// unicast. And silence after broadcast probes means something only if a Lookup finds no host either.

const (
	// duplicateWait is how long further replies to a broadcast get to arrive, as from the second switch of a pair.
	duplicateWait = 20 * time.Millisecond
	// lookupDelay spares the Lookup if a probe is answered at once.
	lookupDelay = 50 * time.Millisecond
)

// A Lookup returns the MAC address that the nearest switch gives for an IPv4 address, or nil.
type Lookup func(context.Context, netip.Addr) net.HardwareAddr

// beside calls ask, which sends broadcast probes for addr, and runs the Lookup meanwhile. If that finds a host first, it ends ask
// and returns the host. Otherwise it returns the error of ask. l may be nil.
func (l Lookup) beside(ctx context.Context, addr netip.Addr, ask func(context.Context) error) (net.HardwareAddr, error) {
	if l == nil || !addr.Is4() {
		return nil, ask(ctx)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	var host net.HardwareAddr
	var looking panics.Group
	looking.Go(func() {
		if backoff.Sleep(ctx, lookupDelay) != nil {
			return
		}
		if host = l(ctx, addr); host != nil {
			end()
		}
	})
	err := ask(ctx)
	if !errors.Is(err, rawlink.ErrNoAnswer) {
		end()
	}
	looking.Wait()
	if err == nil || host == nil {
		return nil, err
	}
	return host, nil
}

// Locate returns the MAC address that the target or a switch gives in reply to broadcasts, or nil. lookUp may be nil.
func (q Query) Locate(ctx context.Context, lookUp Lookup, policy Policy) (net.HardwareAddr, error) {
	if !q.SenderIP.IsUnspecified() {
		lookUp = nil // only probes are dropped
	}
	host, err := lookUp.beside(ctx, q.Target, func(ctx context.Context) error { return q.ResolveWith(ctx, policy) })
	if host != nil || errors.Is(err, rawlink.ErrNoAnswer) {
		return host, nil
	}
	return q.TargetMAC, err
}

// Poll asks a host by unicast (RFC 1122, 2.3.2.1; RFC 4861, 7.3), and reports whether it has the target. The reply may come from
// another MAC address, as it does from some bonds.
func (q Query) Poll(ctx context.Context, host net.HardwareAddr, policy Policy) (bool, error) {
	ignore := func([]byte) bool { return false }
	if err := rawlink.Await(ctx, q.Conn, duplicateWait, ignore); !errors.Is(err, rawlink.ErrNoAnswer) {
		return false, err
	}
	q.To = host
	err := q.ResolveWith(ctx, policy)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return false, nil
	}
	return err == nil, err
}
