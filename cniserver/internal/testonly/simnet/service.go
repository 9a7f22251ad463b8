// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Policy has the points in which DHCP servers differ.
type Policy struct {
	// LeaseTime may be Forever.
	LeaseTime time.Duration
	// IsPair says that two servers share the leases. Each serves half of the clients, and those of its partner while that is away.
	IsPair bool
	// HasPool says that clients without a reservation get an address too.
	HasPool bool
	// WaitsForHolder says that a reservation has no effect while another client has a lease of the address, or after a DECLINE.
	WaitsForHolder bool
	// IgnoresUnknown says that a client for which there is no address gets no NAK.
	IgnoresUnknown bool
	// NeedsLease says that a renewal gets a NAK if the server has forgotten the lease.
	NeedsLease bool
	// Pings says that the server doesn't offer a free address of its pool if a host answers a ping within a second.
	Pings bool
	// MatchesClientID says that a lease belongs to a client identifier. The MAC address then counts only if the lease or the request
	// has none, as in dnsmasq's lease_find_by_client. Reservations are always for a MAC address.
	MatchesClientID bool
	// IsRelayed says that the servers are in another subnet, and that the gateway relays to them.
	IsRelayed bool
}

// Condition says which requests a server handles.
type Condition int

const (
	// Healthy handles all requests.
	Healthy Condition = iota
	// Silent handles none.
	Silent
	// Lossy drops three in ten at random.
	Lossy
	// Overloaded drops nine in ten at random.
	Overloaded
	// Recovering only rejects requests for addresses of other subnets.
	Recovering
)

func (c Condition) String() string {
	return [...]string{"healthy", "silent", "lossy", "overloaded", "recovering"}[c]
}

// Exchange is a request that a server has handled, and not dropped.
type Exchange struct {
	At     time.Time
	Server netip.Addr
	Client string
	// IsByClient is false if somebody else than a Client has sent the request.
	IsByClient bool
	// Reply is MessageTypeNone if the server has chosen to send none.
	Request, Reply dhcpv4.MessageType
	// Addr is the address that the request is about, or 0.0.0.0.
	Addr netip.Addr
	// Objects says that the server wouldn't have granted Addr, however the client had asked.
	Objects      bool
	IsRecovering bool
	// IsLossy says that the server may have dropped other requests of the same exchange.
	IsLossy bool
	// IsReserved says that Addr is reserved for the client.
	IsReserved bool
	// IsLeased says that the server's record of Addr is for the client, or for one that it takes for the same.
	IsLeased bool
}

// Service is a DHCP server or a pair of them, for whose few addresses clients compete.
type Service struct {
	Policy
	// Addrs are the addresses that it leases.
	Addrs []netip.Addr

	segment   *Segment
	gateway   netip.Addr
	random    *rand.Rand
	servers   []*server
	reserved  map[string]netip.Addr
	leases    map[netip.Addr]binding
	declined  map[netip.Addr]bool
	pinged    map[netip.Addr]pingResult
	exchanges []Exchange
	// latest has the identity in each MAC address's latest REQUEST, or in its Client's latest DISCOVER.
	latest map[string]identity
}

// identity is what the servers tell clients apart by. clientID is empty if there is none, or if they ignore it.
type identity struct{ mac, clientID string }

func (i identity) matches(other identity) bool {
	if i.clientID != "" && other.clientID != "" {
		return i.clientID == other.clientID
	}
	return i.mac == other.mac
}

type pingResult struct {
	isAnswered bool
	expires    time.Time
}

type server struct {
	// Host is the gateway if the server is behind a relay.
	*Host
	addr      netip.Addr
	condition Condition
	since     time.Time
}

type binding struct {
	client  identity
	expires time.Time
}

// ReplaceDHCP stops the Segment's DHCPServer, and starts a Service with some addresses.
func (s *Segment) ReplaceDHCP(policy Policy, addresses int) *Service {
	s.DHCP.SetPaused(true)
	d := &Service{
		Policy: policy, segment: s, gateway: s.Gateway.Addr(), random: rand.New(rand.NewPCG(s.seed, 1)),
		reserved: map[string]netip.Addr{}, leases: map[netip.Addr]binding{}, declined: map[netip.Addr]bool{},
		pinged: map[netip.Addr]pingResult{}, latest: map[string]identity{},
	}
	d.addServer()
	if policy.IsPair {
		d.addServer()
	}
	if policy.IsRelayed {
		s.locked(func() { s.Gateway.onDHCP = d.relay })
	}
	for range addresses {
		d.Addrs = append(d.Addrs, s.NewAddr())
	}
	return d
}

