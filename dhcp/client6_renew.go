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
	ask := func(kind dhcpv6.MessageType, server []byte, tries int) (Lease, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, wait/2, rawlink.ErrNoAnswer) // there can be two exchanges
		defer cancel()
		x := opts.newExchange(c, cfg)
		renewed, err := x.multicast6(ctx, query6{kind: kind, addr: lease.Addr.Addr(), server: server, held: true}, tries)
		return renewed, x.explainSilence(err)
	}
	kind, server := dhcpv6.MessageTypeRenew, lease.ServerID
	if rebinding {
		kind, server = dhcpv6.MessageTypeRebind, nil
	}
	renewed, err := ask(kind, server, 1)
	unknown, ok := errors.AsType[*noBindingError](err)
	if !ok {
		return renewed, err
	}
	renewed, err = ask(dhcpv6.MessageTypeRequest, unknown.server, requestTries6)
	if _, rejected := errors.AsType[*rejectionError](err); rejected && !bytes.Equal(unknown.server, lease.ServerID) {
		// A server that never had the lease can't end it.
		return Lease{}, fmt.Errorf("%w from the lease's server, and another server rejects the lease: %v", rawlink.ErrNoAnswer, err)
	}
	return renewed, err
}
