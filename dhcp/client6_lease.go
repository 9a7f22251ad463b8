// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// A DHCPv6 lease goes through the same states as a DHCPv4 lease, with the messages of RFC 8415. SOLICIT corresponds to
// DISCOVER. A client on a new interface checks its previous lease with REBIND rather than CONFIRM, because only the
// reply to REBIND says how long the lease lasts. CONFIRM is for a client that is using its lease: see Keeper.Confirm.
// The client doesn't offer rapid commit, which lets a server grant a lease in reply to a SOLICIT. If that one reply
// were lost, the client could not release the lease.

const (
	// firstWait6 is the first retransmission time (RFC 8415, 7.6). The client collects offers for this long.
	firstWait6    = time.Second
	requestTries6 = 4
	// solicitTries6 is how many times to start with a SOLICIT if the server grants another address than it has offered.
	solicitTries6 = 3
	// rebootTries6 is how many times to send the REBIND that checks a previous lease. Servers often ignore it.
	rebootTries6 = 2
	// releaseWait6 is how long to wait for the answer to a RELEASE, which is sent up to releaseTries times.
	releaseWait6 = 300 * time.Millisecond
)

// acquire6 gets an IPv6 lease. The error is rawlink.ErrNoAnswer if ctx ends first. Unlike acquire4, it doesn't try again
// after a rejection or an address conflict.
func acquire6(ctx context.Context, c conn, cfg Config, opts keeperOptions) (Lease, error) {
	x := opts.newExchange(c, cfg)
	lease, err := Lease{}, rawlink.ErrNoAnswer
	if previous := x.keeper.previous; previous.IsValid() {
		x.cfg.RequestedAddr = previous.Addr()
		lease, err = x.multicast6(ctx, query6{kind: dhcpv6.MessageTypeRebind, addr: previous.Addr(), held: true}, rebootTries6)
	}
	if errors.Is(err, rawlink.ErrNoAnswer) {
		lease, err = x.solicitAndRequest(ctx)
	}
	if err == nil {
		err = x.declineIfInUse6(ctx, lease)
	}
	_, rejected := errors.AsType[*rejectionError](err)
	_, taken := errors.AsType[*conflictError](err)
	if (rejected || taken) && x.keeper.onDenied != nil {
		x.keeper.onDenied()
	}
	if errors.Is(err, rawlink.ErrNoAnswer) {
		err = fmt.Errorf("DHCPv6 for %s: %w", x.cfg.HardwareAddr, err)
	}
	return lease, err
}

// solicitAndRequest chooses a server, and requests the address that it offers.
//
// It accepts no other address. A pod sees the transaction ID and can send a REBIND with it, and dnsmasq then grants any
// unleased address of the subnet, even outside its pool. If the server itself has chosen another address, it offers
// that one when the client solicits again.
func (x *exchange) solicitAndRequest(ctx context.Context) (Lease, error) {
	for try := 1; ; try++ {
		offer, err := x.multicast6(ctx, query6{kind: dhcpv6.MessageTypeSolicit, addr: x.cfg.RequestedAddr}, 0)
		if err != nil {
			return Lease{}, err
		}
		if x.cfg.Selected != nil {
			if err := x.cfg.Selected(offer.startingAt(x.keeper.now())); err != nil {
				return Lease{}, fmt.Errorf("select the offer of %s: %w", offer.Addr, err)
			}
		}
		lease, err := x.multicast6(ctx, query6{kind: dhcpv6.MessageTypeRequest, addr: offer.Addr.Addr(), server: offer.ServerID}, requestTries6)
		if err != nil || lease.Addr == offer.Addr {
			return lease, err
		}
		if try == solicitTries6 {
			return Lease{}, &rejectionError{server: lease.Server, text: fmt.Sprintf("granted %s instead of %s", lease.Addr.Addr(), offer.Addr.Addr())}
		}
	}
}

// declineIfInUse6 checks whether another host uses the leased IPv6 address. If so, it declines the lease and returns a
// *conflictError.
func (x *exchange) declineIfInUse6(ctx context.Context, lease Lease) error {
	addr := lease.Addr.Addr()
	host, err := neigh.DetectConflict(ctx, x.conn, neigh.Probe{Addr: addr, Sender: x.cfg.HardwareAddr}, neigh.NewLease6)
	if host == nil {
		return err
	}
	x.keeper.metrics.countDecline()
	_, declined := x.multicast6(ctx, query6{kind: dhcpv6.MessageTypeDecline, addr: addr, server: lease.ServerID}, 1)
	if errors.Is(declined, rawlink.ErrNoAnswer) {
		declined = nil // the client doesn't use the address, whether or not the server replies
	}
	return errors.Join(&conflictError{addr, host}, declined)
}