func (d *Service) addServer() {
	if d.IsRelayed {
		s := &server{Host: d.segment.Gateway, addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + len(d.servers))})}
		d.segment.locked(func() {
			d.servers = append(d.servers, s)
			s.addrs = append(s.addrs, s.addr)
		})
		return
	}
	addr := d.segment.NewAddr()
	s := &server{Host: d.segment.AddHost(d.segment.NewMAC(), addr), addr: addr}
	d.segment.locked(func() {
		d.servers = append(d.servers, s)
		s.listenForDHCP(dhcpv4.ServerPort, func(request *dhcpv4.DHCPv4) { d.handle(s, request) })
	})
}

// relay passes a broadcast to all servers, and routes a unicast to the one that it is for.
func (d *Service) relay(datagram ether.Datagram, frame []byte) {
	if datagram.To != dhcpv4.ServerPort {
		return
	}
	request, err := dhcpv4.FromBytes(datagram.Payload)
	if err != nil {
		return
	}
	to := netip.AddrFrom4([4]byte(frame[ether.HeaderLen+16:]))
	if to == everyone {
		request.GatewayIPAddr = d.gateway.AsSlice()
	}
	for _, s := range d.servers {
		if to == everyone || to == s.addr {
			d.handle(s, request)
		}
	}
}

// SetCondition changes the first server, or all of them.
func (d *Service) SetCondition(c Condition, ofAll bool) {
	d.segment.mu.Lock()
	defer d.segment.mu.Unlock()
	for i, s := range d.servers {
		if (ofAll || i == 0) && s.condition != c {
			s.condition = c
			s.since = time.Now()
		}
	}
}

// AreAll reports whether all servers are in a condition.
func (d *Service) AreAll(c Condition) (are bool) {
	d.segment.locked(func() { are = !slices.ContainsFunc(d.servers, func(s *server) bool { return s.condition != c }) })
	return are
}

// Reserve gives a client the reservation of an address, which any other client loses. The zero Addr deletes the client's reservation.
func (d *Service) Reserve(client net.HardwareAddr, addr netip.Addr) {
	d.segment.mu.Lock()
	defer d.segment.mu.Unlock()
	maps.DeleteFunc(d.reserved, func(_ string, other netip.Addr) bool { return other == addr })
	d.reserved[client.String()] = addr
}

// ForgetLeases makes the servers forget all leases and DECLINEs.
func (d *Service) ForgetLeases() {
	d.segment.mu.Lock()
	defer d.segment.mu.Unlock()
	clear(d.leases)
	clear(d.declined)
}

// Backs reports whether a client has a lease or the reservation of an address, and would be granted it.
func (d *Service) Backs(client net.HardwareAddr, addr netip.Addr) bool {
	d.segment.mu.Lock()
	defer d.segment.mu.Unlock()
	i := d.identityOf(client)
	return d.wouldGrant(i, addr) && (d.reserved[i.mac] == addr || d.holds(i, addr))
}

// Available returns the addresses that a client would be granted.
func (d *Service) Available(client net.HardwareAddr) []netip.Addr {
	d.segment.mu.Lock()
	defer d.segment.mu.Unlock()
	i := d.identityOf(client)
	all := slices.Clone(d.Addrs)
	if own := d.reserved[i.mac]; own.IsValid() && !slices.Contains(all, own) {
		all = append(all, own)
	}
	return slices.DeleteFunc(all, func(addr netip.Addr) bool { return !d.wouldGrant(i, addr) })
}

// Confuses reports whether the servers take two clients for one.
func (d *Service) Confuses(a, b net.HardwareAddr) (does bool) {
	d.segment.locked(func() { does = d.identityOf(a).matches(d.identityOf(b)) })
	return does
}

// IsReserved reports whether an address is reserved for a client.
func (d *Service) IsReserved(client net.HardwareAddr, addr netip.Addr) (is bool) {
	d.segment.locked(func() { is = d.reserved[client.String()] == addr })
	return is
}

