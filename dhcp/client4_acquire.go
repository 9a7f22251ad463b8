// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// The delays before a retransmission. The first one is short, because the switch may not forward yet just after a link
// has come up. Each further one is twice as long. After a NAK the client starts with a longer delay, because a server
// is evidently reachable.
const (
	firstWait     = 50 * time.Millisecond
	longestWait   = 4 * time.Second
	firstNAKDelay = 500 * time.Millisecond
	// requestTries is how many times to send a REQUEST, within about six seconds, before returning to INIT.
	requestTries = 7
	// rebootTries is how many times to send the REQUEST of INIT-REBOOT, within about 1.5 seconds. Servers often ignore
	// it.
	rebootTries = 5
)

// Retransmission changes those delays. A field that is 0 changes nothing.
type Retransmission struct {
	// LongestDiscoverWait is the longest time between two DISCOVERs. One below 50 ms counts as 50 ms.
	LongestDiscoverWait time.Duration
	// RequestTimeout is how long a slow server has to answer the REQUEST for its offer, if that is longer than the usual six seconds.
	RequestTimeout time.Duration
}

// delay returns how long to wait for an answer to try n of a query.
func (r Retransmission) delay(q query4, n int) time.Duration {
	if q.isRequest || r.LongestDiscoverWait == 0 {
		return retransmitDelay(firstWait, n)
	}
	longest := max(r.LongestDiscoverWait, firstWait)
	return min(varied(backoff.Delay(firstWait, longest, n)), longest)
}

// requestTries returns how many REQUESTs for an offer it takes to fill RequestTimeout, even with the shortest delays.
func (r Retransmission) requestTries() (tries int) {
	for waited := time.Duration(0); waited < r.RequestTimeout; tries++ {
		waited += backoff.Delay(firstWait, longestWait, tries) * 3 / 4
	}
	return max(tries, requestTries)
}

// maxMessageSize is the largest message that servers may send (option 57), in bytes. The default of 576 is too small
// for many routes or search domains. 1400 fits into one frame on any network that pods use, so no reply is fragmented.
const maxMessageSize = 1400

// acquire4 gets an IPv4 lease. It starts again after each NAK or address conflict, until ctx ends.
func acquire4(ctx context.Context, c conn, cfg Config, opts keeperOptions) (Lease, error) {
	x := opts.newExchange(c, cfg)
	if !x.cfg.acceptsAddr(x.keeper.previous) {
		x.keeper.previous = netip.Prefix{}
	}
	if previous := x.keeper.previous; previous.IsValid() {
		x.cfg.RequestedAddr = previous.Addr()
	}
	for {
		x.cfg.RequestedAddr = cmp.Or(x.cfg.RequiredAddr, x.cfg.RequestedAddr)
		lease, err := x.acquireOnce(ctx)
		if _, other := errors.AsType[*OtherAddressError](err); other {
			return Lease{}, err
		}
		rejected, isRejected := errors.AsType[*rejectionError](err)
		taken, isTaken := errors.AsType[*conflictError](err)
		if (isRejected || isTaken) && x.keeper.onDenied != nil {
			x.keeper.onDenied()
		}
		switch {
		case err == nil:
			return lease, nil
		case isTaken:
			x.cfg.RequestedAddr = netip.Addr{}
			x.stats.Conflict = taken.Error()
			_ = backoff.Sleep(ctx, declineWait)
		case isRejected && x.keeper.stopOnNAK:
			return Lease{}, rejected
		case isRejected:
			x.cfg.RequestedAddr = netip.Addr{} // this address may be the reason for the NAK
			x.stats.NAK = rejected.Error()
			_ = backoff.Sleep(ctx, retransmitDelay(firstNAKDelay, x.stats.NAKs))
			x.stats.NAKs++
		case ctx.Err() == nil && !errors.Is(err, rawlink.ErrNoAnswer):
			return Lease{}, err
		}
		if ctx.Err() != nil {
			x.stats.Elapsed, x.stats.Received, x.stats.Err = time.Since(x.began), c.ReceivedSinceTimeout(), ctx.Err()
			return Lease{}, &x.stats
		}
	}
}

