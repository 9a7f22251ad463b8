// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// exchange is one exchange with DHCP servers, such as an Acquire or an attempt to renew a lease.
type exchange struct {
	conn   conn
	cfg    Config // has its defaults filled in
	keeper keeperOptions
	began  time.Time
	// messages sends the current message and its retransmissions.
	messages rawlink.Retransmitter

	// The other fields are for DHCPv4.
	xid dhcpv4.TransactionID
	// secs is the secs field of the last DISCOVER. The REQUEST must repeat it (RFC 2131, 3.1).
	secs  uint16
	stats SilenceError
	// offerHasDefects is true if the last answer was an OFFER with a missing or malformed option that the client tolerates.
	offerHasDefects bool
}

// keeperOptions are the settings that a Keeper adds to a client's Config. The zero value is for an exchange without a Keeper.
type keeperOptions struct {
	// previous is the address of a lease that may still be valid. The client then starts in INIT-REBOOT.
	previous netip.Prefix
	// stopOnNAK makes a NAK end the Acquire, so that the Keeper can wait without an open Link.
	stopOnNAK bool
	// onDenied, if set, is called when the client may neither use nor release the address that it requested
	// last, because the server has sent a NAK or another host uses the address.
	onDenied func()
	// isInUse, if set, is KeeperConfig.IsInUse for the client.
	isInUse func(context.Context, Lease) (bool, error)
	// now is the clock for the lease's times. nil stands for the wall clock.
	now func() time.Time
	// metrics may be nil.
	metrics *keeperMetrics
	// retransmission is KeeperConfig.Retransmission.
	retransmission Retransmission
}

// newExchange returns an exchange without a Keeper.
func newExchange(c conn, cfg Config) *exchange { return keeperOptions{}.newExchange(c, cfg) }

// newExchange returns an exchange with these options and a random transaction ID.
func (o keeperOptions) newExchange(c conn, cfg Config) *exchange {
	if o.now == nil {
		o.now = time.Now
	}
	x := &exchange{conn: c, cfg: cfg.withDefaults(), keeper: o, began: time.Now()}
	x.stats.Discarded = make(map[string]int)
	binary.NativeEndian.PutUint32(x.xid[:], rand.Uint32())
	return x
}

// Acquire gets a lease for the client cfg: INIT to BOUND (RFC 2131, 4.4.1). It keeps trying until
// it has a lease or ctx ends. If ctx ends, the error wraps ctx's error. It says that the interface
// was down or had no carrier, or it is a *SilenceError that says what was sent and received.
//
// Acquire asks for broadcast replies, unless cfg.Unicast is set: OVN's port security drops a
// unicast OFFER of an address other than the port's.
func Acquire(ctx context.Context, link *Link, cfg Config) (Lease, error) {
	return acquireOn(ctx, link.raw(), link.raw().Name(), cfg, keeperOptions{})
}

// acquireOn checks a client, waits for carrier, and gets a lease of the client's IP family.
func acquireOn(ctx context.Context, c conn, ifname string, cfg Config, opts keeperOptions) (Lease, error) {
	if err := cfg.Check(); err != nil {
		return Lease{}, fmt.Errorf("check DHCP client for %s: %w", ifname, err)
	}
	if err := c.AwaitCarrier(ctx); err != nil {
		return Lease{}, fmt.Errorf("wait for carrier on %s: %w", ifname, err)
	}
	get := acquire4
	if cfg.IPv6 {
		get = acquire6
	}
	lease, err := get(ctx, c, cfg, opts)
	if silence, ok := errors.AsType[*SilenceError](err); ok {
		silence.Interface = ifname
		return Lease{}, silence
	}
	if err != nil {
		return Lease{}, fmt.Errorf("acquire lease on %s: %w", ifname, err)
	}
	return lease, nil
}

// retransmitDelay returns how long to wait after try n, counted from 0. The delay starts at first and doubles with
// each try, up to longestWait. It varies at random by up to a quarter, so that clients that started together drift apart.
func retransmitDelay(first time.Duration, n int) time.Duration {
	return varied(backoff.Delay(first, longestWait, n))
}

func varied(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2) }

