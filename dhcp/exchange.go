// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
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
	// now is the clock for the lease's times. nil stands for the wall clock.
	now func() time.Time
	// metrics may be nil.
	metrics *keeperMetrics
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
	d := backoff.Delay(first, longestWait, n)
	return d*3/4 + rand.N(d/2)
}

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
