// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// FindRouters sends a solicitation every routerWait until a router replies, at most routerTries times. A router
	// that has just advertised may wait three and a half seconds (RFC 4861, 6.2.6).
	routerWait  = time.Second
	routerTries = 4
	// maxRouters limits the result of FindRouters, because one host can pose as any number of routers.
	maxRouters = 16
)

// Router is an IPv6 router on the link.
type Router struct {
	Addr netip.Addr
	MAC  net.HardwareAddr
}

// FindRouters returns the IPv6 routers that reply to a router solicitation. It takes one to four seconds.
func FindRouters(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr) ([]Router, error) {
	if err := c.SelectFamily(netip.IPv6LinkLocalAllRouters()); err != nil {
		return nil, err
	}
	var found []Router
	collect := func(frame []byte) bool {
		AnswerSolicitation(ctx, c, sender, frame)
		addr, mac, ok := ether.ParseRouterAdvertisement(frame)
		if ok && !slices.ContainsFunc(found, func(r Router) bool { return bytes.Equal(r.MAC, mac) }) {
			found = append(found, Router{Addr: addr, MAC: mac})
		}
		return len(found) == maxRouters
	}
	send := rawlink.BestEffortSender(c, ether.RouterSolicitationFrame(sender, ether.LinkLocal(sender)))
	var requests rawlink.Retransmitter
	for try := 0; try < routerTries && len(found) == 0; try++ {
		if err := requests.Transmit(ctx, c, send, routerWait, collect); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, err
		}
	}
	return found, nil
}

// SolicitRouters sends one router solicitation, and does not wait for a reply. A frame that can't be sent counts as
// lost, unless the link is gone.
func SolicitRouters(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr) error {
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	send := rawlink.BestEffortSender(c, ether.RouterSolicitationFrame(sender, ether.LinkLocal(sender)))
	return send()
}

// SendDADProbe sends the neighbor solicitation of duplicate address detection for target (RFC 4862, 5.4.2). It ignores
// the node's limit on sent frames, and doesn't wait for a reply.
func SendDADProbe(c rawlink.Conn, sender net.HardwareAddr, target netip.Addr) error {
	return c.Send(ether.SolicitationFrame(sender, netip.IPv6Unspecified(), target))
}

// AnswerSolicitation sends a neighbor advertisement if frame is a solicitation for the link-local address that is
// derived from mac. The kernel does not answer while the interface doesn't have that address. Whoever sends a
// router solicitation must answer: the router may reply by unicast (RFC 4861, 6.2.6), and then resolves the sender first.
func AnswerSolicitation(ctx context.Context, c rawlink.Conn, mac net.HardwareAddr, frame []byte) {
	own := ether.LinkLocal(mac)
	kind, target, from, fromMAC, ok := ether.ParseNeighbor(frame)
	if ok && kind == ether.NeighborSolicitation && target == own && !from.IsUnspecified() {
		_ = rawlink.SendOnce(ctx, c, ether.AdvertisementFrame(mac, fromMAC, own, from)) // if this fails, the neighbor asks again
	}
}
