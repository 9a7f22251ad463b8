// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"time"
)

// Lease is what a server granted, with all that is needed to use it, renew it and release it, in this process or, as
// JSON, in a later one. What comes from the server is not trusted, and has passed this package's checks. A Lease is a
// plain value; its slices must not be modified.
type Lease struct {
	// Addr is the leased address with the prefix length of its subnet. That is 32 if
	// the server sent no mask, and 128 for IPv6, where routers say what is on the link.
	Addr netip.Prefix `json:"addr"`
	// Gateway is the next hop of the default route; the zero Addr if there is
	// none. It is on the link even if it lies outside Addr.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// Routes are the static routes. The default route is never among them.
	Routes []Route `json:"routes,omitempty"`
	// Unusable are routes that the server sent with a gateway that can't be a
	// router. A default route is among them only if there is no Gateway.
	Unusable []Route `json:"unusable,omitempty"`
	// DNS, Domain and Search are the resolver's configuration (options 6, 15
	// and 119). The names are syntactically valid, without a trailing dot.
	DNS    []netip.Addr `json:"dns,omitempty"`
	Domain string       `json:"domain,omitempty"`
	Search []string     `json:"search,omitempty"`
	// NTP are the time servers (option 42). The client must ask for them: see Config.Request.
	NTP []netip.Addr `json:"ntp,omitempty"`
	// MTU is option 26, in bytes; 0 if the server did not say.
	MTU int `json:"mtu,omitempty"`
	// Ignored describes, for people, the server's options that are unusable in whole or in part.
	Ignored []string `json:"ignored,omitempty"`

	// Server is the server's identifier (option 54): its address, which can be
	// on another subnet.
	Server netip.Addr `json:"server"`
	// ServerID is the server's DUID (RFC 8415, 11), for an IPv6 lease.
	ServerID []byte `json:"server_id,omitempty"`
	// ServerHW is the link-layer source of the server's ACK: the server itself,
	// or the relay or router through which it is reached.
	ServerHW net.HardwareAddr `json:"server_hw,omitempty"`

	// HardwareAddr, ClientID and HostName identify the client that has the
	// lease, as they were sent to the server. HostName may be empty.
	HardwareAddr net.HardwareAddr `json:"hardware_addr"`
	ClientID     []byte           `json:"client_id"`
	HostName     string           `json:"host_name,omitempty"`
	// GuestIdentity has the options by which the server knows a guest, in hexadecimal. This package only stores it.
	GuestIdentity string `json:"guest_identity,omitempty"`
	// GrantedTo is the hardware address that the server has on record, if the interface's address, and with it
	// HardwareAddr, has changed since the last ACK: see Client.LinkID. Otherwise it is nil.
	GrantedTo net.HardwareAddr `json:"granted_to,omitempty"`

	// Acquired is when the client sent the request that was granted. The lease's times count from then (RFC 2131,
	// 4.4.1). All four times are UTC. They refer to the wall clock, or to the Keeper's clock if a Keeper got the lease:
	// see Keeper.WallClock. The last three are the zero Time for a lease that does not end.
	Acquired time.Time `json:"acquired"`
	// Renew and Rebind are the times T1 and T2 of RFC 2131, 4.4.5:
	// Acquired < Renew < Rebind < Expires.
	Renew   time.Time `json:"renew,omitzero"`
	Rebind  time.Time `json:"rebind,omitzero"`
	Expires time.Time `json:"expires,omitzero"`
	// HasTimers says that a DHCPv4 server sent T1 or T2 (options 58 and 59) with a lease that ends.
	HasTimers bool `json:"has_timers,omitempty"`
	// Refusal is set only by a Verdict. Expires is then the Verdict's too, and can be before Renew or Rebind.
	Refusal Refusal `json:"refusal,omitzero"`
}

// startingAt returns the lease with all its times shifted so that Acquired is t.
func (l Lease) startingAt(t time.Time) Lease {
	d := t.Sub(l.Acquired)
	l.Acquired = l.Acquired.Add(d)
	if !l.Expires.IsZero() {
		l.Renew, l.Rebind, l.Expires = l.Renew.Add(d), l.Rebind.Add(d), l.Expires.Add(d)
	}
	return l
}

// setTimes sets the lease's times, for a lease that ends after period. T1 and T2 are t1 and t2, or 1/2 and
// 7/8 of the period (RFC 2131, 4.4.5) if those break the order 0 < T1 < T2 < period.
func (l *Lease) setTimes(period, t1, t2 time.Duration) {
	if t1 == 0 || t1 >= t2 || t2 >= period {
		t1, t2 = period/2, period/8*7
	}
	l.Renew, l.Rebind, l.Expires = l.Acquired.Add(t1), l.Acquired.Add(t2), l.Acquired.Add(period)
}

