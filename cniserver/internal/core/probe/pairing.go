// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// A request from a workload's addresses tells its receivers that the two belong together, and tells the switches that the workload
// is here. The node's records can't vouch for either: a guest may have just migrated, and a workload in audit mode may have
// put its IP address on a device with another MAC address. So the workload has to say both itself, right before.

// ErrOtherMAC reports that a workload has put its IP address on another device.
var ErrOtherMAC = errors.New("the workload answers for its address with another MAC address than its interface's")

// ErrWorkloadSilent reports that a workload has not confirmed its address.
var ErrWorkloadSilent = errors.New("the workload doesn't reply on this node")

// NeedsConfirmation reports whether a measurement asks a workload before each frame in its name. Port security ties
// the addresses of any other pod together.
func NeedsConfirmation(a state.Attachment) bool { return a.IsVM() || a.IsAudited() }

// ForDHCPClient returns the context in which the node renews an attachment's lease.
func ForDHCPClient(ctx context.Context, a state.Attachment) context.Context {
	if a.IsAudited() {
		ctx = neigh.Unpaired(ctx)
	}
	return a.WithFrameBudget(ctx)
}

// pairing asks a workload for one of its addresses. It sends no ARP probes, because a guest that is still checking its address
// would take one for a conflict (RFC 5227, 2.1.1), and Linux answers them on interfaces that drop the address's packets.
type pairing struct {
	link links.Conn
	mac  net.HardwareAddr
	addr netip.Addr
	// askers are the sender addresses to try. A workload may ignore either.
	askers []netip.Addr
}

func (p *Prober) openPairing(a state.Attachment, mac net.HardwareAddr, addr netip.Prefix) (*pairing, error) {
	link, err := p.links.ToGuest(a.HostIfName, rawlink.Options{IPv6: addr.Addr().Is6()})
	if err != nil {
		return nil, err
	}
	return &pairing{link: link, mac: mac, addr: addr.Addr(), askers: askersFor(link.HardwareAddr(), addr)}, nil
}

func askersFor(own net.HardwareAddr, addr netip.Prefix) []netip.Addr {
	if addr.Addr().Is6() {
		return []netip.Addr{ether.LinkLocal(own)}
	}
	if onLink, ok := OnLinkSender(addr); ok {
		return []netip.Addr{onLink, OffLinkSender()}
	}
	return []netip.Addr{OffLinkSender()}
}

// ask returns Yes if the MAC address answers for the IP address, and No if only another one does.
func (q *pairing) ask(ctx context.Context, policy neigh.Policy) (Answer, error) {
	for ; len(q.askers) > 0; q.askers = q.askers[1:] {
		hasReplied := false
		query := neigh.Query{SenderMAC: q.link.HardwareAddr(), SenderIP: q.askers[0], Target: q.addr}
		if err := q.link.Send(query.RequestFrame()); err != nil {
			return Unknown, err
		}
		err := rawlink.Await(ctx, q.link, policy.WaitFor(q.addr), func(frame []byte) bool {
			query.TargetMAC = nil // A Query keeps only the first MAC address that replies.
			hasReplied = query.HandleFrame(frame) || hasReplied
			return bytes.Equal(query.TargetMAC, q.mac)
		})
		switch {
		case err == nil:
			return Yes, nil
		case !errors.Is(err, rawlink.ErrNoAnswer):
			return Unknown, err
		case hasReplied:
			return No, nil
		}
	}
	return Unknown, nil
}

func (q *pairing) confirm(ctx context.Context) error {
	answer, err := q.ask(ctx, neigh.GuestPresence)
	switch answer {
	case Yes:
		return nil
	case No:
		return ErrOtherMAC
	}
	return cmp.Or(err, ErrWorkloadSilent)
}

// AskPairing asks a workload whether an IP address belongs to a MAC address, before the node announces that. The answer is No
// if only another MAC address replies.
func (p *Prober) AskPairing(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr netip.Prefix) Answer {
	q, err := p.openPairing(a, mac, addr)
	if err != nil {
		return Unknown
	}
	defer func() { go q.link.Close() }()             // Closing takes the kernel long, and the announcement is waiting.
	answer, _ := q.ask(ctx, neigh.GuestAnnouncement) // It is Unknown after an error.
	return answer
}

// ConfirmPairing returns an error unless a workload answers for an address with its interface's MAC address. The reply goes to
// the site too, so it is paced as a measurement.
func (p *Prober) ConfirmPairing(ctx context.Context, a state.Attachment, addr netip.Prefix) error {
	if !addr.IsValid() {
		return ErrWorkloadSilent
	}
	if err := framebudget.WaitToProbe(ctx, 1); err != nil {
		return err
	}
	q, err := p.openPairing(a, a.HardwareAddr(), addr)
	if err != nil {
		return err
	}
	defer q.link.Close()
	return q.confirm(ctx)
}
