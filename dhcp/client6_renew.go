// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// noBindingError is the answer of a server that doesn't know the lease in a RENEW or REBIND. It doesn't end the lease,
// so it counts as rawlink.ErrNoAnswer.
type noBindingError struct {
	server []byte // the server's DUID
}

func (*noBindingError) Error() string { return "the server has no binding for the lease" }
func (*noBindingError) Unwrap() error { return rawlink.ErrNoAnswer }

// renewLease6 is renewLease for IPv6. If a server has no binding, the client keeps its address and requests it from
// that server (RFC 8415, 18.2.10.1).
func renewLease6(ctx context.Context, c conn, cfg Config, opts keeperOptions, lease Lease, rebinding bool, wait time.Duration) (Lease, error) {
	ask := func(ctx context.Context, q query6, tries int) (Lease, error) {
		q.addr, q.held = lease.Addr.Addr(), true
		x := opts.newExchange(c, cfg)
		renewed, err := x.multicast6(ctx, q, tries)
		return renewed, x.explainSilence(err)
	}
	// The next attempt may be hours away, so this one waits as long for a slow server as a renewal of IPv4 does.
	first := query6{kind: dhcpv6.MessageTypeRenew, server: lease.ServerID, wait: wait}
	if rebinding {
		first = query6{kind: dhcpv6.MessageTypeRebind, wait: wait}
	}
	renewed, err := ask(ctx, first, 1)
	unknown, ok := errors.AsType[*noBindingError](err)
	if !ok {
		return renewed, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, wait/2, rawlink.ErrNoAnswer)
	defer cancel()
	renewed, err = ask(ctx, query6{kind: dhcpv6.MessageTypeRequest, server: unknown.server}, requestTries6)
	if _, rejected := errors.AsType[*rejectionError](err); rejected && !bytes.Equal(unknown.server, lease.ServerID) {
		// A server that never had the lease can't end it.
		return Lease{}, fmt.Errorf("%w from the lease's server, and another server rejects the lease: %v", rawlink.ErrNoAnswer, err)
	}
	return renewed, err
}
