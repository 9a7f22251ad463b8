// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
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
	routers, err := neigh.FindRouters(ctx, link.raw(), link.HardwareAddr())
	if err != nil {
		return nil, err
	}
	var found []Station
	for _, r := range routers {
		found = append(found, Station{Addr: r.Addr, HardwareAddr: r.MAC, Router: true})
	}
	answer, err := requestInformation(ctx, link.raw(), Config{HardwareAddr: link.HardwareAddr(), IPv6: true})
	if err == nil {
		found = append(found, Station{Addr: answer.Server, HardwareAddr: answer.ServerHW})
	}
	return found, ctx.Err()
}

// IsOnLink asks the DHCPv6 servers whether an address belongs on a client's link (CONFIRM, RFC 8415, 18.3.3). That changes no lease. It is
// an error if no server answers in about three seconds.
//
// The first reply decides. The client sees it too, and could then get a positive one by sending another address with the same transaction ID.
func IsOnLink(ctx context.Context, link *Link, client net.HardwareAddr, addr netip.Addr) (bool, error) {
	q := query6{kind: dhcpv6.MessageTypeConfirm, addr: addr, isFirstReplyFinal: true}
	_, err := newExchange(link.raw(), Config{HardwareAddr: client, IPv6: true}).multicast6(ctx, q, 2)
	if _, isRejected := errors.AsType[*rejectionError](err); isRejected {
		return false, nil
	}
	return err == nil, err
}