// acquireOnce goes from INIT to BOUND once. If there is a previous lease, the first call starts in INIT-REBOOT.
func (x *exchange) acquireOnce(ctx context.Context) (Lease, error) {
	lease, err := Lease{}, rawlink.ErrNoAnswer
	if previous := x.keeper.previous; previous.IsValid() {
		x.keeper.previous = netip.Prefix{}
		// Any server that knows the previous lease may confirm it. A server that does not know it must stay silent (RFC
		// 2131, 4.3.2), so without an answer the client goes to INIT.
		lease, err = x.broadcast(ctx, query4{isRequest: true, addr: previous.Addr(), held: previous}, rebootTries)
	}
	if errors.Is(err, rawlink.ErrNoAnswer) && ctx.Err() == nil {
		lease, err = x.discover(ctx)
	}
	if err == nil && x.cfg.Probe {
		err = x.declineIfInUse(ctx, lease)
	}
	if err == nil {
		err = x.declineIfCallerObjects(ctx, lease)
	}
	return lease, err
}

// discover goes from INIT to BOUND. It takes the OFFER that solicitOffer returns.
func (x *exchange) discover(ctx context.Context) (Lease, error) {
	binary.NativeEndian.PutUint32(x.xid[:], rand.Uint32())
	if x.cfg.Fallback != nil {
		return x.discoverWithFallback(ctx)
	}
	offer, err := x.solicitOffer(ctx, 0)
	if err != nil {
		return Lease{}, err
	}
	return x.requestOffer(ctx, offer)
}

// solicitOffer sends a DISCOVER up to tries times (0: until ctx ends), and returns the first usable OFFER. If that is
// for another address than the required one, or has missing or malformed options, it waits briefly for a better one.
func (x *exchange) solicitOffer(ctx context.Context, tries int) (Lease, error) {
	offer, err := x.broadcast(ctx, query4{addr: x.cfg.RequestedAddr}, tries)
	if err != nil {
		return offer, err
	}
	if !x.cfg.acceptsAddr(offer.Addr) {
		offer = x.awaitRequiredOffer(ctx, offer)
	}
	if !x.cfg.acceptsAddr(offer.Addr) {
		return offer, nil
	}
	return x.preferWellFormedOffer(ctx, offer), nil
}

// requestOffer goes from SELECTING to BOUND.
func (x *exchange) requestOffer(ctx context.Context, offer Lease) (Lease, error) {
	if !x.cfg.acceptsAddr(offer.Addr) {
		return Lease{}, x.otherAddressError(offer)
	}
	if err := x.reportSelectedOffer(offer); err != nil {
		return Lease{}, err
	}
	lease, err := x.broadcast(ctx, query4{isRequest: true, addr: offer.Addr.Addr(), server: offer.Server}, x.keeper.retransmission.requestTries())
	if err != nil || x.cfg.acceptsAddr(lease.Addr) {
		return lease, err
	}
	// The server has granted another address than it offered, so that is the one to release.
	return Lease{}, errors.Join(x.otherAddressError(lease), x.reportSelectedOffer(lease))
}

// reportSelectedOffer passes an offer to Config.Selected, if that is set.
func (x *exchange) reportSelectedOffer(offer Lease) error {
	if x.cfg.Selected == nil {
		return nil
	}
	if err := x.cfg.Selected(offer.startingAt(x.keeper.now())); err != nil {
		return fmt.Errorf("select the offer of %s: %w", offer.Addr, err)
	}
	return nil
}

