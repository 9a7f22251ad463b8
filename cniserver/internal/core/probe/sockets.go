// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// withGuest calls ask with a link to a guest, and the MAC address to send from. Each call has sockets of its own, so that it
// reads no replies to earlier requests.
func (p *Prober) withGuest(path Path, ask func(rawlink.Conn, net.HardwareAddr) error) error {
	socket, err := p.links.ToGuest(path.Interface, rawlink.Options{})
	if err != nil {
		return err
	}
	defer socket.Close()
	sender := path.SenderMAC
	if sender == nil {
		sender = socket.HardwareAddr()
	}
	if path.ReplyInterface == "" {
		return ask(&unicastFirstConn{Conn: socket, clientOf: path.clientOf}, sender)
	}
	replies, err := p.links.ToGuest(path.ReplyInterface, rawlink.Options{})
	if err != nil {
		return err
	}
	defer replies.Close()
	return ask(splitConn{Conn: replies, sender: socket}, sender)
}

// unicastFirstConn sends ARP requests for a leased address only to its client, or at least the first one. Even after it is bound,
// dhcpcd takes a broadcast probe for a conflict, and gives its address up after two of them within ten seconds.
type unicastFirstConn struct {
	rawlink.Conn
	clientOf func(netip.Addr) (net.HardwareAddr, bool)
	asked    []netip.Addr
}

func (c *unicastFirstConn) Send(frame []byte) error {
	packet, ok := ether.ParseARP(frame)
	if !ok || c.clientOf == nil {
		return c.Conn.Send(frame)
	}
	if client, isSole := c.clientOf(packet.Target); isSole || !slices.Contains(c.asked, packet.Target) {
		copy(frame, client)
	}
	c.asked = append(c.asked, packet.Target)
	return c.Conn.Send(frame)
}

// splitConn sends on another interface than it receives on.
type splitConn struct {
	rawlink.Conn
	sender rawlink.Conn
}

func (c splitConn) Send(frame []byte) error { return c.sender.Send(frame) }

// withNetwork calls ask with a link to a guest's network, and the MAC address to send from. That is the guest's own
// port if the node can send there. A switch doesn't send a frame back to its port, so the guest doesn't see the probes.
func (p *Prober) withNetwork(ctx context.Context, a state.Attachment, ask func(rawlink.Conn, net.HardwareAddr) error) error {
	if a.HasVF() {
		return p.links.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName), func(link *dhcp.Link) error {
			return ask((*rawlink.Link)(link), link.HardwareAddr())
		})
	}
	link, _, err := p.links.AsWorkload(a, rawlink.Options{})
	if err != nil {
		return err
	}
	defer func() { go link.Close() }() // closing takes the kernel long, and the guest is waiting
	return ask(link, a.HardwareAddr())
}
