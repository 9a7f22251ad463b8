// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Probe describes the address that DetectConflict checks.
type Probe struct {
	// Addr is the IPv4 or IPv6 address.
	Addr netip.Addr
	// Sender is the source MAC address of the probes. Frames from it are ignored, because a bridge may reflect them.
	Sender net.HardwareAddr
	// Owner is the MAC address that may have Addr without a conflict. Optional.
	Owner net.HardwareAddr
	// NextHop is a neighbor that is expected to reply. Only Policy.WaitAfterNextHop needs it.
	NextHop netip.Addr
	// IsPortNew says that no frame has arrived through the sender's port yet. The port may then begin to forward between the reply
	// of another host and that of the next hop, so the next hop has to reply once before the first probe. Only
	// Policy.WaitAfterNextHop needs it.
	IsPortNew bool
	// Replier has replied to an earlier broadcast, and is asked by unicast at once. That spares it a second broadcast, after which
	// dhcpcd would give its address up. Optional.
	Replier net.HardwareAddr
	// To makes all probes unicasts, for a caller that asks about only this host. Optional.
	To net.HardwareAddr
	// LookUp finds a host behind a fabric that drops probes. Optional.
	LookUp Lookup
}

// DetectConflict returns the MAC address of another host that uses an address, or nil if it finds none. Its probes
// don't claim the address.
func DetectConflict(ctx context.Context, c rawlink.Conn, probe Probe, policy Policy) (net.HardwareAddr, error) {
	if err := c.SelectFamily(probe.Addr); err != nil {
		return nil, err
	}
	query := NewProbeQuery(c, probe.Sender, probe.Addr)
	query.To = probe.To
	counted := newTally(query)
	for n := 1; ; n++ {
		r := probeRound{conn: counted, probe: probe, policy: policy}
		if err := r.findHost(ctx); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, fmt.Errorf("probe %s: %w", probe.Addr, err)
		}
		// With RequireAll, one round without a conflict decides. Without it, one round with a conflict does.
		isDecided := (r.otherHost == nil) == policy.RequireAll
		if isDecided || n >= policy.Rounds {
			return r.otherHost, nil
		}
		if err := backoff.Sleep(ctx, policy.Pause); err != nil {
			return nil, err
		}
	}
}

// probeRound is one series of probes with which DetectConflict asks whether another host has an address.
type probeRound struct {
	conn   *tally
	probe  Probe
	policy Policy
	// otherHost is the result: the MAC address of the conflicting host, or nil.
	otherHost net.HardwareAddr
	// isTentative says that otherHost is still checking the address itself, and so answers no request for it.
	isTentative bool
}

// findHost runs the round, and counts only a host that answers by unicast too.
func (r *probeRound) findHost(ctx context.Context) error {
	var err error
	named := r.probe.Replier
	if named == nil {
		named, err = r.probe.lookUpOthers().beside(ctx, r.probe.Addr, r.run)
	}
	if named != nil {
		r.otherHost = named
	}
	if r.otherHost == nil || r.isTentative {
		return err
	}
	r.otherHost, err = pollRepliers(ctx, r.conn, r.otherHost, r.conn.query.SenderIP, r.probe.Owner)
	return err
}

// lookUpOthers returns LookUp without the results that are no conflict.
func (p Probe) lookUpOthers() Lookup {
	if p.LookUp == nil {
		return nil
	}
	return func(ctx context.Context, addr netip.Addr) net.HardwareAddr {
		host := p.LookUp(ctx, addr)
		if bytes.Equal(host, p.Sender) || bytes.Equal(host, p.Owner) {
			return nil
		}
		return host
	}
}

