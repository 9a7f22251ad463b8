// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// Forever is the time of a lease without end (RFC 2131, 3.3).
	Forever = 0xffffffff * time.Second
	// clientMark begins the transaction IDs of a Client, which tells its requests from those that a node sends in its name.
	clientMark = "sim"
)

// Habits say how a Client differs from RFC 2131. The zero value follows it.
type Habits struct {
	// MissesNAK says that the client ignores the NAK to a renewal before T2.
	MissesNAK bool
	// NeverRenews says that the client keeps its first address for good.
	NeverRenews bool
	// WantsBroadcast says that the client asks for broadcast replies while it has no address.
	WantsBroadcast bool
	// Probes says that the client sends an ARP probe for a new address, and waits for two seconds before it uses that (RFC 5227).
	Probes bool
	// Declines says that a client with Probes declines the address if a host answers, and starts over ten seconds later.
	Declines bool
	// ClientID is option 61, or "" if the client sends none.
	ClientID string
}

// Lease is what a server has granted.
type Lease struct {
	Addr, Server     netip.Addr
	Granted, Expires time.Time
}

// Client is the DHCP client of a Host.
type Client struct {
	*Host
	habits Habits
	// lease is the zero value while the client looks for one.
	lease     Lease
	serverMAC net.HardwareAddr
	xid       dhcpv4.TransactionID
	// exchanges counts the transaction IDs, discovers the DISCOVERs since the last lease, and timers the calls of wakeAfter.
	exchanges, discovers, timers int
	hasSelected                  bool
	// answered is the address for which a host has answered since the client's last probe.
	answered netip.Addr
	changed  func()
}

// NewClient returns a client that has not started yet. changed is called with the Segment's lock when its lease changes.
func (h *Host) NewClient(habits Habits, changed func()) *Client {
	c := &Client{Host: h, habits: habits, changed: changed}
	h.segment.locked(func() {
		if habits.Declines {
			h.nic.receivers = append(h.nic.receivers, c.noteAnswer)
		}
		h.onDHCP = func(d ether.Datagram, frame []byte) {
			if d.To != dhcpv4.ClientPort || !bytes.HasPrefix(d.Payload[min(4, len(d.Payload)):], c.xid[:]) {
				return
			}
			if m, err := dhcpv4.FromBytes(d.Payload); err == nil && bytes.Equal(m.ClientHWAddr, h.MAC) {
				c.handle(m, frame[6:12])
			}
		}
	})
	return c
}

// Lease returns the client's lease, or the zero Lease.
func (c *Client) Lease() (lease Lease) {
	c.segment.locked(func() { lease = c.lease })
	return lease
}

// AskForBroadcasts sets Habits.WantsBroadcast.
func (c *Client) AskForBroadcasts() { c.segment.locked(func() { c.habits.WantsBroadcast = true }) }

// Restart makes the client remove its address, and look for a lease.
func (c *Client) Restart() { c.segment.locked(c.startOver) }

// Reboot makes the client remove its address, and ask for it again (RFC 2131, 3.2). Without an ACK, it looks for any lease.
func (c *Client) Reboot() {
	const patience = 4 * time.Second
	c.segment.locked(func() {
		remembered := c.lease.Addr
		c.forgetLease()
		c.xid = c.newXID()
		if remembered.IsValid() {
			c.sendToAll(dhcpv4.MessageTypeRequest, c.xid, askingFor(remembered))
		}
		c.wakeAfter(patience)
	})
}

// Renew sends a renewal now, if the client has a lease.
func (c *Client) Renew() {
	c.segment.locked(func() {
		if c.lease.Addr.IsValid() {
			c.xid = c.newXID()
			c.sendToServer(dhcpv4.MessageTypeRequest, c.xid)
		}
	})
}

// SendStrayDiscover sends a DISCOVER and ignores the answer, as a program does that monitors the server.
func (c *Client) SendStrayDiscover() {
	c.segment.locked(func() { c.sendToAll(dhcpv4.MessageTypeDiscover, c.newXID()) })
}

// SendStrayRequest asks for an address and ignores the answer, as a second client does that remembers another network's lease.
func (c *Client) SendStrayRequest(addr netip.Addr) {
	c.segment.locked(func() { c.sendToAll(dhcpv4.MessageTypeRequest, c.newXID(), askingFor(addr)) })
}

func askingFor(addr netip.Addr) dhcpv4.Modifier {
	return dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(addr.AsSlice()))
}

// SendRelease releases the client's lease, if it has one. The client goes on as if it hadn't.
func (c *Client) SendRelease() {
	c.segment.locked(func() {
		if c.lease.Addr.IsValid() {
			c.sendToServer(dhcpv4.MessageTypeRelease, c.newXID(), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(c.lease.Server.AsSlice())))
		}
	})
}

func (c *Client) newXID() (xid dhcpv4.TransactionID) {
	c.exchanges++
	return dhcpv4.TransactionID(append([]byte(clientMark), c.MAC[5]<<5+byte(c.exchanges)))
}

func (c *Client) startOver() {
	c.forgetLease()
	c.act()
}

func (c *Client) forgetLease() {
	c.lease = Lease{}
	c.addrs = nil
	c.discovers = 0
	c.changed()
}

