// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

const (
	// releaseTime limits a Release, which gives up after that.
	releaseTime = time.Second
	// arpWait is how long to wait for one ARP reply, and arpTries how often to ask.
	// releaseTries is how often to send a RELEASE while nothing shows that it has left.
	arpWait      = 100 * time.Millisecond
	arpTries     = 4
	releaseTries = 3
)

// ErrUnconfirmed reports that a RELEASE was sent, but that nothing shows that it has left the link.
var ErrUnconfirmed = errors.New("RELEASE was sent, but may not have arrived")

// Release gives a lease back (RFC 2131, 4.4.6). It sends a RELEASE by unicast to the server, from the
// leased address, whether or not the interface has that address. A RELEASE has no answer, so Release then
// asks the next hop by ARP once more. Frames leave in order: when the ARP reply arrives, the RELEASE has
// left the link, and the caller may take the interface down at once. Release takes a second at most.
//
// The client may be elsewhere on the network by now, and ARP replies to its hardware address would go there. So
// Release asks the next hop from the address of link's interface. The next hop then takes that for the last owner
// of the lease. The RELEASE itself comes from the client's own address.
//
// If the next hop does not answer ARP, the RELEASE is sent to where the lease's ACK came from, and the
// error is ErrUnconfirmed. After any error, the server may still hold the lease.
func Release(ctx context.Context, link *Link, lease Lease) (err error) {
	if lease.Addr.Addr().Is6() {
		err = link.hear(clientFrames6())
	}
	if err == nil {
		err = release(ctx, link, lease, link.hw)
	}
	if err != nil {
		return fmt.Errorf("releasing %s on %s: %w", lease.Addr, link.name, err)
	}
	return nil
}

// AwaitHop waits until the next hop to the server of an IPv4 lease answers ARP, for as long as Release would. Whoever
// has to know at the last moment whether to send a RELEASE waits for that first.
func AwaitHop(ctx context.Context, link *Link, lease Lease) error {
	ask := inquiry{conn: link, asker: link.hw, own: lease.Addr.Addr(), target: nextHop(lease)}
	if err := ask.find(ctx); err != nil {
		return fmt.Errorf("resolving next hop %s on %s: %w", ask.target, link.name, err)
	}
	return nil
}

// release gives a lease back. It sends its ARP requests from the hardware address asker.
func release(ctx context.Context, c conn, lease Lease, asker net.HardwareAddr) error {
	if lease.Addr.Addr().Is6() {
		return release6(ctx, c, lease, asker)
	}
	if !IsHost(lease.Addr.Addr()) || !IsHost(lease.Server) || len(lease.HardwareAddr) != 6 {
		return errors.New("lease without address, server or hardware address")
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()

	ask := inquiry{conn: c, asker: asker, own: lease.Addr.Addr(), target: nextHop(lease)}
	err := ask.find(ctx)
	switch {
	case err == nil:
		return sendRelease(ctx, &ask, lease)
	case errors.Is(err, errUnanswered) && len(lease.ServerHW) == 6:
		if err := c.send(releaseFrame(lease, lease.ServerHW)); err != nil {
			return err
		}
		return fmt.Errorf("%w: next hop %s does not answer", ErrUnconfirmed, ask.target)
	default:
		return fmt.Errorf("resolving next hop %s: %w", ask.target, err)
	}
}

// sendRelease sends the RELEASE through the next hop, until that answers an ARP request sent after it.
func sendRelease(ctx context.Context, hop *inquiry, lease Lease) error {
	frame, before := releaseFrame(lease, hop.hw), hop.asked
	for range releaseTries {
		if err := hop.conn.send(frame); err != nil {
			return err
		}
		err := hop.ask(ctx)
		for err == nil && hop.answered <= before {
			err = hop.ask(ctx)
		}
		if !errors.Is(err, errUnanswered) {
			return err
		}
	}
	return fmt.Errorf("RELEASE was sent, but next hop %s no longer answers", hop.target)
}

// inquiry asks target for its hardware address by ARP, from the address own. The replies go to asker.
// A reply doesn't say which request it answers, but a station answers each request once. So once there
// are more replies than there were requests at some moment, one of them answers a later request.
type inquiry struct {
	conn            conn
	asker           net.HardwareAddr
	own, target     netip.Addr
	hw              net.HardwareAddr // nil until it has answered
	asked, answered int
}

// find asks up to arpTries times, until there is an answer. The error is errUnanswered if there is none.
func (i *inquiry) find(ctx context.Context) error {
	err := i.ask(ctx)
	for errors.Is(err, errUnanswered) && i.asked < arpTries {
		err = i.ask(ctx)
	}
	return err
}

// ask asks once, and waits for an answer to this question or an earlier one.
func (i *inquiry) ask(ctx context.Context) error {
	i.asked++
	hw, err := askOnce(ctx, i.conn, i.asker, i.own, i.target, arpWait)
	if err != nil {
		return err
	}
	if i.hw == nil {
		i.hw = hw
	}
	if bytes.Equal(hw, i.hw) { // otherwise another station answers for it too
		i.answered++
	}
	return nil
}

// releaseFrame builds a RELEASE without requested address, lease time and
// parameter request list, as RFC 2131, table 5, requires.
func releaseFrame(lease Lease, hopHW net.HardwareAddr) []byte {
	var xid dhcpv4.TransactionID
	binary.NativeEndian.PutUint32(xid[:], rand.Uint32())
	m := clientMessage(dhcpv4.MessageTypeRelease, xid, lease.HardwareAddr, lease.ClientID)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	m.Options[dhcpv4.OptionServerIdentifier.Code()] = lease.Server.AsSlice()
	return ether.UDPFrame(lease.HardwareAddr, hopHW,
		netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort),
		netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort), m.ToBytes())
}