// newMessage returns a message with the options that DISCOVER, REQUEST and INFORM share.
func (x *exchange) newMessage(kind dhcpv4.MessageType) *dhcpv4.DHCPv4 {
	m := clientMessage(kind, x.xid, x.cfg.HardwareAddr, x.cfg.ClientID)
	m.NumSeconds = x.secs
	m.Options[dhcpv4.OptionMaximumDHCPMessageSize.Code()] = binary.BigEndian.AppendUint16(nil, maxMessageSize)
	maps.Copy(m.Options, x.cfg.Options)
	if len(x.cfg.Request) > 0 {
		m.Options[dhcpv4.OptionParameterRequestList.Code()] = x.cfg.Request
	}
	if x.cfg.HostName != "" {
		m.Options[dhcpv4.OptionHostName.Code()] = []byte(x.cfg.HostName)
	}
	return m
}

// clientMessage returns a message with the fields and options that all client messages share.
func clientMessage(kind dhcpv4.MessageType, xid dhcpv4.TransactionID, hw net.HardwareAddr, clientID []byte) *dhcpv4.DHCPv4 {
	m := &dhcpv4.DHCPv4{
		OpCode:        dhcpv4.OpcodeBootRequest,
		HWType:        iana.HWTypeEthernet,
		TransactionID: xid,
		ClientHWAddr:  hw,
		Options:       dhcpv4.Options{dhcpv4.OptionDHCPMessageType.Code(): {byte(kind)}},
	}
	if len(clientID) > 0 {
		m.Options[dhcpv4.OptionClientIdentifier.Code()] = clientID
	}
	return m
}

// broadcast sends a DISCOVER or REQUEST up to tries times (0: until ctx ends), and returns the first answer.
func (x *exchange) broadcast(ctx context.Context, q query4, tries int) (Lease, error) {
	// The answer may belong to the first transmission, so the lease's times count from that one.
	q.client, q.xid, q.sent = x.cfg, x.xid, x.keeper.now()
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	if q.isRequest || x.stats.NAKs == 0 { // a DISCOVER after a NAK counts as a retransmission
		x.messages = rawlink.Retransmitter{}
	}
	for try := 0; tries == 0 || try < tries; try++ {
		kind := dhcpv4.MessageTypeRequest
		if !q.isRequest {
			kind = dhcpv4.MessageTypeDiscover
			x.secs = uint16(min(time.Since(x.began)/time.Second, 0xffff))
		}
		m := x.newMessage(kind)
		if q.addr.IsValid() {
			m.Options[dhcpv4.OptionRequestedIPAddress.Code()] = q.addr.AsSlice()
		}
		if q.isRequest && !q.held.IsValid() { // the REQUEST names the server whose offer was selected (RFC 2131, 4.3.2)
			m.Options[dhcpv4.OptionServerIdentifier.Code()] = q.server.AsSlice()
		}
		if try > 0 || !x.cfg.Unicast {
			m.SetBroadcast()
		}
		frame := ether.UDPFrame(x.cfg.HardwareAddr, ether.Broadcast(), from, serverBroadcastAddr(), dhcpwire.Encode(m))
		lease, err := x.sendAndAwait(ctx, q, frame, x.keeper.retransmission.delay(q, try))
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			return lease, err
		}
	}
	return Lease{}, rawlink.ErrNoAnswer
}

// serverBroadcastAddr returns the address and port to which a client broadcasts.
func serverBroadcastAddr() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpv4.ServerPort)
}

// sendAndAwait sends a frame and returns the first answer to q. The error is rawlink.ErrNoAnswer if none comes within
// wait.
func (x *exchange) sendAndAwait(ctx context.Context, q query4, frame []byte, wait time.Duration) (Lease, error) {
	send := func() error {
		if q.isRequest {
			x.stats.Requests++
		} else {
			x.stats.Discovers++
		}
		return x.send(frame)
	}
	q = q.observedBy(ctx)
	lease, answer := Lease{}, error(nil)
	err := x.messages.Transmit(ctx, x.conn, send, wait, func(frame []byte) bool {
		lease, answer = q.parseReply(frame)
		x.offerHasDefects = answer == nil && !q.isRequest && q.offerHasDefects(frame, lease)
		reason, discarded := errors.AsType[discardReason](answer)
		if discarded && reason != notDHCP {
			x.stats.Discarded[string(reason)]++
		}
		return !discarded
	})
	if err != nil {
		return Lease{}, err
	}
	x.stats.Answers++
	x.keeper.metrics.countRejection(answer)
	return lease, answer
}

