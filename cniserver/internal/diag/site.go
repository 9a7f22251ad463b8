// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// An attachment works while its DHCP server is down, but not while the path to the network outside of OVN is broken. No
// DHCP server answers in either case. For a pod that knows its gateway on a localnet network, probeGateway
// distinguishes them. This file does so for all other attachments.

const (
	// resolveTries is how often the node tries to resolve the MAC address of a guest's gateway.
	resolveTries = 3
	// advertisementDelay is the pause between these tries for IPv6. A router may wait 3.5 seconds (RFC 4861, 6.2.6).
	advertisementDelay = 1400 * time.Millisecond
)

// probeExternalRouter tests whether a router outside of OVN answers. The reply is nil if there is no test for the
// attachment. The error says why a test could not be finished.
func (c *Collector) probeExternalRouter(ctx context.Context, q trace.Question, a state.Attachment) (*trace.Reply, error) {
	lease, ok := c.leases.Get(a)
	if adopted, has := state.AdoptedIPv4(a.Adoption); has && !lease.Addr.IsValid() {
		lease, ok = dhcp.Lease{Addr: adopted.Addr, Gateway: adopted.Gateway}, true
	}
	switch {
	case !ok || a.AwaitsMigration():
		return nil, nil
	case q.Overlay != nil:
		return pingRouterNextHop(ctx, a, lease.Addr.Addr(), *q.Overlay), nil
	case !a.HasIPv4() && (a.IsVM() || !podKnowsIPv6Router(a)):
		return c.surveyor.resolveNeighbor(ctx, segmentOf(q, a), netip.IPv6LinkLocalAllRouters())
	case a.IsVM() && lease.Gateway.IsValid() && !a.IsGranted(lease.Gateway):
		return c.surveyor.resolveNeighbor(ctx, segmentOf(q, a), lease.Gateway)
	}
	return nil, nil
}

// podKnowsIPv6Router reports whether a pod's neighbor cache has an IPv6 router for probeGateway. The kernel forgets a router that
// stops answering, which is just when the test matters. So the cache is read again here, after the search for DHCP
// servers: the router that probeGateway found before that search may be gone.
func podKnowsIPv6Router(a state.Attachment) bool {
	netns, err := podif.OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	router, err := netns.Router(a.IfName)
	return err == nil && router.IsValid()
}

// neighborKey is the key under which the result of resolveNeighbor is cached.
type neighborKey struct {
	on   state.Segment
	addr netip.Addr
}

// resolveNeighbor resolves a host's address from the node's own port. A request from a guest's address would change the guest's
// neighbor cache.
func (s *networkProber) resolveNeighbor(ctx context.Context, on state.Segment, addr netip.Addr) (*trace.Reply, error) {
	unlock, err := s.locks.Lock(ctx, fmt.Sprint(on, " ", addr), nil)
	if err != nil {
		return nil, err
	}
	defer unlock()
	key := neighborKey{on, addr}
	if known, ok := s.known.Load(key); ok {
		return known.(*trace.Reply), nil
	}
	source := s.probeSourceMAC(on)
	if addr.Is6() {
		source = s.solicitationSourceMAC(on)
	}
	err = s.vswitch.NodeAccessTo(on).WithLink(ctx, source, func(link *dhcp.Link) error {
		return resolveWithRetries(framebudget.For(ctx, on.Label(), ""), link, addr)
	})
	reply := &trace.Reply{From: []netip.Addr{addr}}
	switch {
	case errors.Is(err, neigh.ErrSilent) && addr.Is6():
		reply = &trace.Reply{Error: "no router answers the node's router solicitations"}
	case errors.Is(err, neigh.ErrSilent):
		reply = &trace.Reply{Error: fmt.Sprintf("%s doesn't answer the node's ARP requests", addr)}
	case err != nil:
		return nil, err
	}
	s.known.Store(key, reply)
	time.AfterFunc(probeCacheTTL, func() { s.known.Delete(key) })
	return reply, nil
}

// solicitationSourceMAC returns the MAC address from which the node asks for IPv6 routers. Tests from one MAC address wait
// for each other, and answerTimeout has no room for this one behind a search for silent DHCP servers.
func (s *networkProber) solicitationSourceMAC(on state.Segment) net.HardwareAddr {
	return podnet.DeriveMAC(s.clusterID, s.node, on.PhysicalNetwork, fmt.Sprint("router solicitations on ", on.VLAN))
}

func resolveWithRetries(ctx context.Context, link *dhcp.Link, addr netip.Addr) error {
	for try := 1; ; try++ {
		_, err := neigh.Resolve(ctx, (*rawlink.Link)(link), link.HardwareAddr(), addr)
		if !errors.Is(err, neigh.ErrSilent) || try == resolveTries {
			return err
		}
		if addr.Is6() {
			if err := backoff.Sleep(ctx, advertisementDelay); err != nil {
				return err
			}
		}
	}
}

// pingRouterNextHop sends ICMP echo requests from an attachment's address to the next hop of a layer2 network's router.
// It builds the frames itself, since a pod may have no route there, and a guest's IP stack is out of reach.
func pingRouterNextHop(ctx context.Context, a state.Attachment, own netip.Addr, o trace.Overlay) *trace.Reply {
	if !own.Is4() || !o.Router.Is4() || !o.NextHop.Is4() || a.HasVF() {
		return nil
	}
	conn, err := podif.ListenAtPodEnd(a)
	if err != nil {
		return nil
	}
	defer conn.Close()
	router := topology.Router{Gateway: netip.PrefixFrom(o.Router, o.Router.BitLen())}.GatewayMAC()
	token := fmt.Appendf(nil, "ovn-dhcp-ipam trace %x", rand.Uint64())
	request := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: rand.N(1 << 16), Data: token}}
	message, err := request.Marshal(nil)
	if err != nil {
		return nil
	}
	const hops = 64
	frame := ether.Encapsulate(a.HardwareAddr(), router, own, o.NextHop, unix.IPPROTO_ICMP, hops, message)
	for range echoTries {
		if framebudget.Wait(a.WithFrameBudget(ctx)) != nil {
			return nil
		}
		if _, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: router}); err != nil {
			return nil
		}
		err := awaitEchoReply(conn, o.NextHop, token)
		if err == nil {
			return &trace.Reply{From: []netip.Addr{o.NextHop}}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
	}
	return &trace.Reply{Error: fmt.Sprintf("the router's next hop, %s, doesn't answer ICMP echo requests from %s", o.NextHop, own)}
}

// awaitEchoReply waits up to echoWait for the reply to a request with this data.
func awaitEchoReply(conn *packet.Conn, from netip.Addr, data []byte) error {
	if err := conn.SetReadDeadline(time.Now().Add(echoWait)); err != nil {
		return err
	}
	buffer := make([]byte, 256)
	for {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil {
			return err
		}
		message, sender, ok := ether.IPPayload(buffer[:n], unix.IPPROTO_ICMP)
		if ok && sender == from && bytes.HasSuffix(message, data) {
			return nil
		}
	}
}
