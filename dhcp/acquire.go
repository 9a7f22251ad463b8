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
	"os"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

// How long to wait for an answer before sending again. The first wait is short,
// because just after a link has come up the far side may not forward yet. Each further
// wait is twice as long. After a NAK there is no hurry, because a server has answered.
const (
	firstWait    = 50 * time.Millisecond
	longestWait  = 4 * time.Second
	firstBackoff = 500 * time.Millisecond
	// requestTries is how often to send a REQUEST, within about six seconds, before starting over.
	requestTries = 7
	// rebootTries is the same for INIT-REBOOT, within about 1.5 seconds: servers are often silent there.
	rebootTries = 5
)

// maxMessage is the largest message that servers may send (option 57), in bytes.
// The default of 576 is too small for many routes or search domains. 1400 fits
// into one frame on any network that pods use, so no reply is fragmented.
const maxMessage = 1400

// conn sends and receives the client's frames. It is a Link, or a proxy for a guest, except in tests.
type conn interface {
	send(frame []byte) error
	// receive blocks until a frame arrives or ctx is done.
	receive(ctx context.Context) ([]byte, error)
	awaitCarrier(ctx context.Context) error
	receivedInVain() uint64
	Close() error
}

// errUnanswered reports that no answer came in time, or after the allowed number of tries.
var errUnanswered = errors.New("no answer")

// Acquire gets a lease for the client cfg: INIT to BOUND (RFC 2131, 4.4.1). It keeps trying until
// it has a lease or ctx ends. If ctx ends, the error wraps ctx's error. It says that the interface
// was down or had no carrier, or it is a *SilenceError that says what was sent and received.
//
// Acquire asks for broadcast replies, unless cfg.Unicast is set: OVN's port security drops a
// unicast OFFER of an address other than the port's.
func Acquire(ctx context.Context, link *Link, cfg Config) (Lease, error) {
	return acquireOn(ctx, link, link.name, cfg)
}

func acquireOn(ctx context.Context, c conn, ifname string, cfg Config) (Lease, error) {
	if err := cfg.Check(); err != nil {
		return Lease{}, fmt.Errorf("checking DHCP client for %s: %w", ifname, err)
	}
	if err := c.awaitCarrier(ctx); err != nil {
		return Lease{}, fmt.Errorf("waiting for carrier on %s: %w", ifname, err)
	}
	get := acquire
	if cfg.IPv6 {
		get = acquire6
	}
	lease, err := get(ctx, c, cfg)
	if silence, ok := errors.AsType[*SilenceError](err); ok {
		silence.Interface = ifname
		return Lease{}, silence
	}
	if err != nil {
		return Lease{}, fmt.Errorf("acquiring lease on %s: %w", ifname, err)
	}
	return lease, nil
}

// exchange is one exchange with DHCP servers, such as an Acquire or an attempt to renew a lease.
type exchange struct {
	conn  conn
	cfg   Config // with defaults
	began time.Time
	// messages is the series of the present question.
	messages series

	// The other fields are for DHCPv4.
	xid dhcpv4.TransactionID
	// secs is the field secs of the last DISCOVER. The REQUEST must repeat it (RFC 2131, 3.1).
	secs uint16
	seen SilenceError
	// brokenOffer tells that the last answer was an OFFER with a defect that the client tolerates.
	brokenOffer bool
}

func newExchange(c conn, cfg Config) *exchange {
	x := &exchange{conn: c, cfg: cfg.withDefaults(), began: time.Now()}
	x.seen.Discarded = make(map[string]int)
	binary.NativeEndian.PutUint32(x.xid[:], rand.Uint32())
	return x
}