// send sends a DHCP message. Unless the link is gone, it only notes an error, and the message counts as lost.
func (x *exchange) send(frame []byte) error {
	err := x.conn.Send(frame)
	if rawlink.IsLinkGone(err) {
		return fmt.Errorf("send DHCP message: %w", err)
	}
	x.stats.SendErr = err
	return nil
}

// explainSilence replaces rawlink.ErrNoAnswer if the exchange's last message could not be sent.
func (x *exchange) explainSilence(err error) error {
	if errors.Is(err, rawlink.ErrNoAnswer) && x.stats.SendErr != nil {
		return fmt.Errorf("send DHCP message: %w", x.stats.SendErr)
	}
	return err
}

// A client tolerates many defects in an offer, since the server that sends it may be the only one. But it accepts such
// an offer only if no flawless one follows.

// flawlessOfferWait is how long a client waits for a well-formed offer after one with missing or malformed options. It
// allows for the second that ISC dhcpd takes to ping the address before it makes an offer.
const flawlessOfferWait = 1500 * time.Millisecond

// awaitWellFormedOffer returns the first offer that parse accepts, or defective if none comes in time. It sends nothing, and
// leaves at least half of ctx's time for the request.
func (x *exchange) awaitWellFormedOffer(ctx context.Context, defective Lease, parse func(frame []byte) (Lease, bool)) Lease {
	wait := flawlessOfferWait
	if left, ok := framebudget.TimeLeft(ctx); ok {
		wait = min(wait, left/2)
	}
	var offer Lease
	err := rawlink.Await(ctx, x.conn, wait, func(frame []byte) (ok bool) {
		offer, ok = parse(frame)
		return ok
	})
	if err != nil {
		return defective
	}
	return offer
}

// preferWellFormedOffer returns the OFFER that the client has just received, unless that has missing or malformed
// options and a well-formed one follows.
func (x *exchange) preferWellFormedOffer(ctx context.Context, offer Lease) Lease {
	if !x.offerHasDefects {
		return offer
	}
	q := query4{client: x.cfg, xid: x.xid, sent: offer.Acquired}
	return x.awaitWellFormedOffer(ctx, offer, func(frame []byte) (Lease, bool) {
		other, err := q.parseReply(frame)
		return other, err == nil && x.cfg.acceptsAddr(other.Addr) && !q.offerHasDefects(frame, other)
	})
}

// offerHasDefects reports whether the client had to ignore a value in the frame of an offer, or assume a missing one.
func (q query4) offerHasDefects(frame []byte, offer Lease) bool {
	payload, _, _, _ := dhcpPayload(frame, dhcpv4.ClientPort)
	m, err := Decode(payload)
	if err != nil || len(offer.Ignored) > 0 || len(offer.Unusable) > 0 {
		return true
	}
	_, hasServerID := ServerID(m)
	wantsMask := slices.Contains(q.client.Request, dhcpv4.OptionSubnetMask.Code())
	lacksMask := wantsMask && len(m.Options.Get(dhcpv4.OptionSubnetMask)) == 0
	routers := m.Options.Get(dhcpv4.OptionRouter)
	hasBadRouter := 4*len(parseHostAddrs(routers)) != len(routers)
	return !hasServerID || lacksMask || hasBadRouter || !hasValidTimes(m)
}

// hasValidTimes reports whether a reply has a lease time, and whether the times that it has are in the order 0 < T1 <
// T2 < lease time. T1 and T2 are irrelevant for an infinite lease.
func hasValidTimes(m *dhcpv4.DHCPv4) bool {
	const absent = -1
	period := m.IPAddressLeaseTime(absent)
	if period == dhcpv4.MaxLeaseTime {
		return true
	}
	var before time.Duration
	for _, t := range []time.Duration{m.IPAddressRenewalTime(absent), m.IPAddressRebindingTime(absent)} {
		if t == absent {
			continue
		}
		if t <= before {
			return false
		}
		before = t
	}
	return period > before
}