// run sends one round of probes for the address, until a reply decides whether another host has it. The error is
// rawlink.ErrNoAnswer if none does.
func (r *probeRound) run(ctx context.Context) error {
	if r.policy.WaitAfterNextHop > 0 {
		return r.runWithNextHop(ctx)
	}
	probes := rawlink.Retransmitter{Insists: true}
	wait := r.policy.WaitFor(r.probe.Addr)
	for range r.policy.Tries {
		if r.probe.Addr.Is6() || r.policy.SkipsNoTry {
			probes = rawlink.Retransmitter{} // the node's limit on sent frames counts each probe as a first transmission
		}
		if err := probes.Transmit(ctx, r.conn, r.sendProbe, wait, r.handleFrame); !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	return rawlink.ErrNoAnswer
}

// runWithNextHop is like run, but also probes the next hop, and ends soon after that replies: see Policy.WaitAfterNextHop.
func (r *probeRound) runWithNextHop(ctx context.Context) error {
	hop := NewProbeQuery(r.conn, r.probe.Sender, r.probe.NextHop)
	if r.probe.IsPortNew {
		first := hop
		if err := first.ResolveWith(ctx, r.policy); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	isReply := func(frame []byte) bool { return r.handleFrame(frame) || hop.HandleFrame(frame) }
	probes := rawlink.Retransmitter{Insists: true}
	began := time.Now()
	err := rawlink.ErrNoAnswer
	for try := 0; try < r.policy.Tries && errors.Is(err, rawlink.ErrNoAnswer); try++ {
		err = probes.Transmit(ctx, r.conn, r.sendProbe, 0, isReply)
		if errors.Is(err, rawlink.ErrNoAnswer) {
			err = hop.requests.Transmit(ctx, r.conn, hop.sendRequest, r.policy.ARPWait, isReply)
		}
	}
	if err != nil || r.otherHost != nil {
		return err
	}
	return rawlink.Await(ctx, r.conn, max(r.policy.WaitAfterNextHop, min(time.Since(began), r.policy.ARPWait)), r.handleFrame)
}

func (r *probeRound) sendProbe() error {
	if err := r.conn.query.sendRequest(); r.policy.FailOnSendError || rawlink.IsLinkGone(err) {
		return err
	}
	return nil
}

// handleFrame records a conflict if a frame shows one, and reports whether the frame ends the round.
func (r *probeRound) handleFrame(frame []byte) bool {
	mac, isTentative, ok := r.parseReply(frame)
	switch {
	case !ok || bytes.Equal(mac, r.probe.Sender):
		return false
	case bytes.Equal(mac, r.probe.Owner):
		return r.policy.OwnerEndsRound
	}
	r.otherHost = mac
	r.isTentative = isTentative
	return true
}

// parseReply returns the sender's MAC address if a frame shows that the sender uses the probed address.
func (r *probeRound) parseReply(frame []byte) (mac net.HardwareAddr, isTentative, ok bool) {
	if !r.probe.Addr.Is6() {
		mac, ok = ether.ParseARPReply(frame, netip.IPv4Unspecified(), r.probe.Addr)
		return mac, false, ok
	}
	kind, target, from, mac, ok := ether.ParseNeighbor(frame)
	isDAD := kind == ether.NeighborSolicitation && from.IsUnspecified()
	return mac, isDAD, ok && target == r.probe.Addr && (kind == ether.NeighborAdvertisement || r.policy.CountDAD && isDAD)
}

// ProbeInOrder asks the single host behind c, such as a guest, which of several IPv4 addresses it has. Each try sends
// an ARP probe for every address, and ends with the first reply. A host replies in order, so a reply for a later
// address shows without a timeout that it lacks the earlier ones. The tries stop when the host replies for addrs[0].
//
// ProbeInOrder returns the address of the last try's reply, or the zero Addr if that try got none. Of the policy it
// uses only Tries and ARPWait. The probes stay on the node, so they don't count against its limit on sent frames.
func ProbeInOrder(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, addrs []netip.Addr, policy Policy) (netip.Addr, error) {
	if err := c.SelectFamily(addrs[0]); err != nil {
		return netip.Addr{}, err
	}
	var answered netip.Addr
	isReply := func(frame []byte) bool {
		for _, addr := range addrs {
			if _, ok := ether.ParseARPReply(frame, netip.IPv4Unspecified(), addr); ok {
				answered = addr
				return true
			}
		}
		return false
	}
	for try := 0; try < policy.Tries && answered != addrs[0]; try++ {
		answered = netip.Addr{}
		for _, addr := range addrs {
			if err := c.Send(ether.ARPRequest(sender, netip.IPv4Unspecified(), addr)); err != nil {
				return netip.Addr{}, err
			}
		}
		if err := rawlink.Await(ctx, c, policy.ARPWait, isReply); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return netip.Addr{}, err
		}
	}
	return answered, nil
}