// act sends the message that is due (RFC 2131, 4.4).
func (c *Client) act() {
	const firstRetry, longestRetry, shortestRenewalRetry = 4 * time.Second, 64 * time.Second, 20 * time.Second
	now := time.Now()
	switch {
	case c.isPaused:
		c.wakeAfter(firstRetry)
	case !c.lease.Addr.IsValid():
		c.xid = c.newXID()
		c.hasSelected = false
		c.sendToAll(dhcpv4.MessageTypeDiscover, c.xid)
		c.wakeAfter(min(firstRetry<<min(c.discovers, 4), longestRetry))
		c.discovers++
	case !now.Before(c.lease.Expires):
		c.startOver()
	case now.Before(c.rebindingTime()):
		c.xid = c.newXID()
		c.sendToServer(dhcpv4.MessageTypeRequest, c.xid)
		left := time.Until(c.rebindingTime())
		c.wakeAfter(min(left, max(left/2, shortestRenewalRetry)))
	default:
		c.xid = c.newXID()
		c.sendToAll(dhcpv4.MessageTypeRequest, c.xid, dhcpv4.WithClientIP(c.lease.Addr.AsSlice()))
		c.wakeAfter(min(time.Until(c.lease.Expires), shortestRenewalRetry))
	}
}

func (c *Client) rebindingTime() time.Time {
	return c.lease.Expires.Add(-c.lease.Expires.Sub(c.lease.Granted) / 8)
}

// wakeAfter replaces the client's timer.
func (c *Client) wakeAfter(delay time.Duration) {
	c.timers++
	own := c.timers
	c.segment.after(delay, func() {
		if c.timers == own {
			c.act()
		}
	})
}

func (c *Client) handle(reply *dhcpv4.DHCPv4, from net.HardwareAddr) {
	hasLease := c.lease.Addr.IsValid()
	switch reply.MessageType() {
	case dhcpv4.MessageTypeOffer:
		if hasLease || c.hasSelected {
			return
		}
		c.hasSelected = true
		c.sendToAll(dhcpv4.MessageTypeRequest, c.xid, dhcpv4.WithOption(dhcpv4.OptServerIdentifier(reply.ServerIdentifier())), askingFor(addrOf(reply.YourIPAddr)))
	case dhcpv4.MessageTypeAck:
		c.bind(reply, from)
	case dhcpv4.MessageTypeNak:
		if hasLease && (!c.habits.MissesNAK || !time.Now().Before(c.rebindingTime())) {
			c.startOver()
		}
	}
}

func (c *Client) bind(ack *dhcpv4.DHCPv4, from net.HardwareAddr) {
	period := time.Duration(binary.BigEndian.Uint32(ack.Options.Get(dhcpv4.OptionIPAddressLeaseTime))) * time.Second
	c.lease = Lease{Addr: addrOf(ack.YourIPAddr), Server: addrOf(ack.ServerIdentifier()), Granted: time.Now(), Expires: time.Now().Add(period)}
	c.serverMAC = from
	c.xid = dhcpv4.TransactionID{}
	if len(c.addrs) == 0 {
		c.configure(c.lease)
	}
	c.changed()
	c.timers++
	if period != Forever && !c.habits.NeverRenews {
		c.wakeAfter(period / 2)
	}
}

func (c *Client) configure(lease Lease) {
	if !c.habits.Probes {
		c.addAddr(lease.Addr)
		return
	}
	c.answered = netip.Addr{}
	c.send(ether.ARPRequest(c.MAC, netip.IPv4Unspecified(), lease.Addr))
	c.segment.after(2*time.Second, func() {
		switch {
		case c.lease != lease:
		case c.answered == lease.Addr:
			c.sendToAll(dhcpv4.MessageTypeDecline, c.newXID(), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(lease.Server.AsSlice())), askingFor(lease.Addr))
			c.forgetLease()
			c.wakeAfter(10 * time.Second)
		default:
			c.addAddr(lease.Addr)
			c.changed()
		}
	})
}

func (c *Client) noteAnswer(frame []byte) {
	if p, ok := ether.ParseARP(frame); ok && p.Sender == c.lease.Addr {
		c.answered = p.Sender
	}
}

func (c *Client) message(kind dhcpv4.MessageType, xid dhcpv4.TransactionID, fields []dhcpv4.Modifier) *dhcpv4.DHCPv4 {
	m := &dhcpv4.DHCPv4{OpCode: dhcpv4.OpcodeBootRequest, HWType: 1, TransactionID: xid, ClientHWAddr: c.MAC, Options: dhcpv4.Options{}}
	for _, apply := range append(fields, dhcpv4.WithMessageType(kind), dhcpv4.WithBroadcast(c.habits.WantsBroadcast && len(c.addrs) == 0)) {
		apply(m)
	}
	if c.habits.ClientID != "" {
		m.UpdateOption(dhcpv4.OptClientIdentifier([]byte(c.habits.ClientID)))
	}
	return m
}

func (c *Client) sendToAll(kind dhcpv4.MessageType, xid dhcpv4.TransactionID, fields ...dhcpv4.Modifier) {
	m := c.message(kind, xid, fields)
	c.send(ether.UDPFrame(c.MAC, ether.Broadcast(), netip.AddrPortFrom(addrOf(m.ClientIPAddr), dhcpv4.ClientPort), netip.AddrPortFrom(everyone, dhcpv4.ServerPort), m.ToBytes()))
}

func (c *Client) sendToServer(kind dhcpv4.MessageType, xid dhcpv4.TransactionID, fields ...dhcpv4.Modifier) {
	m := c.message(kind, xid, append(fields, dhcpv4.WithClientIP(c.lease.Addr.AsSlice())))
	c.send(ether.UDPFrame(c.MAC, c.serverMAC, netip.AddrPortFrom(c.lease.Addr, dhcpv4.ClientPort), netip.AddrPortFrom(c.lease.Server, dhcpv4.ServerPort), m.ToBytes()))
}

var everyone = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// addrOf returns 0.0.0.0 for a missing address.
func addrOf(ip net.IP) netip.Addr {
	if addr, ok := netip.AddrFromSlice(ip.To4()); ok {
		return addr
	}
	return netip.IPv4Unspecified()
}
