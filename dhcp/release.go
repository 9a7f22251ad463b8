// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

const (
	// releaseTries is how often to send a DHCPv6 RELEASE.
	releaseTries = 3
	// confirmTries is how often to ask the next hop after a RELEASE.
	confirmTries = 5
)

// ErrUnconfirmed reports that a RELEASE was sent, but that nothing shows that it has left the link.
var ErrUnconfirmed = errors.New("RELEASE was sent, but may not have arrived")

// Release gives a lease back (RFC 2131, 4.4.6). It sends a RELEASE by unicast to the server, from the
// leased address, whether or not the interface has that address. It sends nothing from that address afterwards.
// A RELEASE has no answer, so Release waits until another device of this machine transmits it, or until the next hop
// answers a later ARP probe. The caller may then take the interface down at once. Release takes a second at most.
//
// The client may be elsewhere on the network by now, and ARP replies to its hardware address would go there. So
// Release asks the next hop from the hardware address of link's interface. The RELEASE itself comes from the client's.
//
// If the next hop does not answer ARP, the RELEASE is sent to where the lease's ACK came from, and the
// error is ErrUnconfirmed. After any error, the server may still hold the lease.
func Release(ctx context.Context, link *Link, lease Lease) error {
	return releaser{asker: link.hw, own: lease.Addr.Addr()}.releaseOn(ctx, link, lease)
}

// ReleaseUnlessTaken is like Release, but calls successors just before it sends the RELEASE: one may
// have got the lease during the wait for the next hop. It sends none unless Releasable agrees.
// successors may be nil. All its ARP requests are probes, because the address may be released already, or a successor's.
func ReleaseUnlessTaken(ctx context.Context, link *Link, lease Lease, successors func() (Successors, error)) error {
	return releaser{asker: link.hw, own: netip.IPv4Unspecified(), successors: successors}.releaseOn(ctx, link, lease)
}

// releaser says how to give a lease back.
type releaser struct {
	// asker and own are the addresses from which to look for the next hop.
	asker      net.HardwareAddr
	own        netip.Addr
	successors func() (Successors, error) // nil for none
	// awaitServer is set if the next hop is an OVN router: see ovnrelay.go. No egressWatch sees what that forwards, and
	// a pinned port drops probes. So it is asked from own after the RELEASE too, which OVN answers and doesn't flood.
	awaitServer func(ctx context.Context, hop *inquiry, lease Lease) error
}

func (r releaser) releaseOn(ctx context.Context, link *Link, lease Lease) (err error) {
	if lease.Addr.Addr().Is6() {
		err = link.hear(clientFrames6())
	}
	if err == nil {
		err = r.release(ctx, link, lease)
	}
	if err != nil {
		return fmt.Errorf("releasing %s on %s: %w", lease.Addr, link.name, err)
	}
	return nil
}

// AwaitHop waits until the next hop to the server of an IPv4 lease answers ARP, for as long as Release would.
// To decide at the last moment whether to send a RELEASE, use ReleaseUnlessTaken, which also works if it never answers.
func AwaitHop(ctx context.Context, link *Link, lease Lease) error {
	ask := inquiry{conn: link, asker: link.hw, own: lease.Addr.Addr(), target: nextHop(lease)}
	if err := ask.find(ctx); err != nil {
		return fmt.Errorf("resolving next hop %s on %s: %w", ask.target, link.name, err)
	}
	return nil
}

// release gives the lease of a client back, from the client's own interface.
func (id identity) release(ctx context.Context, c conn, lease Lease) error {
	r := releaser{asker: lease.HardwareAddr, own: lease.Addr.Addr()}
	if id.OVNRelay {
		r.awaitServer = awaitInformed
	}
	return r.release(ctx, c, lease)
}