// otherServersWait is how long a client waits for its required address after an offer of another one. A second server
// may be slower: dnsmasq pings an address for three seconds before it offers it.
const otherServersWait = 4 * time.Second

// OtherAddressError reports that servers answered, but none with Config.RequiredAddr.
type OtherAddressError struct {
	Required netip.Addr
	// Offered is the address that Server has offered or granted instead.
	Offered, Server netip.Addr
	// Conflict describes the last address that the client has declined, if any.
	Conflict string
}

// Error names both addresses and the server.
func (e *OtherAddressError) Error() string {
	// Remedy: [Reserve the requested address](../guides/fixed-address.md) on the DHCP server, or correct the pod's `ips`.
	text := fmt.Sprintf("requested %s, but DHCP server %s offers %s", e.Required, e.Server, e.Offered)
	if e.Conflict != "" {
		text += " (" + e.Conflict + ")"
	}
	return text
}

// acceptsAddr reports whether RequiredAddr allows an address.
func (c Config) acceptsAddr(addr netip.Prefix) bool {
	return !c.RequiredAddr.IsValid() || c.RequiredAddr == addr.Addr()
}

// awaitRequiredOffer returns an offer of the required address. If none comes in time, it returns first, the offer of
// another address.
func (x *exchange) awaitRequiredOffer(ctx context.Context, first Lease) Lease {
	ctx, cancel := context.WithTimeout(ctx, otherServersWait)
	defer cancel()
	offer, err := x.broadcast(ctx, query4{addr: x.cfg.RequiredAddr, requireAddr: true}, 0)
	if err != nil {
		return first
	}
	return offer
}

func (x *exchange) otherAddressError(offer Lease) error {
	return &OtherAddressError{Required: x.cfg.RequiredAddr, Offered: offer.Addr.Addr(), Server: offer.Server, Conflict: x.stats.Conflict}
}

// Identity is what identifies a client to a server, apart from its hardware address. The fields are as in Config.
type Identity struct {
	ClientID []byte
	HostName string
}

const (
	// triesBeforeFallback is how many DISCOVERs the client sends, within about three seconds, before it tries its
	// second client identifier and host name (Config.Fallback).
	triesBeforeFallback = 6
	// fallbackTries is how many times each message is sent under the second identity (Config.Fallback), within less
	// than a second. That is enough, because a server doesn't ping an address that the client already has.
	fallbackTries = 4
)

// withFallbackIdentity returns c with the identity of c.Fallback.
func (c Config) withFallbackIdentity() Config {
	c.ClientID = c.Fallback.ClientID
	c.HostName = c.Fallback.HostName
	c.Fallback = nil
	return c
}

// discoverWithFallback goes from INIT to BOUND under one of two identities: see Config.Fallback.
func (x *exchange) discoverWithFallback(ctx context.Context) (Lease, error) {
	fallback := x.keeper.newExchange(x.conn, x.cfg.withFallbackIdentity())
	defer func() {
		x.stats.Discovers += fallback.stats.Discovers
		x.stats.Requests += fallback.stats.Requests
		x.stats.Answers += fallback.stats.Answers
	}()
	offered, offer, err := x.solicitWithFallback(ctx, fallback)
	if err != nil {
		return Lease{}, err
	}
	wanted := x.cfg.RequestedAddr
	if offered == fallback || !wanted.IsValid() || wanted == offer.Addr.Addr() {
		return offered.requestOffer(ctx, offer)
	}
	// Request the wanted address for the fallback in INIT-REBOOT. After a DISCOVER, ISC dhcpd would reserve the offered
	// address for the fallback.
	held := netip.PrefixFrom(wanted, offer.Addr.Bits())
	lease, err := fallback.broadcast(ctx, query4{isRequest: true, addr: wanted, held: held}, fallbackTries)
	if err != nil && !x.cfg.acceptsAddr(offer.Addr) {
		return Lease{}, x.otherAddressError(offer) // this holds even if ctx has ended, because the server did answer
	}
	if _, rejected := errors.AsType[*rejectionError](err); rejected || errors.Is(err, rawlink.ErrNoAnswer) {
		return x.requestOffer(ctx, offer)
	}
	return lease, err
}

