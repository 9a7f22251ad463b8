// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// These questions are about the addresses of ports in audit mode. There may be hundreds, and their traffic passes anyway, so
// they are paced as measurements.

const (
	// backgroundAtOnce lets one question send while others wait for replies.
	backgroundAtOnce = 3
	// auditValidity leaves an administrator time to read the proposed grants.
	auditValidity = 10 * time.Minute
)

type auditedAddress struct {
	nic  string
	addr netip.Addr
}

// AskForAudit asks whether another host has an address, for a user who may then grant it.
func (p *Prober) AskForAudit(ctx context.Context, a state.Attachment, addr netip.Addr) Presence {
	found := p.AskNetwork(framebudget.Paced(ctx), NetworkQuestion{NIC: a, Addr: addr})
	asked := auditedAddress{a.Key(), addr}
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.foundFree, func(other auditedAddress, at time.Time) bool { return other == asked || time.Since(at) > auditValidity })
	if found.Answer == No {
		p.foundFree[asked] = time.Now()
	}
	return found
}

// takeAudit reports whether AskForAudit has recently found an address free. Each result serves only one question.
func (p *Prober) takeAudit(asked auditedAddress) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer delete(p.foundFree, asked)
	return time.Since(p.foundFree[asked]) <= auditValidity
}

// AskInBackground is AskNetwork for the adoption of such an address. An audit only shortens the question, because a host may have
// been switched on since. Few of these questions run at once, and one that has become urgent meanwhile holds up no other.
func (p *Prober) AskInBackground(ctx context.Context, q NetworkQuestion, isUrgent func() bool) Presence {
	if err := p.background.Acquire(ctx, 1); err != nil {
		return presenceOf(nil, err)
	}
	q.wasFree = p.takeAudit(auditedAddress{q.NIC.Key(), q.Addr})
	if isUrgent() {
		p.background.Release(1)
		return p.AskNetwork(ctx, q)
	}
	defer p.background.Release(1)
	return p.AskNetwork(framebudget.Background(framebudget.Paced(ctx)), q)
}

// AwaitReplyTurn counts a workload's reply to a question from its node. In audit mode, the reply also leaves the node, and all
// guests of an import are asked within seconds, so it needs a turn under the cap on frames.
func AwaitReplyTurn(ctx context.Context, a state.Attachment) error {
	if !a.IsAudited() {
		return nil
	}
	return framebudget.WaitForCap(a.WithFrameBudget(ctx))
}

// HasBacklog reports whether a further call of AskInBackground would have to wait.
func (p *Prober) HasBacklog() bool {
	if !p.background.TryAcquire(1) {
		return true
	}
	p.background.Release(1)
	return false
}

// RollCall asks which of the hosts behind a port in audit mode are still there.
type RollCall struct {
	NIC   state.Attachment
	Hosts []Neighbor
	// Round counts the earlier calls for these hosts.
	Round int
	// Wait is how long the last host has to reply.
	Wait time.Duration
	// IsUrgent says that the hosts are unreachable until they have replied. Otherwise their replies, which go to the site too,
	// are paced as measurements.
	IsUrgent bool
}

// pacedReplyWait is how long a paced roll call waits for a host, before it gives that host's turn to the next.
const pacedReplyWait = 20 * time.Millisecond

// CallRoll returns the MAC addresses that reply. It doesn't go by IP addresses, since another host may have one of them now.
func (p *Prober) CallRoll(ctx context.Context, call RollCall) (present []string, err error) {
	for _, ipv6 := range []bool{false, true} {
		ofFamily := call
		ofFamily.Hosts = slices.DeleteFunc(slices.Clone(call.Hosts), func(h Neighbor) bool { return h.Addr.Is6() != ipv6 })
		if len(ofFamily.Hosts) == 0 {
			continue
		}
		link, err := p.links.ToGuest(call.NIC.HostIfName, rawlink.Options{IPv6: ipv6})
		if err != nil {
			return nil, err
		}
		replied, err := ofFamily.run(ctx, link)
		go link.Close() // Closing takes the kernel long, and the announcements are waiting.
		if err != nil {
			return nil, err
		}
		present = append(present, replied...)
	}
	return present, nil
}

func (c RollCall) run(ctx context.Context, link links.Conn) (present []string, err error) {
	haveAllReplied := func(frame []byte) bool {
		source := net.HardwareAddr(frame[6:12])
		isAsked := slices.ContainsFunc(c.Hosts, func(h Neighbor) bool { return bytes.Equal(h.MAC, source) })
		if isAsked && !slices.Contains(present, source.String()) {
			present = append(present, source.String())
		}
		return len(present) == len(c.Hosts)
	}
	turns := 0
	for i, host := range c.Hosts {
		for ; !c.IsUrgent && turns <= len(present); turns++ {
			if err := framebudget.WaitToProbe(framebudget.Background(ctx), 1); err != nil {
				return nil, err
			}
		}
		if err := link.Send(c.requestFor(link.HardwareAddr(), host)); err != nil {
			return nil, err
		}
		wait := pacedReplyWait
		switch {
		case i == len(c.Hosts)-1:
			wait = c.Wait
		case c.IsUrgent:
			continue
		}
		if err := rawlink.Await(ctx, link, wait, haveAllReplied); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, err
		}
	}
	return present, nil
}

// requestFor returns a unicast request. In every second round that is an ordinary one, for hosts that ignore a harmlessProbe.
func (c RollCall) requestFor(sender net.HardwareAddr, host Neighbor) []byte {
	frame := harmlessProbe(sender, host.Addr)
	if host.Addr.Is4() && c.Round%2 == 1 {
		frame = ether.ARPRequest(sender, OffLinkSender(), host.Addr)
	}
	copy(frame, host.MAC)
	return frame
}

// SearchNetwork asks the network for some hosts, as long as that makes no other frame wait. The replies go to sender.
func SearchNetwork(ctx context.Context, link rawlink.Conn, sender net.HardwareAddr, hosts []Neighbor) error {
	for _, host := range hosts {
		if !framebudget.From(ctx).TakeSpareTurn() {
			return nil
		}
		if err := link.Send(harmlessProbe(sender, host.Addr)); err != nil {
			return err
		}
	}
	return nil
}

// harmlessProbe returns an ARP probe or a neighbor solicitation for a host whose subnet is unknown, so that its reverse path
// filter might drop an ordinary request.
//
// A host that is checking its address takes a probe for a conflict, and gives the address up (RFC 5227, 2.1.1). So this one has
// the hardware type of IEEE 802 networks. Linux answers that too (arp_process), while NetworkManager's conflict detection reads
// only the type of Ethernet (n_acd_packet_is_valid).
func harmlessProbe(sender net.HardwareAddr, addr netip.Addr) []byte {
	if addr.Is6() {
		return ether.SolicitationFrame(sender, ether.LinkLocal(sender), addr)
	}
	frame := ether.ARPRequest(sender, netip.IPv4Unspecified(), addr)
	binary.BigEndian.PutUint16(frame[ether.HeaderLen:], unix.ARPHRD_IEEE802)
	return frame
}