func (d *Service) identityOf(client net.HardwareAddr) identity {
	mac := client.String()
	return identity{mac, d.latest[mac].clientID}
}

// TakeExchanges returns the exchanges since the last call.
func (d *Service) TakeExchanges() (all []Exchange) {
	d.segment.locked(func() { all, d.exchanges = d.exchanges, nil })
	return all
}

func (d *Service) holds(client identity, addr netip.Addr) bool {
	b := d.leases[addr]
	return time.Now().Before(b.expires) && b.client.matches(client)
}

func (d *Service) isFreeFor(client identity, addr netip.Addr) bool {
	return !d.declined[addr] && (d.holds(client, addr) || !time.Now().Before(d.leases[addr].expires))
}

// leaseOf returns the address of a client's lease, which may have expired, or the zero Addr. A client identifier counts first.
func (d *Service) leaseOf(client identity) (found netip.Addr) {
	for _, addr := range slices.SortedFunc(maps.Keys(d.leases), netip.Addr.Compare) {
		if holder := d.leases[addr].client; holder.matches(client) && (!found.IsValid() || holder.clientID == client.clientID) {
			found = addr
		}
	}
	return found
}

func (d *Service) wouldGrant(client identity, addr netip.Addr) bool {
	if own := d.reserved[client.mac]; own.IsValid() && (!d.WaitsForHolder || d.isFreeFor(client, own)) {
		return addr == own
	}
	isReserved := slices.Contains(slices.Collect(maps.Values(d.reserved)), addr)
	return d.HasPool && slices.Contains(d.Addrs, addr) && !isReserved && d.isFreeFor(client, addr)
}

// offerFor returns the address for a client, or the zero Addr.
func (d *Service) offerFor(client identity, asked netip.Addr) netip.Addr {
	for _, addr := range slices.Concat([]netip.Addr{d.leaseOf(client), asked, d.reserved[client.mac]}, d.Addrs) {
		isInUse := d.needsPing(client, addr) && d.pinged[addr].isAnswered && time.Now().Before(d.pinged[addr].expires)
		if addr.IsValid() && d.wouldGrant(client, addr) && !isInUse {
			return addr
		}
	}
	return netip.Addr{}
}

func (d *Service) needsPing(client identity, addr netip.Addr) bool {
	return d.Pings && addr.IsValid() && d.reserved[client.mac] != addr && !d.holds(client, addr)
}

// ping remembers its result for as long as dnsmasq does, and then calls done.
func (d *Service) ping(s *server, addr netip.Addr, done func()) {
	number := s.sendPing(s.addr, addr, 0)
	d.segment.after(time.Second, func() {
		d.pinged[addr] = pingResult{s.pingReplies[number], time.Now().Add(30 * time.Second)}
		done()
	})
}

// serves reports whether a server is responsible for a client.
func (d *Service) serves(s *server, client net.HardwareAddr) bool {
	const takeoverTime = 20 * time.Second
	own := d.servers[int(client[5])%len(d.servers)]
	isAway := own.condition == Recovering || own.condition == Silent && time.Since(own.since) > takeoverTime
	return s.condition != Recovering && (s == own || isAway)
}

func (d *Service) handle(s *server, request *dhcpv4.DHCPv4) {
	loss := [...]float64{Silent: 1, Lossy: 0.3, Overloaded: 0.9, Recovering: 0}[s.condition]
	if d.random.Float64() >= loss {
		d.answer(s, request)
	}
}

