// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// standbyRate is how many calls of StillAnswers begin in a second.
const standbyRate = 4

// NetworkQuestion asks on behalf of a guest whether another host answers for an address.
type NetworkQuestion struct {
	NIC  state.Attachment
	Addr netip.Addr
	// HasHolder says that a host is known to have had the address. Otherwise the question is a check for conflicts.
	HasHolder bool
	// MayBeFailover says that the frames of a check for conflicts go first, and must not wait for turns as retransmissions.
	MayBeFailover bool
	// AcceptsProxy says that a switch may answer in the holder's place.
	AcceptsProxy bool
	// Gateway is optional. If it is set, it must reply before and after a silence, to show that the node is not cut off.
	Gateway netip.Addr
	// wasFree says that a whole check for conflicts has recently found no host, so one probe less is enough.
	wasFree bool
}

// Presence says whether a host answers for an address, and which one.
type Presence struct {
	Answer Answer
	// Host is the MAC address that has replied, if the answer is Yes.
	Host net.HardwareAddr
	// Err says why the answer is Unknown.
	Err error
}

// AskNetwork asks a question within the node's limit on sent frames.
func (p *Prober) AskNetwork(ctx context.Context, q NetworkQuestion) Presence {
	ctx = q.NIC.WithFrameBudget(ctx)
	lookUp := p.LookupOn(q.NIC.Segment())
	if q.HasHolder || q.MayBeFailover {
		lookUp = p.lookupOn(q.NIC.Segment(), framebudget.Wait)
	}
	if (q.HasHolder || q.MayBeFailover) && !framebudget.From(ctx).IsPaced() {
		ctx = framebudget.Failover(ctx)
	}
	var host net.HardwareAddr
	err := p.withNetwork(ctx, q.NIC, func(c rawlink.Conn, sender net.HardwareAddr) (err error) {
		asking := inquiry{NetworkQuestion: q, conn: c, sender: sender, lookUp: lookUp, pollSender: arpSenderOf(q.NIC)}
		host, err = asking.run(ctx)
		return err
	})
	return presenceOf(host, err)
}

// presenceOf returns the result of a search for a host. A reply counts even if an error has followed.
func presenceOf(host net.HardwareAddr, err error) Presence {
	switch {
	case host != nil:
		return Presence{Answer: Yes, Host: host}
	case err != nil:
		return Presence{Answer: Unknown, Err: err}
	}
	return Presence{Answer: No}
}

// AwaitRetryTurn paces a NetworkQuestion whose last answer was Unknown. It takes the turns of two calls of StillAnswers, since it
// has more frames.
func (p *Prober) AwaitRetryTurn(ctx context.Context) error {
	if err := p.standby.Wait(ctx); err != nil {
		return err
	}
	return p.standby.Wait(ctx)
}

// StillAnswers asks a host that has answered for an address before, which takes one frame if it does so again. Guests may wait for
// any number of hosts, so these questions take turns, and count as retransmissions.
func (p *Prober) StillAnswers(ctx context.Context, nic state.Attachment, host Neighbor) (isThere bool, err error) {
	if err := p.standby.Wait(ctx); err != nil {
		return false, err
	}
	ctx = framebudget.Repeated(framebudget.Failover(nic.WithFrameBudget(ctx)))
	err = p.withNetwork(ctx, nic, func(c rawlink.Conn, sender net.HardwareAddr) (err error) {
		asking := inquiry{conn: c, sender: sender, pollSender: bestPollSenderOf(nic)}
		isThere, err = asking.poll(ctx, host, neigh.Standby)
		return err
	})
	return isThere, err
}

// inquiry is a NetworkQuestion that is being asked.
type inquiry struct {
	NetworkQuestion
	conn   rawlink.Conn
	sender net.HardwareAddr
	lookUp neigh.Lookup
	// pollSender is the sender address of unicast ARP requests.
	pollSender netip.Addr
}

// run returns the host that has the address, or nil.
func (q *inquiry) run(ctx context.Context) (net.HardwareAddr, error) {
	if !q.Gateway.IsValid() {
		host, err := q.findHost(ctx)
		return host, cmp.Or(err, ctx.Err())
	}
	gateway, err := q.findGateway(ctx)
	if err != nil {
		return nil, err
	}
	host, err := q.findHost(ctx)
	if host != nil || err != nil {
		return host, err
	}
	return nil, cmp.Or(q.checkGateway(ctx, gateway), ctx.Err())
}