// iaid returns the ID of a client's only identity association, which is derived from its hardware address.
func iaid(hw []byte) (id [4]byte) { return [4]byte(hw[2:6]) }

// multicast6 sends a DHCPv6 message up to tries times (0: until ctx ends), and returns the answer.
func (x *exchange) multicast6(ctx context.Context, q query6, tries int) (Lease, error) {
	q.xid = dhcpv6.TransactionID(binary.BigEndian.AppendUint32(nil, rand.Uint32())[1:])
	q.client, q.sent = x.cfg, x.keeper.now()
	if q.iaid == [4]byte{} {
		q.iaid = iaid(x.cfg.HardwareAddr)
	}
	if !q.isRetransmission {
		x.messages = rawlink.Retransmitter{}
	}
	for try := 0; (tries == 0 || try < tries) && ctx.Err() == nil; try++ {
		message := frameToServers6(x.cfg.HardwareAddr, q.newMessage(time.Since(x.began)).ToBytes())
		send := func() error { return x.send(message) }
		lease, answer, preferred := Lease{}, error(nil), -1
		err := x.messages.Transmit(ctx, x.conn, send, cmp.Or(q.wait, retransmitDelay(firstWait6, try)), func(frame []byte) bool {
			neigh.AnswerSolicitation(ctx, x.conn, x.cfg.HardwareAddr, frame)
			found, reason := q.parseReply(frame)
			if _, discarded := errors.AsType[discardReason](reason); discarded {
				return false
			}
			if p := serverPreference(frame); q.kind != dhcpv6.MessageTypeSolicit || isBetterOffer6(found, p, lease, preferred) {
				lease, answer, preferred = found, reason, p
			}
			if _, unknown := errors.AsType[*noBindingError](reason); unknown {
				return q.server != nil // otherwise another server may know the lease
			}
			if q.kind == dhcpv6.MessageTypeConfirm {
				return reason == nil || q.isFirstReplyFinal // one positive reply outweighs all negative ones (RFC 8415, 18.2.10.3)
			}
			return q.kind != dhcpv6.MessageTypeSolicit || try > 0 || preferred >= math.MaxUint8
		})
		if err == nil || errors.Is(err, rawlink.ErrNoAnswer) && preferred >= 0 {
			x.keeper.metrics.countRejection(answer)
			if q.kind == dhcpv6.MessageTypeSolicit && answer == nil {
				lease = x.preferWellFormedOffer6(ctx, q, lease)
			}
			return lease, answer
		}
		if !errors.Is(err, rawlink.ErrNoAnswer) && ctx.Err() == nil {
			return Lease{}, err
		}
	}
	if err := context.Cause(ctx); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
		return Lease{}, fmt.Errorf("%w: %w", rawlink.ErrNoAnswer, err)
	}
	return Lease{}, rawlink.ErrNoAnswer
}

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

// release6 sends a DHCPv6 RELEASE. sender is the hardware address to send from, which may not be the client's own.
func release6(ctx context.Context, c conn, lease Lease, sender []byte) error {
	x := newExchange(c, Config{IPv6: true, HardwareAddr: sender, ClientID: lease.ClientID})
	q := query6{kind: dhcpv6.MessageTypeRelease, addr: lease.Addr.Addr(), server: lease.ServerID, iaid: iaid(lease.HardwareAddr)}
	for try := range releaseTries {
		q.isRetransmission = try > 0
		wait, cancel := context.WithTimeoutCause(ctx, releaseWait6, rawlink.ErrNoAnswer)
		_, err := x.multicast6(wait, q, 1)
		cancel()
		if _, rejected := errors.AsType[*rejectionError](err); err == nil || rejected {
			return nil // after a rejection, too, the server no longer has the lease
		}
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	return fmt.Errorf("%w: no server answers", ErrUnconfirmed)
}

// releaseTries is how many times to send a DHCPv6 RELEASE.
const releaseTries = 3