func (d *Service) answer(s *server, request *dhcpv4.DHCPv4) {
	x := Exchange{
		At: time.Now(), Server: s.addr, Client: request.ClientHWAddr.String(), Request: request.MessageType(),
		IsByClient: bytes.HasPrefix(request.TransactionID[:], []byte(clientMark)), Addr: addrOf(request.ClientIPAddr), IsRecovering: s.condition == Recovering,
		IsLossy: s.condition == Lossy || s.condition == Overloaded,
	}
	if asked := request.RequestedIPAddress(); asked != nil {
		x.Addr = addrOf(asked)
	}
	selected := request.ServerIdentifier()
	if selected != nil && addrOf(selected) != x.Server {
		return
	}
	serves := d.serves(s, request.ClientHWAddr)
	client := identity{mac: x.Client}
	if d.MatchesClientID {
		client.clientID = string(request.Options.Get(dhcpv4.OptionClientIdentifier))
	}
	if x.Request == dhcpv4.MessageTypeDiscover && x.IsByClient || x.Request == dhcpv4.MessageTypeRequest {
		d.latest[x.Client] = client
	}
	x.IsReserved = d.reserved[x.Client] == x.Addr
	x.IsLeased = d.leases[x.Addr].client.matches(client)
	offer := d.offerFor(client, x.Addr)
	if serves && x.Request == dhcpv4.MessageTypeDiscover && d.needsPing(client, offer) && !time.Now().Before(d.pinged[offer].expires) {
		d.ping(s, offer, func() { d.answer(s, request) })
		return
	}
	x.Objects = !serves || !d.wouldGrant(client, x.Addr)
	var given netip.Addr
	switch {
	case x.Request == dhcpv4.MessageTypeRequest && !Subnet.Contains(x.Addr):
		x.Reply = dhcpv4.MessageTypeNak
	case serves:
		x.Reply, given = d.decide(x, client, selected != nil)
	}
	d.exchanges = append(d.exchanges, x)
	if x.Reply != dhcpv4.MessageTypeNone {
		s.send(Reply(request, x.Reply, s.MAC, x.Server, given, d.gateway, d.LeaseTime))
	}
}

// decide changes the leases, and returns the type and the address of the reply.
func (d *Service) decide(x Exchange, client identity, isSelected bool) (dhcpv4.MessageType, netip.Addr) {
	offer := d.offerFor(client, x.Addr)
	switch {
	case x.Request == dhcpv4.MessageTypeDiscover && offer.IsValid():
		return dhcpv4.MessageTypeOffer, offer
	case x.Request == dhcpv4.MessageTypeRelease && x.IsLeased:
		delete(d.leases, x.Addr)
	case x.Request == dhcpv4.MessageTypeDecline && x.IsLeased:
		delete(d.leases, x.Addr)
		d.declined[x.Addr] = true
	case x.Request != dhcpv4.MessageTypeRequest:
	case !x.Objects && (x.IsLeased || isSelected || !d.NeedsLease):
		delete(d.leases, d.leaseOf(client))
		d.leases[x.Addr] = binding{client, x.At.Add(d.LeaseTime)}
		return dhcpv4.MessageTypeAck, x.Addr
	case offer.IsValid() || !d.IgnoresUnknown:
		return dhcpv4.MessageTypeNak, netip.Addr{}
	}
	return dhcpv4.MessageTypeNone, netip.Addr{}
}

// Reply returns the frame with a server's reply, addressed as in RFC 2131, 4.1. A NAK needs no given address.
func Reply(request *dhcpv4.DHCPv4, kind dhcpv4.MessageType, serverMAC net.HardwareAddr, server, given, gateway netip.Addr, period time.Duration) []byte {
	m := &dhcpv4.DHCPv4{
		OpCode: dhcpv4.OpcodeBootReply, HWType: request.HWType, TransactionID: request.TransactionID, Flags: request.Flags, ClientHWAddr: request.ClientHWAddr,
		GatewayIPAddr: request.GatewayIPAddr,
		Options:       dhcpv4.OptionsFromList(dhcpv4.OptMessageType(kind), dhcpv4.OptServerIdentifier(server.AsSlice())),
	}
	toMAC, to := ether.Broadcast(), everyone
	if kind != dhcpv4.MessageTypeNak {
		m.YourIPAddr = given.AsSlice()
		m.UpdateOption(dhcpv4.OptSubnetMask(net.CIDRMask(Subnet.Bits(), 32)))
		m.UpdateOption(dhcpv4.OptRouter(gateway.AsSlice()))
		m.UpdateOption(dhcpv4.OptIPAddressLeaseTime(period))
	}
	if kind != dhcpv4.MessageTypeNak && !request.IsBroadcast() {
		toMAC, to = request.ClientHWAddr, given
	}
	from := server
	if relay := addrOf(request.GatewayIPAddr); !relay.IsUnspecified() {
		from = relay
	}
	return ether.UDPFrame(serverMAC, toMAC, netip.AddrPortFrom(from, dhcpv4.ServerPort), netip.AddrPortFrom(to, dhcpv4.ClientPort), m.ToBytes())
}
