// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// dhcpRetry is how long a client waits for its lease before it starts over.
const dhcpRetry = 3 * time.Second

// DHCPServer is an authoritative server that reserves one address for each MAC address. It knows DISCOVER, REQUEST and
// RELEASE, and broadcasts its replies. Like Kea, it rejects the renewal of a lease that it doesn't have.
type DHCPServer struct {
	*Host
	gateway   netip.Addr
	leaseTime time.Duration
	reserved  map[string]netip.Addr
	acks      map[string][]time.Time
	expires   map[string]time.Time
	ignored   string
	lacksPool bool
	scopes    []scope
	// remoteAddr is the server identifier of a server that pretends to be behind a relay, or the zero Addr.
	remoteAddr netip.Addr
	offerDelay time.Duration
}

func newDHCPServer(h *Host, gateway netip.Addr) *DHCPServer {
	s := &DHCPServer{Host: h, gateway: gateway, leaseTime: time.Hour, reserved: map[string]netip.Addr{}, acks: map[string][]time.Time{}}
	s.expires = map[string]time.Time{}
	h.listenForDHCP(dhcpv4.ServerPort, s.answer)
	return s
}

// AddDHCPServer connects a further server, which has only reservations. gateway may be the zero Addr.
func (s *Segment) AddDHCPServer(mac net.HardwareAddr, own netip.Prefix, gateway netip.Addr) (server *DHCPServer) {
	host := s.AddHost(mac, own.Addr())
	s.locked(func() {
		server = newDHCPServer(host, gateway)
		server.scopes = []scope{{own, gateway}}
		server.lacksPool = true
	})
	return server
}

// DelayOffers makes the server as slow as one that pings an address before it offers it.
func (s *DHCPServer) DelayOffers(d time.Duration) { s.segment.locked(func() { s.offerDelay = d }) }

// SetLeaseTime sets the time of later leases, which is an hour at first. T1 and T2 are the defaults of RFC 2131.
func (s *DHCPServer) SetLeaseTime(d time.Duration) { s.segment.locked(func() { s.leaseTime = d }) }

// Acks returns the times at which the server has granted or extended a client's lease.
func (s *DHCPServer) Acks(client net.HardwareAddr) []time.Time {
	s.segment.mu.Lock()
	defer s.segment.mu.Unlock()
	return slices.Clone(s.acks[client.String()])
}

// HasLease reports whether a client has a lease that has not ended.
func (s *DHCPServer) HasLease(client net.HardwareAddr) (has bool) {
	s.segment.locked(func() { has = time.Now().Before(s.expires[client.String()]) })
	return has
}

// LoseLeases makes the server forget its leases, but not its reservations.
func (s *DHCPServer) LoseLeases() { s.segment.locked(func() { clear(s.expires) }) }

// Renumber reserves another address for a client.
func (s *DHCPServer) Renumber(client net.HardwareAddr) {
	s.segment.locked(func() { delete(s.reserved, client.String()) })
}

// Reserve sets a client's address.
func (s *DHCPServer) Reserve(client net.HardwareAddr, addr netip.Addr) {
	s.segment.locked(func() { s.reserved[client.String()] = addr })
}

// RemovePool makes the server ignore the clients without a reservation.
func (s *DHCPServer) RemovePool() { s.segment.locked(func() { s.lacksPool = true }) }

// Ignore sets the one client that gets no answers, or nil for none.
func (s *DHCPServer) Ignore(client net.HardwareAddr) {
	s.segment.locked(func() { s.ignored = client.String() })
}

// PretendRelay makes the server identify itself by an address outside the subnet, as one behind a relay does.
func (s *DHCPServer) PretendRelay(addr netip.Addr) { s.segment.locked(func() { s.remoteAddr = addr }) }

func (s *DHCPServer) identifierFor(client net.HardwareAddr) netip.Addr {
	return cmp.Or(s.remoteAddr, s.scopeOf(client).own.Addr())
}