func acquire(ctx context.Context, c conn, cfg Config) (Lease, error) {
	x := newExchange(c, cfg)
	if !x.cfg.accepts(x.cfg.former) {
		x.cfg.former = netip.Prefix{}
	}
	if former := x.cfg.former; former.IsValid() {
		x.cfg.RequestedAddr = former.Addr()
	}
	for {
		x.cfg.RequestedAddr = cmp.Or(x.cfg.RequiredAddr, x.cfg.RequestedAddr)
		lease, err := x.attempt(ctx)
		if _, other := errors.AsType[*OtherAddressError](err); other {
			return Lease{}, err
		}
		refused, isRefusal := errors.AsType[*refusal](err)
		taken, isTaken := errors.AsType[*conflict](err)
		if isRefusal || isTaken {
			if err := x.cfg.notifyDenied(); err != nil {
				return Lease{}, err
			}
		}
		switch {
		case err == nil:
			return lease, nil
		case isTaken:
			x.cfg.RequestedAddr = netip.Addr{}
			x.seen.Conflict = taken.Error()
			pause(ctx, declineWait)
		case isRefusal && x.cfg.oneRefusal:
			return Lease{}, refused
		case isRefusal:
			x.cfg.RequestedAddr = netip.Addr{} // the server may have refused because of this address
			x.seen.NAK = refused.Error()
			pause(ctx, backoff(firstBackoff, x.seen.NAKs))
			x.seen.NAKs++
		case ctx.Err() == nil && !errors.Is(err, errUnanswered):
			return Lease{}, err
		}
		if ctx.Err() != nil {
			x.seen.Elapsed, x.seen.Received, x.seen.Err = time.Since(x.began), c.receivedInVain(), ctx.Err()
			return Lease{}, &x.seen
		}
	}
}