// solicitWithFallback returns an offer, and the exchange that got it. That is the exchange under the fallback identity
// only if servers ignore the client's own identity.
func (x *exchange) solicitWithFallback(ctx context.Context, fallback *exchange) (*exchange, Lease, error) {
	offer, err := x.solicitOffer(ctx, triesBeforeFallback)
	if !errors.Is(err, rawlink.ErrNoAnswer) {
		return x, offer, err
	}
	second, err := fallback.solicitOffer(ctx, fallbackTries)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		offer, err = x.solicitOffer(ctx, 0)
		return x, offer, err
	}
	if err != nil {
		return nil, Lease{}, err
	}
	// The server may just have been slow, or have come back.
	offer, err = x.solicitOffer(ctx, fallbackTries)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return fallback, second, nil
	}
	return x, offer, err
}

// declineWait is the least time between a DECLINE and the next DISCOVER (RFC 2131, 3.1, step 5).
const declineWait = 10 * time.Second

// conflictError reports that another host uses an address.
type conflictError struct {
	addr netip.Addr
	host net.HardwareAddr
}

func (c *conflictError) Error() string {
	return fmt.Sprintf("%s is in use by %s", c.addr, cmp.Or(c.host.String(), "another host"))
}

// declineIfInUse checks whether another host uses the leased address. If so, it declines the lease and returns a
// *conflictError.
func (x *exchange) declineIfInUse(ctx context.Context, lease Lease) error {
	host, err := neigh.DetectConflict(ctx, x.conn, neigh.Probe{Addr: lease.Addr.Addr(), Sender: x.cfg.HardwareAddr}, neigh.NewLease4)
	if host == nil {
		return err
	}
	return errors.Join(&conflictError{lease.Addr.Addr(), host}, x.decline(ctx, lease))
}

// declineIfCallerObjects is like declineIfInUse, but asks KeeperConfig.IsInUse.
func (x *exchange) declineIfCallerObjects(ctx context.Context, lease Lease) error {
	if x.keeper.isInUse == nil {
		return nil
	}
	if isInUse, err := x.keeper.isInUse(ctx, lease); !isInUse {
		return err
	}
	return errors.Join(&conflictError{addr: lease.Addr.Addr()}, x.decline(ctx, lease))
}

// decline sends a DECLINE, which tells the server that the address is in use.
func (x *exchange) decline(ctx context.Context, lease Lease) error {
	x.keeper.metrics.countDecline()
	return rawlink.SendOnce(ctx, x.conn, x.declineFrame(lease, x.cfg.HardwareAddr))
}

// declineFrame builds a DECLINE from the hardware address sender. It is a broadcast from
// 0.0.0.0, because the client must not use the address (RFC 2131, table 5).
func (x *exchange) declineFrame(lease Lease, sender net.HardwareAddr) []byte {
	m := clientMessage(dhcpv4.MessageTypeDecline, x.xid, x.cfg.HardwareAddr, x.cfg.ClientID)
	m.Options[dhcpv4.OptionRequestedIPAddress.Code()] = lease.Addr.Addr().AsSlice()
	m.Options[dhcpv4.OptionServerIdentifier.Code()] = lease.Server.AsSlice()
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	return ether.UDPFrame(sender, ether.Broadcast(), from, serverBroadcastAddr(), dhcpwire.Encode(m))
}