func (s *DHCPServer) answer(request *dhcpv4.DHCPv4) {
	client := request.ClientHWAddr.String()
	if client == s.ignored || s.lacksPool && !s.reserved[client].IsValid() {
		return
	}
	if !s.reserved[client].IsValid() {
		s.reserved[client] = s.segment.newAddr()
	}
	addr := net.IP(s.reserved[client].AsSlice())
	scope := s.scopeOf(request.ClientHWAddr)
	lease := []dhcpv4.Modifier{
		dhcpv4.WithYourIP(addr),
		dhcpv4.WithNetmask(net.CIDRMask(scope.own.Bits(), 32)),
		dhcpv4.WithLeaseTime(uint32(s.leaseTime.Seconds())),
	}
	if scope.gateway.IsValid() {
		lease = append(lease, dhcpv4.WithRouter(scope.gateway.AsSlice()))
	}
	switch {
	case request.MessageType() == dhcpv4.MessageTypeDiscover && s.offerDelay > 0:
		s.segment.after(s.offerDelay, func() { s.reply(request, dhcpv4.MessageTypeOffer, lease) })
	case request.MessageType() == dhcpv4.MessageTypeDiscover:
		s.reply(request, dhcpv4.MessageTypeOffer, lease)
	case request.MessageType() == dhcpv4.MessageTypeRelease:
		delete(s.expires, client)
	case request.MessageType() != dhcpv4.MessageTypeRequest:
	case request.ServerIdentifier() == nil && s.expires[client].IsZero():
		s.reply(request, dhcpv4.MessageTypeNak, nil)
	case addr.Equal(request.RequestedIPAddress()), addr.Equal(request.ClientIPAddr):
		s.expires[client] = time.Now().Add(s.leaseTime)
		s.acks[client] = append(s.acks[client], time.Now())
		s.reply(request, dhcpv4.MessageTypeAck, lease)
	default:
		s.reply(request, dhcpv4.MessageTypeNak, nil)
	}
}

func (s *DHCPServer) reply(request *dhcpv4.DHCPv4, kind dhcpv4.MessageType, fields []dhcpv4.Modifier) {
	fields = append(fields, dhcpv4.WithMessageType(kind), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(s.identifierFor(request.ClientHWAddr).AsSlice())))
	s.broadcastDHCP(dhcpv4.NewReplyFromRequest(request, fields...))
}

// StartDHCP makes a host without an address ask until it has a lease. It then keeps the address for good, and never renews.
func (h *Host) StartDHCP() {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	h.listenForDHCP(dhcpv4.ClientPort, func(reply *dhcpv4.DHCPv4) {
		switch {
		case !bytes.Equal(reply.ClientHWAddr, h.MAC):
		case reply.MessageType() == dhcpv4.MessageTypeOffer:
			h.broadcastDHCP(dhcpv4.NewRequestFromOffer(reply))
		case reply.MessageType() == dhcpv4.MessageTypeAck:
			h.onDHCP = nil
			h.addAddr(netip.AddrFrom4([4]byte(reply.YourIPAddr.To4())))
		}
	})
	h.discover()
}

// SendDHCP sends one RELEASE or REQUEST for an address. The host keeps its addresses, whatever the answer is.
func (h *Host) SendDHCP(kind dhcpv4.MessageType, addr netip.Addr) {
	h.segment.locked(func() {
		h.broadcastDHCP(dhcpv4.New(dhcpv4.WithHwAddr(h.MAC), dhcpv4.WithMessageType(kind), dhcpv4.WithClientIP(addr.AsSlice())))
	})
}

// SendRenewal sends one REQUEST for the host's first address by unicast, as a client does between T1 and T2.
func (h *Host) SendRenewal(server *DHCPServer) {
	h.segment.locked(func() {
		m, err := dhcpv4.New(dhcpv4.WithHwAddr(h.MAC), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest), dhcpv4.WithClientIP(h.addrs[0].AsSlice()))
		if err != nil {
			panic(err)
		}
		from := netip.AddrPortFrom(h.addrs[0], dhcpv4.ClientPort)
		to := netip.AddrPortFrom(server.identifierFor(h.MAC), dhcpv4.ServerPort)
		h.send(ether.UDPFrame(h.MAC, server.MAC, from, to, m.ToBytes()))
	})
}

func (h *Host) discover() {
	if len(h.addrs) > 0 {
		return
	}
	h.broadcastDHCP(dhcpv4.NewDiscovery(h.MAC, dhcpv4.WithBroadcast(true)))
	h.segment.after(dhcpRetry, h.discover)
}

func (h *Host) listenForDHCP(port uint16, handle func(*dhcpv4.DHCPv4)) {
	h.onDHCP = func(d ether.Datagram, _ []byte) {
		if d.To != port {
			return
		}
		if m, err := dhcpv4.FromBytes(d.Payload); err == nil {
			handle(m)
		}
	}
}

// broadcastDHCP sends the result of a constructor of package dhcpv4, which fails only without random numbers.
func (h *Host) broadcastDHCP(m *dhcpv4.DHCPv4, err error) {
	if err != nil {
		panic(err)
	}
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	to := netip.AddrPortFrom(everyone, dhcpv4.ServerPort)
	if m.OpCode == dhcpv4.OpcodeBootReply {
		from = netip.AddrPortFrom(netip.AddrFrom4([4]byte(m.ServerIdentifier().To4())), dhcpv4.ServerPort)
		to = netip.AddrPortFrom(everyone, dhcpv4.ClientPort)
	}
	h.send(ether.UDPFrame(h.MAC, ether.Broadcast(), from, to, m.ToBytes()))
}

// StartOver makes a host remove its addresses, and ask for a new lease.
func (h *Host) StartOver() {
	h.segment.locked(func() { h.addrs = nil })
	h.StartDHCP()
}
