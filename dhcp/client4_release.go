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
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// ErrUnconfirmed reports that a RELEASE was sent, but that nothing confirms that it has left the link.
var ErrUnconfirmed = errors.New("RELEASE was sent, but may not have arrived")

// Release releases a lease (RFC 2131, 4.4.6). It sends a RELEASE by unicast to the server, from the leased address,
// whether or not the interface has that address. It sends nothing from that address afterwards. A RELEASE has no
// answer, so Release waits until another device of this node transmits it, or until the next hop answers a later ARP
// probe. The caller may then take the interface down at once. Release takes about a second at most.
//
// The client may be elsewhere on the network by now, and ARP replies to its hardware address would go there. So
// Release asks the next hop from the hardware address of link's interface. The RELEASE itself comes from the client's.
//
// If the next hop does not answer ARP, the RELEASE is sent to where the lease's ACK came from, and the
// error is ErrUnconfirmed. After any error, the server may still hold the lease.
func Release(ctx context.Context, link *Link, lease Lease) error {
	return releaseSender{senderMAC: link.HardwareAddr(), senderIP: lease.Addr.Addr()}.releaseOn(ctx, link, lease)
}

// ReleaseUnlessTaken is like Release, but calls successors just before it sends the RELEASE, because another client may
// have taken over the lease during the wait for the next hop. It sends the RELEASE only if Releasable allows it.
// successors may be nil. All its ARP requests are probes, because the address may be released already, or in use by the
// client that took the lease over.
func ReleaseUnlessTaken(ctx context.Context, link *Link, lease Lease, successors func() (Successors, error)) error {
	return releaseSender{senderMAC: link.HardwareAddr(), senderIP: netip.IPv4Unspecified(), successors: successors}.releaseOn(ctx, link, lease)
}

// releaseSender holds the settings for sending a RELEASE.
type releaseSender struct {
	// senderMAC and senderIP are the source addresses of the ARP requests for the next hop.
	senderMAC  net.HardwareAddr
	senderIP   netip.Addr
	successors func() (Successors, error) // may be nil
	// checkServer is set if the next hop is an OVN router, and checks that the server can be reached: see
	// ReleaseBehindOVNRelay. The node can't see frames leave that this router forwards, and port security drops ARP
	// probes once it restricts a port to an address. So the ARP request after the RELEASE comes from senderIP too. OVN
	// answers it locally and doesn't flood it.
	checkServer func(ctx context.Context, c conn, hop *neigh.Query, lease Lease) error
}

func (r releaseSender) releaseOn(ctx context.Context, link *Link, lease Lease) (err error) {
	if lease.Addr.Addr().Is6() {
		err = link.raw().SelectFamily(lease.Addr.Addr())
	}
	if err == nil {
		err = r.release(ctx, link.raw(), lease)
	}
	if err != nil {
		return fmt.Errorf("release %s on %s: %w", lease.Addr, link.raw().Name(), err)
	}
	return nil
}

// release releases the lease of a client from the client's own interface.
func (id storedClient) release(ctx context.Context, c conn, lease Lease) error {
	r := releaseSender{senderMAC: lease.HardwareAddr, senderIP: lease.Addr.Addr()}
	if id.OVNRelay {
		r.checkServer = checkServerByInform
	}
	return r.release(ctx, c, lease)
}

func (r releaseSender) release(ctx context.Context, c conn, lease Lease) error {
	if lease.Addr.Addr().Is6() {
		taken, err := isLeaseTakenOver(lease, r.successors)
		if taken || err != nil {
			return err
		}
		return release6(ctx, c, lease, r.senderMAC)
	}
	if !IsHost(lease.Addr.Addr()) || !IsHost(lease.Server) || len(lease.HardwareAddr) != 6 {
		return errors.New("lease without address, server or hardware address")
	}
	hop := neigh.Query{Conn: c, SenderMAC: r.senderMAC, SenderIP: r.senderIP, Target: lease.NextHop()}
	if r.checkServer == nil { // OVN answers an ARP probe for its router only if it is a broadcast
		hop.LikelyMAC = lease.ServerHW
	}
	err := hop.Resolve(ctx)
	asked := "next hop " + hop.Target.String()
	if err == nil && r.checkServer != nil {
		asked = "server " + lease.Server.String()
		err = r.checkServer(ctx, c, &hop, lease)
	}
	silent := errors.Is(err, rawlink.ErrNoAnswer) && len(lease.ServerHW) == 6
	if err != nil && !silent {
		return fmt.Errorf("reach %s: %w", asked, err)
	}
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	taken, err := isLeaseTakenOver(lease, r.successors)
	if taken || err != nil {
		return err
	}
	if !silent {
		return r.sendAndConfirm(ctx, &hop, releaseFrame(lease, hop.TargetMAC))
	}
	if err := sendAndAwaitEgress(ctx, c, releaseFrame(lease, lease.ServerHW)); err != nil {
		return err
	}
	// Even if the RELEASE has left, the network may be down.
	return fmt.Errorf("%w: %s does not answer", ErrUnconfirmed, asked)
}

// sendAndAwaitEgress sends a frame, and gives it time to leave the node before the caller deletes the interface.
func sendAndAwaitEgress(ctx context.Context, c conn, frame []byte) error {
	egress := rawlink.WatchEgress(ctx, c, frame)
	if egress == nil {
		return c.Send(frame)
	}
	defer egress.Stop()
	if err := c.Send(frame); err != nil {
		return err
	}
	_ = backoff.Sleep(egress.Context(), neigh.ConfirmTries*neigh.ReplyWait)
	return nil
}