// Route is a static route of a lease. The zero Gateway means that Dst is on the
// link itself.
type Route struct {
	Dst     netip.Prefix `json:"dst"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
}

// String returns the route as text for people.
func (r Route) String() string {
	if !r.Gateway.IsValid() {
		return r.Dst.String() + " on-link"
	}
	return r.Dst.String() + " via " + r.Gateway.String()
}

// CompareRoutes orders routes so that they can be added one after the other. Routes on
// the link come first, because the gateways of other routes may be there (RFC 3442).
func CompareRoutes(a, b Route) int {
	return cmp.Compare(a.Gateway.BitLen(), b.Gateway.BitLen()) // 0 without a gateway
}

// plainLease is a Lease without its JSON methods. leaseText overrides the binary fields of that, so that JSON shows
// them as readable text instead of base64.
type (
	plainLease Lease
	leaseText  struct {
		plainLease
		ServerID     hexBytes `json:"server_id,omitempty"`
		ServerHW     macText  `json:"server_hw,omitempty"`
		HardwareAddr macText  `json:"hardware_addr"`
		ClientID     hexBytes `json:"client_id"`
		GrantedTo    macText  `json:"granted_to,omitempty"`
	}
)

// MarshalJSON implements json.Marshaler.
func (l Lease) MarshalJSON() ([]byte, error) {
	return json.Marshal(leaseText{plainLease(l), l.ServerID, macText(l.ServerHW), macText(l.HardwareAddr), l.ClientID, macText(l.GrantedTo)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *Lease) UnmarshalJSON(b []byte) error {
	var t leaseText
	if err := json.Unmarshal(b, &t); err != nil {
		return err
	}
	if t.HardwareAddr == nil {
		return errors.New("lease without hardware address")
	}
	*l = Lease(t.plainLease)
	l.ServerID, l.ServerHW = t.ServerID, net.HardwareAddr(t.ServerHW)
	l.HardwareAddr, l.ClientID = net.HardwareAddr(t.HardwareAddr), t.ClientID
	l.GrantedTo = net.HardwareAddr(t.GrantedTo)
	return nil
}

// macText is a hardware address, which is readable text in JSON.
type macText net.HardwareAddr

// MarshalText implements encoding.TextMarshaler.
func (m macText) MarshalText() ([]byte, error) { return []byte(net.HardwareAddr(m).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *macText) UnmarshalText(b []byte) error {
	hw, err := net.ParseMAC(string(b))
	*m = macText(hw)
	return err
}

// NextHop returns the neighbor to which to send a datagram for the lease's server. If the lease has no route to the
// server, that is the server itself. It may be on the link after all, since it has answered a broadcast.
func (l Lease) NextHop() netip.Addr {
	return cmp.Or(nextHopByRoutes(l), l.Server)
}

// nextHopByRoutes returns the next hop of the lease's most specific route to the server, or the zero Addr if there is no
// route.
func nextHopByRoutes(lease Lease) netip.Addr {
	if r := lease.ServerRoute(); r.Dst.IsValid() {
		return cmp.Or(r.Gateway, lease.Server)
	}
	if lease.Addr.Contains(lease.Server) {
		return lease.Server
	}
	return lease.Gateway
}

// ServerRoute returns the most specific static route to the server. It is the zero Route if there
// is none, or if the server is in the subnet and that is at least as specific.
func (l Lease) ServerRoute() Route {
	var best Route
	for _, r := range l.Routes {
		if r.Dst.Contains(l.Server) && r.Dst.Bits() > best.Dst.Bits() {
			best = r
		}
	}
	if l.Addr.Contains(l.Server) && l.Addr.Bits() >= best.Dst.Bits() {
		return Route{}
	}
	return best
}

// Successors says who may go on using a lease after the client that got it no longer needs it.
type Successors struct {
	// Guest says that the lease was obtained for a guest, which continues under the same identity: see Keeper.Discover.
	Guest bool
	// Awaited says that the client is expected to come back, so the server is to keep the lease for it.
	Awaited bool
	// Client says that another client with the same identity has the lease now.
	Client bool
	// Instead is another lease that the same client has got, or the zero Lease if there is none.
	Instead Lease
}

// Releasable reports whether to send a RELEASE for a lease, rather than only forgetting it. All code that sends a
// RELEASE calls Releasable first.
func Releasable(now time.Time, lease Lease, by Successors) bool {
	switch {
	case lease.expired(now): // The server has freed the address already.
	case !lease.Server.IsValid(): // The server is not known: see Keeper.Resume.
	case by.Guest, by.Awaited, by.Client:
	case by.Instead.Addr.Addr() == lease.Addr.Addr():
	case by.Instead.Server == lease.Server && len(lease.ClientID) > 0 && bytes.Equal(by.Instead.ClientID, lease.ClientID):
		// A server has one lease for a client identifier, so the other lease has replaced this one.
	default:
		return true
	}
	return false
}