// preferWellFormedOffer6 returns the ADVERTISE that the client has just received, unless that has malformed options and
// a well-formed one follows.
func (x *exchange) preferWellFormedOffer6(ctx context.Context, q query6, offer Lease) Lease {
	if len(offer.Ignored) == 0 {
		return offer
	}
	return x.awaitWellFormedOffer(ctx, offer, func(frame []byte) (Lease, bool) {
		neigh.AnswerSolicitation(ctx, x.conn, x.cfg.HardwareAddr, frame)
		other, err := q.parseReply(frame)
		return other, err == nil && len(other.Ignored) == 0
	})
}

// isBetterOffer6 reports whether an ADVERTISE with preference p is better than the best so far, whose preference is
// negative if there is none. A well-formed one beats one with malformed options, whatever their preferences.
func isBetterOffer6(offer Lease, p int, best Lease, bestPreference int) bool {
	flawless := len(offer.Ignored) == 0
	if bestPreference >= 0 && flawless != (len(best.Ignored) == 0) {
		return flawless
	}
	return p > bestPreference
}

// SilenceError reports that no server gave a lease in time, with all that is known about the reason.
type SilenceError struct {
	Interface string
	// Elapsed is the time since the first DISCOVER.
	Elapsed time.Duration
	// Discovers and Requests count the messages sent.
	Discovers, Requests int
	// Answers counts the OFFERs, ACKs and NAKs that the client has accepted as an answer.
	Answers int
	// Received is how many frames of any kind the interface has received since
	// the first wait for an answer timed out.
	Received uint64
	// Discarded counts the DHCP messages that arrived but were not accepted as an answer, by reason.
	Discarded map[string]int
	// NAKs counts the servers' NAKs. NAK holds the server and the text of the last one.
	NAKs int
	NAK  string
	// Conflict describes the last declined address, which another host uses.
	Conflict string
	// SendErr is the error of the last send, if that failed.
	SendErr error
	// Err is the context's error.
	Err error
}

// Unwrap returns the context's error.
func (e *SilenceError) Unwrap() error { return e.Err }

// Error describes all fields in one line.
func (e *SilenceError) Error() string {
	var b strings.Builder
	// Remedy: Look for the pod's MAC address in the DHCP server's log. If the server saw no request, check the network's VLAN. If the server
	// replied, check that it honors
	// the broadcast flag.
	fmt.Fprintf(&b, "no lease on %s in %s: sent %d DISCOVER and %d REQUEST", e.Interface, e.Elapsed.Round(time.Millisecond), e.Discovers, e.Requests)
	switch {
	case e.NAKs > 0:
		fmt.Fprintf(&b, ", rejected by %d NAK, last: %s", e.NAKs, e.NAK)
	case len(e.Discarded) > 0:
	case e.Received == 0:
		b.WriteString(", received nothing at all")
	default:
		fmt.Fprintf(&b, ", no DHCP reply among %d frames received", e.Received)
	}
	separator := ", discarded DHCP messages: "
	for _, reason := range slices.Sorted(maps.Keys(e.Discarded)) {
		fmt.Fprintf(&b, "%s%d %s", separator, e.Discarded[reason], reason)
		separator = ", "
	}
	if e.Conflict != "" {
		fmt.Fprintf(&b, ", declined: %s", e.Conflict)
	}
	if e.SendErr != nil {
		fmt.Fprintf(&b, ", sending failed: %v", e.SendErr)
	}
	if !errors.Is(e.Err, context.DeadlineExceeded) { // The text begins with the time that has passed.
		fmt.Fprintf(&b, ": %v", e.Err)
	}
	return b.String()
}

// dhcpPayload returns the payload of a frame to a DHCP client's port, and the sender's addresses.
func dhcpPayload(frame []byte, port uint16) (payload []byte, from netip.Addr, fromHW net.HardwareAddr, ok bool) {
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.To != port {
		return nil, from, nil, false
	}
	return d.Payload, d.Sender, bytes.Clone(frame[6:12]), true
}

// frameToServers6 builds a frame with a client's message to all DHCPv6 relays and servers on the link (RFC 8415, 7.1).
func frameToServers6(hw net.HardwareAddr, message []byte) []byte {
	all := netip.MustParseAddrPort("[ff02::1:2]:547")
	return ether.UDPFrame(hw, ether.MulticastMAC(all.Addr()), netip.AddrPortFrom(ether.LinkLocal(hw), dhcpv6.DefaultClientPort), all, message)
}
