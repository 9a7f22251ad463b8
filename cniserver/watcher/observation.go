// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// Observation is what was seen on a port.
type Observation struct {
	// Key is the key of the port.
	Key string
	At  time.Time
	// Seen is a value of any of this package's Sighting types, except Probed, Learned, SecondAddress, Abandoned,
	// Adopted, Present, Renewed, Kept, RenewalEnded and Tick.
	Seen Sighting
}

// Announces reports whether an observed frame shows that the guest runs behind the port. Other frames from
// its MAC address don't show that, since the pod's kernel can send some before the guest is there.
func Announces(s Sighting) bool {
	switch s := s.(type) {
	case RARP, Discover, Request:
		return true
	case Neighbor:
		return s.Announces
	case ARP:
		return s.Gratuitous && !s.Sender.IsUnspecified()
	}
	return false
}

// Sighting is the input of State.Next: something that was seen on a port's wire, or Probed, Learned, SecondAddress,
// Abandoned, Adopted, Present, Renewed, Kept, RenewalEnded or Tick, which the caller creates. Except for ForeignMAC and NewClient, the guest's frames were sent from its
// own MAC address. Nothing else that they say is verified.
type Sighting interface{ sighting() }

type (
	// Discover is the guest's DISCOVER or BOOTP request, with which it begins to look for a new lease.
	Discover struct {
		// Source is the packet's source address, or the zero Addr for 0.0.0.0.
		Source netip.Addr
	}

	// Request is the guest's REQUEST.
	Request struct {
		XID [4]byte
		// Addr is the address that the guest asks for, or the zero Addr if it names none.
		Addr netip.Addr
		// Source is as in Discover.
		Source netip.Addr
	}

	// Unicast says that the Request which was reported last went to one server, as a renewal does before T2. Only a Port with
	// ReportsUnicast reports it.
	Unicast struct{}

	// Ack is a server's ACK to a REQUEST, or to a DISCOVER with Rapid Commit, or its BOOTP reply. The request that it
	// answers was seen on this port. The lease has the address, server, client identifier, hardware addresses and
	// times, and a gateway if the server named one. Expires counts from the REQUEST. The address can be any that a host
	// may have.
	Ack struct {
		Lease dhcp.Lease
		// Relayed says that the reply has come through a relay agent, so that only its server identifier names the server.
		Relayed bool
	}

	// UnprovenAck is like Ack, but the reply may also be the answer to an INFORM with the same transaction ID.
	UnprovenAck struct {
		Lease dhcp.Lease
		// Suspect says that the guest has recently sent an INFORM whose answer could look like a lease, or a frame that
		// could hide such an INFORM.
		Suspect bool
		// Relayed is as in Ack.
		Relayed bool
	}

	// Nak is a server's NAK to a REQUEST that was seen from this port.
	Nak struct {
		// Addr is the address that the REQUEST asked for, or the zero Addr if it named none, or one that the guest has
		// leased under another client identifier.
		Addr netip.Addr
	}

	// Decline is the guest's DECLINE of an address that it found to be in use.
	Decline struct{ Addr netip.Addr }

	// Release is the guest's RELEASE of its address.
	Release struct{ Addr netip.Addr }

	// Inform is the guest's INFORM. Its ACK is not reported.
	Inform struct{}

	// ARP is the guest's ARP request or reply.
	ARP struct {
		// Sender is the address that the guest claims as its own. It is 0.0.0.0 in a
		// probe (RFC 5227), which claims nothing.
		Sender netip.Addr
		// Target is the address that the guest asks for, or that of the host which it answers.
		Target netip.Addr
		// Gratuitous says that this is an announcement: it asks for the sender's own address.
		Gratuitous bool
	}

	// RARP is a reverse ARP frame from the guest's MAC address. Hypervisors send one
	// when a guest begins to run here.
	RARP struct{}

	// Neighbor is a neighbor discovery message from the guest (RFC 4861).
	Neighbor struct {
		// Addr is the address that the guest sends from, advertises, or asks about.
		Addr netip.Addr
		// Tentative says that the guest only asks whether the address is free (RFC 4862, 5.4).
		Tentative bool
		// Unverified says that the answer to that question may have been missed, so that silence means nothing.
		Unverified bool
		// Announces says that this is an unsolicited advertisement.
		Announces bool
	}

	// Taken says that another host has announced an IPv6 address as its own. The zero Addr says that some announcements
	// may have been missed.
	Taken struct{ Addr netip.Addr }

	// ForeignMAC is a frame from the guest, of any protocol, whose Ethernet or ARP
	// sender is not the port's MAC address. Frames for a multicast group count only
	// if they are from a virtual MAC address of VRRP.
	ForeignMAC struct{ MAC net.HardwareAddr }

	// ServerTraffic is a message from the guest that only a DHCP server sends.
	ServerTraffic struct{}

	// ServerOverride says that the guest has asked DHCP servers to name another host as the server (RFC 5107), or that it has sent so
	// many frames that such a message may have been missed.
	ServerOverride struct{}

	// Overrun says that one kind of frames, such as ARP, came too fast on the port, so that this kind was ignored for a
	// while.
	Overrun struct {
		Class string
		// Discarded counts frames of all classes that reached the port's socket but were not interpreted, since the
		// last Overrun. Frames that came while the socket's filter blocked their kind are not counted.
		Discarded uint64
	}

	// Gone says that the interface is gone; the port is forgotten.
	Gone struct{}

	// Probed says that an ADD got a lease on behalf of the guest, which the guest has yet to take.
	Probed struct{ Lease dhcp.Lease }

	// Learned says that OVN has learned an address from the guest's ARP. The pod's
	// annotation already has the address. The lease has the address, the port's
	// hardware address, and the network's gateway and server if they are known. No
	// server has granted it, and it never ends.
	Learned struct{ Lease dhcp.Lease }

	// SecondAddress says that the guest claims Addr, but still answers ARP for the port's address.
	SecondAddress struct{ Addr netip.Addr }

	// Abandoned says that the guest no longer answers ARP for Addr, the port's address. See State.Second. For
	// Addresses, it says that Addr is no longer one of the guest's dynamic addresses.
	Abandoned struct{ Addr netip.Addr }

	// Adopted says whether the guest has an adopted IPv4 address. See State.HasAdopted.
	Adopted struct{ Has bool }

	// Present says that the guest runs behind the port now, by other evidence than its frames. See State.Absent.
	Present struct{}

	// Tick says that the time that State.Deadline returned has come, so that the state's timeouts are due.
	Tick struct{}
)

func (Discover) sighting()       {}
func (Request) sighting()        {}
func (Unicast) sighting()        {}
func (Ack) sighting()            {}
func (UnprovenAck) sighting()    {}
func (Nak) sighting()            {}
func (Decline) sighting()        {}
func (Release) sighting()        {}
func (Inform) sighting()         {}
func (ARP) sighting()            {}
func (RARP) sighting()           {}
func (Neighbor) sighting()       {}
func (Taken) sighting()          {}
func (ForeignMAC) sighting()     {}
func (ServerTraffic) sighting()  {}
func (ServerOverride) sighting() {}
func (Overrun) sighting()        {}
func (Gone) sighting()           {}
func (Probed) sighting()         {}
func (Learned) sighting()        {}
func (SecondAddress) sighting()  {}
func (Abandoned) sighting()      {}
func (Adopted) sighting()        {}
func (Present) sighting()        {}
func (Tick) sighting()           {}
