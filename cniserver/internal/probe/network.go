// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NetworkQuestion asks on behalf of a guest whether another host answers for an address.
type NetworkQuestion struct {
	NIC  state.Attachment
	Addr netip.Addr
	// HasHolder says that a host is known to have had the address. Otherwise the question is a check for conflicts.
	HasHolder bool
	// Gateway is an optional witness. It must reply before and after a silence.
	Gateway netip.Addr
}

// Finding is the result of a NetworkQuestion.
type Finding struct {
	Answer Answer
	// Host is the MAC address that has replied, if the answer is Yes.
	Host net.HardwareAddr
	// Err says why the answer is Unknown.
	Err error
}

// AskNetwork asks a question within the node's limit on sent frames.
func (p *Prober) AskNetwork(ctx context.Context, q NetworkQuestion) Finding {
	ctx = q.NIC.WithFrameBudget(ctx)
	var host net.HardwareAddr
	err := p.withNetwork(ctx, q.NIC, func(c rawlink.Conn, sender net.HardwareAddr) (err error) {
		if err := q.checkGateway(ctx, c, sender); err != nil {
			return err
		}
		host, err = q.findHost(ctx, c, sender)
		if host != nil || err != nil {
			return err
		}
		return cmp.Or(q.checkGateway(ctx, c, sender), ctx.Err())
	})
	switch {
	case host != nil:
		return Finding{Answer: Yes, Host: host}
	case err != nil:
		return Finding{Answer: Unknown, Err: err}
	}
	return Finding{Answer: No}
}

func (q NetworkQuestion) findHost(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr) (net.HardwareAddr, error) {
	if q.HasHolder {
		return q.resolve(ctx, c, sender, q.Addr, neigh.Holder)
	}
	return neigh.DetectConflict(ctx, c, neigh.Probe{Addr: q.Addr, Sender: sender, Owner: q.NIC.HardwareAddr()}, neigh.Adoption)
}

// checkGateway returns an error if there is a gateway, and it doesn't reply.
func (q NetworkQuestion) checkGateway(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr) error {
	if !q.Gateway.IsValid() {
		return nil
	}
	mac, err := q.resolve(ctx, c, sender, q.Gateway, neigh.Neighbor)
	if mac == nil && err == nil {
		return fmt.Errorf("the gateway %s doesn't answer, so the node may be cut off from the network", q.Gateway)
	}
	return err
}

// resolve returns the MAC address that replies for target, or nil.
func (q NetworkQuestion) resolve(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, target netip.Addr, policy neigh.Policy) (net.HardwareAddr, error) {
	if err := c.SelectFamily(target); err != nil {
		return nil, err
	}
	query := neigh.Query{Conn: c, SenderMAC: sender, SenderIP: arpSenderOf(q.NIC), Target: target}
	if target.Is6() {
		query.SenderIP = ether.LinkLocal(sender)
	}
	err := query.ResolveWith(ctx, policy)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return nil, nil
	}
	return query.TargetMAC, err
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
