// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

const (
	// Survey6 solicits routers every routerWait until one answers, at most routerTries times. A router that has just
	// advertised may wait three and a half seconds (RFC 4861, 6.2.6).
	routerWait  = time.Second
	routerTries = 4
	// maxRouters is how many routers count: one host can pose as any number.
	maxRouters = 16
)

// Station is an IPv6 router, or a DHCPv6 server or relay.
type Station struct {
	Addr         netip.Addr
	HardwareAddr net.HardwareAddr
	Router       bool
}

// Survey6 returns the routers that answer on a link, and the first DHCPv6 server. It leases nothing, and takes between
// one and five seconds.
func Survey6(ctx context.Context, link *Link) ([]Station, error) {
	if err := link.hear(clientFrames6()); err != nil {
		return nil, err
	}
	found, err := findRouters(ctx, link, link.hw)
	if err != nil {
		return nil, err
	}
	answer, err := information(ctx, link, Config{HardwareAddr: link.hw, IPv6: true})
	if err == nil {
		found = append(found, Station{Addr: answer.Server, HardwareAddr: answer.ServerHW})
	}
	return found, ctx.Err()
}

// SolicitRouters asks the routers on a link to advertise. It does not wait for an answer. A frame that can't be sent
// counts as lost, unless the link is gone.
func SolicitRouters(ctx context.Context, link *Link) error {
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	send := bestEffort(link, ether.RouterSolicitationFrame(link.hw, ether.LinkLocal(link.hw)))
	return send()
}

func findRouters(ctx context.Context, c conn, asker net.HardwareAddr) ([]Station, error) {
	var found []Station
	take := func(frame []byte) bool {
		addr, hw, ok := ether.ParseRouterAdvertisement(frame)
		if ok && !slices.ContainsFunc(found, func(s Station) bool { return bytes.Equal(s.HardwareAddr, hw) }) {
			found = append(found, Station{Addr: addr, HardwareAddr: hw, Router: true})
		}
		return len(found) == maxRouters
	}
	send := bestEffort(c, ether.RouterSolicitationFrame(asker, ether.LinkLocal(asker)))
	var requests series
	for try := 0; try < routerTries && len(found) == 0; try++ {
		if err := requests.transmit(ctx, c, send, routerWait, take); err != nil && !errors.Is(err, errUnanswered) {
			return nil, err
		}
	}
	return found, nil
}