// isLeaseTakenOver reports whether another client has taken over the lease, so that it must not be released. successors
// may be nil.
func isLeaseTakenOver(lease Lease, successors func() (Successors, error)) (bool, error) {
	if successors == nil {
		return false, nil
	}
	by, err := successors()
	return !Releasable(lease.Acquired, lease, by), err
}

// sendAndConfirm sends a RELEASE once, and waits until an EgressWatch or a later ARP reply confirms that it has left.
// Both are needed: port security and ARP inspection drop probes, and an EgressWatch doesn't see every uplink.
func (r releaseSender) sendAndConfirm(ctx context.Context, hop *neigh.Query, frame []byte) error {
	egress := rawlink.WatchEgress(ctx, hop.Conn, frame)
	if egress != nil {
		defer egress.Stop()
		ctx = egress.Context()
	}
	if err := hop.Conn.Send(frame); err != nil {
		return err
	}
	from := netip.IPv4Unspecified()
	if r.checkServer != nil {
		from = r.senderIP
	}
	err := hop.Confirm(ctx, from)
	if err == nil || errors.Is(context.Cause(ctx), rawlink.ErrFrameLeft) {
		return nil
	}
	return fmt.Errorf("%w: next hop %s: %w", ErrUnconfirmed, hop.Target, err)
}

// releaseFrame builds a RELEASE without requested address, lease time and
// parameter request list, as RFC 2131, table 5, requires.
func releaseFrame(lease Lease, hopHW net.HardwareAddr) []byte {
	var xid dhcpv4.TransactionID
	binary.NativeEndian.PutUint32(xid[:], rand.Uint32())
	m := clientMessage(dhcpv4.MessageTypeRelease, xid, lease.grantedHardwareAddr(), lease.ClientID)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	m.Options[dhcpv4.OptionServerIdentifier.Code()] = lease.Server.AsSlice()
	return ether.UDPFrame(lease.HardwareAddr, hopHW,
		netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort),
		netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort), dhcpwire.Encode(m))
}

// Behind OVN's relay the next hop is an OVN router. The client's own node answers ARP for that router, even while the
// gateway node or its uplink is down. So only an answer from the server shows that a RELEASE can arrive.

// serverProbeTimeout is how long a server has to answer a serverProbe.
const serverProbeTimeout = 1500 * time.Millisecond

// ReleaseBehindOVNRelay is ReleaseUnlessTaken for a link that is behind OVN's relay, and is not the client's own
// interface. All frames come from the link's own hardware address. The error is ErrUnconfirmed if the server doesn't
// answer there.
func ReleaseBehindOVNRelay(ctx context.Context, link *Link, lease Lease, successors func() (Successors, error)) error {
	r, lease := proxyReleaseSender(link.HardwareAddr(), lease)
	r.successors = successors
	return r.releaseOn(ctx, link, lease)
}

// proxyReleaseSender returns the releaseSender for an interface that is not the client's and has the hardware address own. It
// also returns the lease with that address as the source of the RELEASE.
func proxyReleaseSender(own net.HardwareAddr, lease Lease) (releaseSender, Lease) {
	lease.GrantedTo = lease.grantedHardwareAddr()
	lease.HardwareAddr = own
	return releaseSender{senderMAC: own, senderIP: netip.IPv4Unspecified(), checkServer: checkServerByProbe}, lease
}

// checkServerByInform sends a DHCPINFORM along the path that the RELEASE will take. The error is rawlink.ErrNoAnswer if
// no answer comes.
func checkServerByInform(ctx context.Context, c conn, hop *neigh.Query, lease Lease) error {
	x := newExchange(c, Config{HardwareAddr: lease.HardwareAddr, ClientID: lease.ClientID})
	m := x.newMessage(dhcpv4.MessageTypeInform)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	from, to := netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort), netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort)
	send := rawlink.BestEffortSender(c, ether.UDPFrame(lease.HardwareAddr, hop.TargetMAC, from, to, dhcpwire.Encode(m)))
	for range neigh.ResolveTries {
		err := x.messages.Transmit(ctx, c, send, neigh.ReplyWait, func(frame []byte) bool {
			_, ok := x.parseInformReply(frame)
			hop.HandleFrame(frame) // a late ARP reply must not be mistaken for one that follows the RELEASE
			return ok
		})
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	return rawlink.ErrNoAnswer
}

// checkServerByProbe checks with a serverProbe that a server answers. A DHCPINFORM won't do, because its answer would
// go to the port of the lease's client. The REQUEST is sent first, because a server needs no free address to reject it.
// The error is rawlink.ErrNoAnswer if no answer comes.
func checkServerByProbe(ctx context.Context, c conn, hop *neigh.Query, _ Lease) error {
	asking, stop := context.WithTimeout(ctx, serverProbeTimeout)
	defer stop()
	s := newServerProbe(c, Config{HardwareAddr: hop.SenderMAC})
	answered := false
	err := retransmitUntilDone(asking, c, [][]byte{s.requestFrame, s.discoverFrame}, func(frame []byte) {
		hop.HandleFrame(frame) // a late ARP reply must not be mistaken for one that follows the RELEASE
		if _, ok := s.parseAnswer(frame); ok {
			answered = true
			stop()
		}
	})
	switch {
	case err != nil || answered:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return rawlink.ErrNoAnswer
}
