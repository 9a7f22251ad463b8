// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// These questions are about an address that a workload is about to use. They go out on a link that the caller holds.

// Replies is a link that skips the ARP replies of some hosts, and notes the first other one that replies for an address.
type Replies struct {
	*rawlink.Link
	Addr netip.Addr
	// Ignores reports whether a host's replies don't count.
	Ignores func(net.HardwareAddr) bool
	// Replier is the MAC address of the host that has replied, or nil. It may be set from an earlier probe.
	Replier net.HardwareAddr
	// To and IsPortNew are the fields of neigh.Probe.
	To        net.HardwareAddr
	IsPortNew bool

	sent time.Time
}

// Receive implements rawlink.Conn.
func (r *Replies) Receive(ctx context.Context) ([]byte, error) {
	for {
		frame, err := r.Link.Receive(ctx)
		if err != nil {
			return nil, err
		}
		mac, isReply := ether.ParseARPReply(frame, netip.IPv4Unspecified(), r.Addr)
		if !isReply {
			return frame, nil
		}
		if !r.Ignores(mac) {
			if r.Replier == nil {
				r.Replier = mac
			}
			return frame, nil
		}
	}
}

// SendProbe sends one probe for the address, whose reply Await takes.
func (r *Replies) SendProbe(ctx context.Context) error {
	defer func() { r.sent = time.Now() }()
	return rawlink.SendOnce(ctx, r.Link, ether.ARPRequest(r.HardwareAddr(), netip.IPv4Unspecified(), r.Addr))
}

// Await returns when a host has replied, or has had the time wait for that. The caller has got the answer to a later frame. If that was
// slow, the probe may have spent the time so far in a queue, so only up to half of wait counts as over.
func (r *Replies) Await(ctx context.Context, wait time.Duration) error {
	err := rawlink.Await(ctx, r, wait-min(time.Since(r.sent), wait/2), func([]byte) bool { return r.Replier != nil })
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return nil
	}
	return err
}

// FindHost returns the MAC address of a host that answers for the address, also by unicast, or nil. nextHop may be the zero Addr.
func (r *Replies) FindHost(ctx context.Context, nextHop netip.Addr, policy neigh.Policy) (net.HardwareAddr, error) {
	if !nextHop.IsValid() || nextHop == r.Addr {
		policy.WaitAfterNextHop = 0
	}
	about := neigh.Probe{Addr: r.Addr, Sender: r.HardwareAddr(), NextHop: nextHop, IsPortNew: r.IsPortNew, Replier: r.Replier, To: r.To}
	host, err := neigh.DetectConflict(ctx, r, about, policy)
	if host != nil {
		r.Replier = host
	}
	return host, err
}

// AskNextHop probes for the next hop, and returns an error unless that answers.
func AskNextHop(ctx context.Context, link *rawlink.Link, nextHop netip.Addr) error {
	q := neigh.NewProbeQuery(link, link.HardwareAddr(), nextHop)
	return q.Resolve(ctx)
}

// AskIfProxy asks a host that answers for a lease's address whether it also answers for one in each other quarter of the subnet. A load
// balancer with many addresses may well have one of these.
func AskIfProxy(ctx context.Context, link *rawlink.Link, lease dhcp.Lease, host net.HardwareAddr) Answer {
	inOtherHalf := ControlAddress(lease.Addr, lease.Gateway, lease.Server)
	inNextQuarter := func(addr netip.Addr) netip.Addr {
		return ControlAddress(netip.PrefixFrom(addr, min(lease.Addr.Bits()+1, 32)), lease.Gateway, lease.Server)
	}
	for _, control := range []netip.Addr{inOtherHalf, inNextQuarter(inOtherHalf), inNextQuarter(lease.Addr.Addr())} {
		q := neigh.NewProbeQuery(link, link.HardwareAddr(), control)
		q.To = host
		switch err := q.ResolveWith(ctx, neigh.Proxy); {
		case bytes.Equal(q.TargetMAC, host):
		case err == nil, errors.Is(err, rawlink.ErrNoAnswer):
			return No
		default:
			return Unknown
		}
	}
	return Yes
}

// ControlAddress returns a host's address in the other half of a subnet, but none of those in taken. A host that answers for both that
// and its own is a proxy, which answers for every address.
func ControlAddress(own netip.Prefix, taken ...netip.Addr) (control netip.Addr) {
	bit := min(own.Bits(), 31)
	other := own.Addr().As4()
	other[bit/8] ^= 0x80 >> (bit % 8)
	for low := range byte(8) {
		octets := other
		octets[3] ^= low
		control = netip.AddrFrom4(octets)
		isHost := own.Contains(control.Prev()) && own.Contains(control.Next())
		if isHost && control != own.Addr() && !slices.Contains(taken, control) {
			return control
		}
	}
	return netip.AddrFrom4(other)
}

// LongestOfferWait is enough for a server that pings a free address for three seconds before it offers it.
const LongestOfferWait = 4 * time.Second

// AskOffer returns what a DHCP server offers to a client within timeout, or the zero Lease. It takes no offer. The frames have the
// link's own source address, so that no switch learns the client's there.
func AskOffer(ctx context.Context, link *dhcp.Link, client dhcp.Config, timeout time.Duration) (offer dhcp.Lease) {
	ctx, cancel := framebudget.WithTimeout(ctx, timeout)
	defer cancel()
	raw := (*rawlink.Link)(link)
	raw.BeforeSend(func(frame []byte) ([]byte, error) {
		copy(frame[6:12], raw.HardwareAddr())
		return frame, nil
	})
	defer raw.BeforeSend(nil)
	client.Selected = func(offered dhcp.Lease) error {
		offer = offered
		return errors.New("seen")
	}
	_, _ = dhcp.Acquire(ctx, link, client) // It always ends with an error.
	return offer
}