func (q *inquiry) findHost(ctx context.Context) (net.HardwareAddr, error) {
	if !q.HasHolder {
		policy := neigh.Adoption
		if q.wasFree {
			policy.Tries--
		}
		policy.SkipsNoTry = q.MayBeFailover
		return neigh.DetectConflict(ctx, q.conn, neigh.Probe{Addr: q.Addr, Sender: q.sender, Owner: q.NIC.HardwareAddr(), LookUp: q.lookUp}, policy)
	}
	if q.AcceptsProxy {
		holder, err := q.locate(ctx, q.Addr, neigh.Holder)
		return holder.MAC, err
	}
	broadcast, err := q.queryFor(q.Addr, arpSenderOf(q.NIC))
	if err != nil {
		return nil, err
	}
	pollSender := broadcast.SenderIP
	if q.Addr.Is4() {
		pollSender = q.pollSender
	}
	return broadcast.FindLiveHost(ctx, q.lookUp, pollSender)
}

// findGateway returns the gateway if it answers by itself, since a leaf that is cut off may still answer for it. If it answers a
// unicast probe, the holder is asked in that way too. Otherwise the network may drop all probes, as ARP inspection does.
func (q *inquiry) findGateway(ctx context.Context) (Neighbor, error) {
	gateway, err := q.locate(ctx, q.Gateway, neigh.Gateway)
	if gateway.MAC == nil {
		return gateway, cmp.Or(err, q.cutOffError())
	}
	if usual, best := q.pollSender, bestPollSenderOf(q.NIC); best != usual {
		q.pollSender = best
		if q.checkGateway(ctx, gateway) == nil {
			return gateway, nil
		}
		q.pollSender = usual
	}
	return gateway, q.checkGateway(ctx, gateway)
}

func (q *inquiry) checkGateway(ctx context.Context, gateway Neighbor) error {
	if isThere, err := q.poll(ctx, gateway, neigh.Gateway); !isThere {
		return cmp.Or(err, q.cutOffError())
	}
	return nil
}

func (q *inquiry) cutOffError() error {
	return fmt.Errorf("the gateway %s doesn't answer, so the node may be cut off from the network", q.Gateway)
}

// locate asks by broadcast. The result has no MAC address if nobody replies.
func (q *inquiry) locate(ctx context.Context, addr netip.Addr, policy neigh.Policy) (Neighbor, error) {
	query, err := q.queryFor(addr, arpSenderOf(q.NIC))
	if err != nil {
		return Neighbor{}, err
	}
	mac, err := query.Locate(ctx, q.lookUp, policy)
	return Neighbor{Addr: addr, MAC: mac}, err
}

// poll asks by unicast.
func (q *inquiry) poll(ctx context.Context, host Neighbor, policy neigh.Policy) (bool, error) {
	query, err := q.queryFor(host.Addr, q.pollSender)
	if err != nil {
		return false, err
	}
	return query.Poll(ctx, host.MAC, policy)
}

func (q *inquiry) queryFor(target, arpSender netip.Addr) (neigh.Query, error) {
	query := neigh.NewProbeQuery(q.conn, q.sender, target)
	if target.Is4() {
		query.SenderIP = arpSender
	}
	return query, q.conn.SelectFamily(target)
}

// bestPollSenderOf prefers probes, which Linux leaves don't answer in a host's place. The port of a guest that may adopt addresses
// lets them pass.
func bestPollSenderOf(a state.Attachment) netip.Addr {
	if len(a.OpenIPv4Ranges()) > 0 {
		return netip.IPv4Unspecified()
	}
	return arpSenderOf(a)
}

// arpSenderOf returns a sender address with which ARP passes a guest's port. A port that is pinned to a lease may drop probes.
func arpSenderOf(a state.Attachment) netip.Addr {
	if a.Watched == nil || a.HasVF() || a.IsAudited() { // In audit mode, another MAC address may have the leased address.
		return netip.IPv4Unspecified()
	}
	if own := a.Watched.State.Published; own.State == podnet.StateBound && own.Addr.IsValid() && !a.Watched.State.Answered {
		return own.Addr.Addr()
	}
	return netip.IPv4Unspecified()
}