// attempt goes once from INIT to BOUND. If there is a former lease, the first
// attempt starts in INIT-REBOOT.
func (x *exchange) attempt(ctx context.Context) (Lease, error) {
	lease, err := Lease{}, errUnanswered
	if former := x.cfg.former; former.IsValid() {
		x.cfg.former = netip.Prefix{}
		// Any server that knows the former lease may confirm it. A server that does not know it must stay
		// silent (RFC 2131, 4.3.2), so after silence the client goes to INIT.
		lease, err = x.ask(ctx, question{requested: true, addr: former.Addr(), held: former}, rebootTries)
	}
	if errors.Is(err, errUnanswered) && ctx.Err() == nil {
		lease, err = x.discover(ctx)
	}
	if err == nil && x.cfg.Probe {
		err = x.probe(ctx, lease)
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

// solicitOffer sends a DISCOVER up to tries times (0: until ctx ends), and returns the first usable OFFER.
// It prefers a later one of the required address, and a sound one to a broken one.
func (x *exchange) solicitOffer(ctx context.Context, tries int) (Lease, error) {
	offer, err := x.ask(ctx, question{addr: x.cfg.RequestedAddr}, tries)
	if err != nil {
		return offer, err
	}
	if !x.cfg.accepts(offer.Addr) {
		offer = x.awaitRequired(ctx, offer)
	}
	if !x.cfg.accepts(offer.Addr) {
		return offer, nil
	}
	return x.preferSound(ctx, offer), nil
}

// requestOffer goes from SELECTING to BOUND.
func (x *exchange) requestOffer(ctx context.Context, offer Lease) (Lease, error) {
	if !x.cfg.accepts(offer.Addr) {
		return Lease{}, x.otherAddress(offer)
	}
	if err := x.selectOffer(offer); err != nil {
		return Lease{}, err
	}
	lease, err := x.ask(ctx, question{requested: true, addr: offer.Addr.Addr(), server: offer.Server}, requestTries)
	if err != nil || x.cfg.accepts(lease.Addr) {
		return lease, err
	}
	// The server has granted another address than it offered, so that is the one to release.
	return Lease{}, errors.Join(x.otherAddress(lease), x.selectOffer(lease))
}

// selectOffer calls Config.Selected.
func (x *exchange) selectOffer(offer Lease) error {
	if x.cfg.Selected == nil {
		return nil
	}
	if err := x.cfg.Selected(offer.since(x.cfg.now())); err != nil {
		return fmt.Errorf("select the offer of %s: %w", offer.Addr, err)
	}
	return nil
}

// message returns a message with the options that DISCOVER, REQUEST and INFORM share.
func (x *exchange) message(kind dhcpv4.MessageType) *dhcpv4.DHCPv4 {
	m := clientMessage(kind, x.xid, x.cfg.HardwareAddr, x.cfg.ClientID)
	m.NumSeconds = x.secs
	m.Options[dhcpv4.OptionMaximumDHCPMessageSize.Code()] = binary.BigEndian.AppendUint16(nil, maxMessage)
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

// ask broadcasts a DISCOVER or REQUEST up to tries times (0: until ctx ends), and returns the first answer.
func (x *exchange) ask(ctx context.Context, q question, tries int) (Lease, error) {
	// The server may answer the first message, so the lease's times count from that one.
	q.client, q.xid, q.sent = x.cfg, x.xid, x.cfg.now()
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	if q.requested || x.seen.NAKs == 0 { // a DISCOVER after a NAK counts as a retransmission
		x.messages = series{}
	}
	for try := 0; tries == 0 || try < tries; try++ {
		kind := dhcpv4.MessageTypeRequest
		if !q.requested {
			kind = dhcpv4.MessageTypeDiscover
			x.secs = uint16(min(time.Since(x.began)/time.Second, 0xffff))
		}
		m := x.message(kind)
		if q.addr.IsValid() {
			m.Options[dhcpv4.OptionRequestedIPAddress.Code()] = q.addr.AsSlice()
		}
		if q.requested && !q.held.IsValid() { // for the server whose offer was selected (RFC 2131, 4.3.2)
			m.Options[dhcpv4.OptionServerIdentifier.Code()] = q.server.AsSlice()
		}
		if try > 0 || !x.cfg.Unicast {
			m.SetBroadcast()
		}
		frame := ether.UDPFrame(x.cfg.HardwareAddr, ether.Broadcast(), from, allServers(), m.ToBytes())
		if lease, err := x.try(ctx, q, frame, backoff(firstWait, try)); !errors.Is(err, errUnanswered) {
			return lease, err
		}
	}
	return Lease{}, errUnanswered
}

// allServers returns the address and port to which a client broadcasts.
func allServers() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpv4.ServerPort)
}

// try sends a frame and returns the first answer to q. The error is errUnanswered if none comes within wait.
func (x *exchange) try(ctx context.Context, q question, frame []byte, wait time.Duration) (Lease, error) {
	send := func() error {
		if q.requested {
			x.seen.Requests++
		} else {
			x.seen.Discovers++
		}
		err := x.conn.send(frame)
		if linkGone(err) {
			return fmt.Errorf("sending: %w", err)
		}
		x.seen.SendErr = err // any other error is treated like a lost frame
		return nil
	}
	lease, answer := Lease{}, error(nil)
	err := x.messages.transmit(ctx, x.conn, send, wait, func(frame []byte) bool {
		lease, answer = q.parseReply(frame)
		x.brokenOffer = answer == nil && !q.requested && q.isBroken(frame, lease)
		reason, discarded := errors.AsType[discard](answer)
		if discarded && reason != notDHCP {
			x.seen.Discarded[string(reason)]++
		}
		return !discarded
	})
	if err != nil {
		return Lease{}, err
	}
	x.cfg.metrics.answered(answer)
	return lease, answer
}

// linkGone reports whether a frame could not be sent because the interface is gone or the conn is closed.
func linkGone(err error) bool { return errors.Is(err, unix.ENXIO) || errors.Is(err, os.ErrClosed) }

// await receives frames until take returns true. The error is errUnanswered if
// that does not happen within wait.
func await(ctx context.Context, c conn, wait time.Duration, take func(frame []byte) bool) error {
	waiting, cancel := context.WithTimeoutCause(ctx, wait, errUnanswered)
	defer cancel()
	for {
		frame, err := c.receive(waiting)
		switch {
		case err != nil && waiting.Err() != nil:
			return context.Cause(waiting)
		case err != nil:
			return fmt.Errorf("receiving: %w", err)
		case take(frame):
			return nil
		}
	}
}

// backoff returns how long to wait after try n, counted from 0. The wait is
// first, doubled with each try, up to longestWait. It varies at random by up to
// a quarter, so that clients that started together drift apart.
func backoff(first time.Duration, n int) time.Duration {
	d := longestWait
	if n < 10 {
		d = min(first<<n, longestWait)
	}
	return d*3/4 + rand.N(d/2)
}

// pause waits for d or the end of ctx.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