func (r releaser) release(ctx context.Context, c conn, lease Lease) error {
	if lease.Addr.Addr().Is6() {
		if taken, err := isTaken(lease, r.successors); taken || err != nil {
			return err
		}
		return release6(ctx, c, lease, r.asker)
	}
	if !IsHost(lease.Addr.Addr()) || !IsHost(lease.Server) || len(lease.HardwareAddr) != 6 {
		return errors.New("lease without address, server or hardware address")
	}
	hop := inquiry{conn: c, asker: r.asker, own: r.own, target: nextHop(lease)}
	err := hop.find(ctx)
	asked := "next hop " + hop.target.String()
	if err == nil && r.awaitServer != nil {
		asked = "server " + lease.Server.String()
		err = r.awaitServer(ctx, &hop, lease)
	}
	silent := errors.Is(err, errUnanswered) && len(lease.ServerHW) == 6
	if err != nil && !silent {
		return fmt.Errorf("reaching %s: %w", asked, err)
	}
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	if taken, err := isTaken(lease, r.successors); taken || err != nil {
		return err
	}
	if !silent {
		return r.send(ctx, &hop, releaseFrame(lease, hop.hw))
	}
	if err := sendAndLinger(ctx, c, releaseFrame(lease, lease.ServerHW)); err != nil {
		return err
	}
	// Even if the RELEASE has left, the network may be down.
	return fmt.Errorf("%w: %s does not answer", ErrUnconfirmed, asked)
}

// sendAndLinger sends a frame, and gives it time to leave before the caller deletes the interface.
func sendAndLinger(ctx context.Context, c conn, frame []byte) error {
	egress := watchEgress(ctx, c, frame)
	if egress == nil {
		return c.send(frame)
	}
	defer egress.stop()
	if err := c.send(frame); err != nil {
		return err
	}
	pause(egress.ctx, confirmTries*arpWait)
	return nil
}

// isTaken reports whether a successor has the lease. successors may be nil.
func isTaken(lease Lease, successors func() (Successors, error)) (bool, error) {
	if successors == nil {
		return false, nil
	}
	by, err := successors()
	return !Releasable(lease.Acquired, lease, by), err
}

// send sends a RELEASE once, and waits for a sign that it has left. Either sign may be the only one:
// port security and ARP inspection drop probes, and an egressWatch doesn't see every uplink.
func (r releaser) send(ctx context.Context, hop *inquiry, frame []byte) error {
	if egress := watchEgress(ctx, hop.conn, frame); egress != nil {
		defer egress.stop()
		ctx = egress.ctx
	}
	if err := hop.conn.send(frame); err != nil {
		return err
	}
	from := netip.IPv4Unspecified()
	if r.awaitServer != nil {
		from = r.own
	}
	err := probeAfterRelease(ctx, hop, from)
	if err == nil || errors.Is(context.Cause(ctx), errLeft) {
		return nil
	}
	return fmt.Errorf("%w: next hop %s: %w", ErrUnconfirmed, hop.target, err)
}

// probeAfterRelease waits until the next hop answers a new ARP request from an address. Frames leave in order.
func probeAfterRelease(ctx context.Context, hop *inquiry, from netip.Addr) error {
	probe := inquiry{conn: hop.conn, asker: hop.asker, own: from, target: hop.target, hw: hop.hw}
	late := 0 // answers to earlier probes that may still come
	if hop.own == probe.own {
		late = hop.requests.sent - hop.answered
	}
	for range confirmTries {
		if err := probe.ask(ctx, arpWait); err != nil && !errors.Is(err, errUnanswered) {
			return err
		}
		if probe.answered > late {
			return nil
		}
	}
	return errUnanswered
}

// releaseFrame builds a RELEASE without requested address, lease time and
// parameter request list, as RFC 2131, table 5, requires.
func releaseFrame(lease Lease, hopHW net.HardwareAddr) []byte {
	var xid dhcpv4.TransactionID
	binary.NativeEndian.PutUint32(xid[:], rand.Uint32())
	m := clientMessage(dhcpv4.MessageTypeRelease, xid, lease.grantee(), lease.ClientID)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	m.Options[dhcpv4.OptionServerIdentifier.Code()] = lease.Server.AsSlice()
	return ether.UDPFrame(lease.HardwareAddr, hopHW,
		netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort),
		netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort), m.ToBytes())
}
