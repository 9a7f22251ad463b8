// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// peerTimeout is how long the node asks for a guest's peer. After that, the guest asks again by itself.
const peerTimeout = time.Second

// checkAddress sends the frames of a check.
func (g *Tracker) checkAddress(ctx context.Context, a state.Attachment, check adoption.Check) (result adoption.Result) {
	switch {
	case check.Standby && !guestAnswers(ctx, a.HostIfName, check.Addr):
		return adoption.Result{Removed: true}
	case check.HasPartner:
		result.Host, result.Err = g.askHolder(ctx, a, check.Addr)
		result.NoWitness = result.Host == nil && result.Err == nil && !g.hasWitness(ctx, a, check.Addr)
	case check.Probe && !a.Segment().IsRouted(): // on a routed segment the controller knows all hosts
		result.Host, result.Err = g.findOtherHost(a.WithFrameBudget(ctx), a, check.Addr)
	}
	if result.Host != nil || result.Err != nil {
		return result
	}
	for _, addr := range check.Ask {
		abandoned, err := hasAbandoned(framebudget.Local(ctx), a.HostIfName, addr, check.Addr)
		if err != nil {
			return adoption.Result{Err: err}
		}
		if abandoned {
			result.Abandoned = append(result.Abandoned, addr)
		}
	}
	return result
}

// findOtherHost returns the MAC address of another host that has an address, or nil.
func (g *Tracker) findOtherHost(ctx context.Context, a state.Attachment, addr netip.Addr) (host net.HardwareAddr, err error) {
	err = g.withProbeLink(ctx, a, func(link *rawlink.Link, sender net.HardwareAddr) (err error) {
		host, err = neigh.DetectConflict(ctx, link, neigh.Probe{Addr: addr, Sender: sender, Owner: a.HardwareAddr()}, neigh.Adoption)
		return cmp.Or(err, ctx.Err())
	})
	return host, err
}

// withProbeLink calls probe with a link to a guest's network, and the MAC address to send from. That is the guest's own
// port if the node can send there. A switch doesn't send a frame back to its port, so the guest doesn't see the probes.
func (g *Tracker) withProbeLink(ctx context.Context, a state.Attachment, probe func(*rawlink.Link, net.HardwareAddr) error) error {
	if a.HasVF() {
		return g.vswitch.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName), func(link *dhcp.Link) error {
			return probe((*rawlink.Link)(link), link.HardwareAddr())
		})
	}
	link, err := podif.OpenPodEnd(a)
	if err != nil {
		return err
	}
	defer func() { go link.Close() }() // closing takes the kernel long, and the guest is waiting
	return probe((*rawlink.Link)(link), a.HardwareAddr())
}

// guestAnswers reports whether the guest behind a node's interface can be asked for an address, and answers.
func guestAnswers(ctx context.Context, ifname string, addr netip.Addr) bool {
	link, err := rawlink.Open("", ifname, rawlink.Options{})
	if err != nil {
		return false
	}
	defer link.Close()
	_, err = neigh.Resolve(framebudget.Local(ctx), link, link.HardwareAddr(), addr)
	return err == nil
}

// hasAbandoned reports whether the guest behind a node's interface is silent for addr, and answers for witness. Each
// call has a socket of its own, so that it reads no answers to earlier questions.
func hasAbandoned(ctx context.Context, ifname string, addr, witness netip.Addr) (bool, error) {
	link, err := rawlink.Open("", ifname, rawlink.Options{})
	if err != nil {
		return false, err
	}
	defer link.Close()
	if addr.Is4() {
		answered, err := neigh.ProbeInOrder(ctx, link, link.HardwareAddr(), []netip.Addr{addr, witness}, neigh.GuestAddress)
		return answered == witness, cmp.Or(err, ctx.Err())
	}
	// The guest is asked twice, so that a short pause does not make it look silent for addr.
	for _, target := range []netip.Addr{witness, addr, witness, addr} {
		_, err := neigh.Resolve(ctx, link, link.HardwareAddr(), target)
		silent := errors.Is(err, neigh.ErrSilent)
		if err != nil && !silent {
			return false, err
		}
		if silent != (target == addr) {
			return false, nil
		}
	}
	return true, nil
}

// askForPeer repeats the ARP request that OVN has dropped before the port had an address. The reply completes the guest's
// lookup, so the guest needn't wait for its own retry.
func (g *Tracker) askForPeer(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr, peer netip.Addr) {
	if a.HasVF() || !peer.Is4() {
		return
	}
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), peerTimeout)
	defer cancel()
	link, err := podif.OpenPodEnd(a)
	if err == nil {
		defer link.Close()
		_, err = neigh.AwaitNextHopReply(ctx, (*rawlink.Link)(link), mac, addr, peer)
	}
	if err != nil {
		g.log.Debug("no answer to ARP from a guest's new address", "key", a.Key(), "address", addr, "peer", peer, "err", err)
	}
}
