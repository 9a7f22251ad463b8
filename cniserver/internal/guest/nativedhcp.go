// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// handleGuestDHCP handles a DECLINE or REQUEST from a guest whose DHCP server is OVN itself. It passes a DECLINE on to
// the external DHCP server. It sends a NAK for a REQUEST of an address that the guest no longer has, because OVN
// answers only messages from the port's current address or from 0.0.0.0.
func (g *Tracker) handleGuestDHCP(ctx context.Context, key string, dhcpMessage watcher.Sighting) error {
	a, ok := g.attachments.Get(key)
	if renewal, isRequest := dhcpMessage.(watcher.Request); isRequest && a.GuestAsksServer() {
		return g.refuseDeclined(a, renewal)
	}
	if !ok || a.State != state.Live || !a.OVNAnswersGuest() || !a.IsStatic() && !g.keeper.Holds(key) {
		return nil
	}
	if declined, ok := dhcpMessage.(watcher.Decline); ok && !a.IsStatic() {
		return g.keeper.Decline(ctx, key, declined.Addr)
	}
	asked, ok := dhcpMessage.(watcher.Request)
	lease, leased := g.leases.Get(a)
	if !ok || !asked.Addr.IsValid() || leased && lease.Addr.Addr() == asked.Addr {
		return nil
	}
	return refuse(a, asked, netip.MustParseAddr(podnet.AnsweringServer))
}

// refuse sends a guest the NAK for a REQUEST.
func refuse(a state.Attachment, asked watcher.Request, serverID netip.Addr) error {
	link, err := dhcp.OpenLink("", a.HostIfName)
	if err != nil {
		return err
	}
	defer link.Close()
	server, err := net.ParseMAC(podnet.AnsweringMAC)
	if err != nil {
		return err
	}
	return dhcp.Refuse(link, a.HardwareAddr(), asked.XID, serverID, server)
}
