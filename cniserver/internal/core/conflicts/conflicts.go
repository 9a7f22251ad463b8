// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package conflicts keeps track of the leases that the node has declined because another host has their address. It limits
// the DECLINEs and the waits before them, and explains the silence of a DHCP server that may follow them.
package conflicts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxDeclines is how many times the node declines the same address for one ADD. The first DECLINE may have been lost.
const maxDeclines = 2

// Error reports that a pod can't use its address, because a node, another pod or a host outside the cluster has it.
type Error struct {
	Addr netip.Addr
	// Server is the DHCP server that leased the address. It is the zero Addr if the pod has no IPv4 lease.
	Server netip.Addr
	// Problem is what the controller has reported. Host is instead the MAC address of a host that has answered the node's probe.
	Problem string
	Host    net.HardwareAddr
	// Reserved says that the address is a node's.
	Reserved bool
	// Started is when the ADD began.
	Started time.Time
	// Declined says that a DECLINE was sent, so the server may now lease another address.
	Declined bool
}

func (e *Error) Error() string {
	if e.Reserved {
		// Remedy: Keep [the nodes' addresses](grants.md#addresses-of-nodes) out of the DHCP server's pool, and out of the pod's
		// `ips`.
		return fmt.Sprintf("the pod was given the address of a node: %s", podnet.Printable(e.Problem))
	}
	if e.Host != nil {
		// Remedy: Remove the address from the DHCP server's pool or reservations, or give the other host another address.
		return fmt.Sprintf("the leased address %s is in use by the host with MAC address %s", e.Addr, e.Host)
	}
	if !e.Server.IsValid() {
		return fmt.Sprintf("another pod has the address: %s", podnet.Printable(e.Problem))
	}
	// Remedy: Look for a wrong DHCP reservation, a second DHCP server, or a server that has lost its leases.
	return fmt.Sprintf("DHCP server %s has leased an address that another pod has: %s", e.Server, podnet.Printable(e.Problem))
}

// Retry calls attach, and calls it again each time it has declined an address. attach gets the conflict
// that ended the previous attempt, or nil the first time.
func Retry(ctx context.Context, attach func(last *Error) error) error {
	declines := map[netip.Addr]int{}
	var last *Error
	for {
		err := attach(last)
		conflict, ok := errors.AsType[*Error](err)
		if !ok && err != nil && last != nil && !errors.Is(err, errNoLeaseAfterDecline) {
			return fmt.Errorf("%w (before that, %v)", err, last)
		}
		if !ok || !conflict.Declined || ctx.Err() != nil {
			return err
		}
		last = conflict
		declines[conflict.Addr]++
		if declines[conflict.Addr] == maxDeclines {
			return err
		}
	}
}
