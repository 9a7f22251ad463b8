// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// These questions go out on a link that the caller holds, as an ADD does. A workload or a user waits for the answer, so only
// the frame budget limits them.

// DetectConflict returns the MAC address of another host that uses an address, or nil. The probes don't claim the address.
func DetectConflict(ctx context.Context, link *rawlink.Link, about neigh.Probe, policy neigh.Policy) (net.HardwareAddr, error) {
	about.Sender = link.HardwareAddr()
	return neigh.DetectConflict(ctx, link, about, policy)
}

// Resolve returns the MAC address of a neighbor, or neigh.ErrSilent. The requests claim no address.
func Resolve(ctx context.Context, link *rawlink.Link, addr netip.Addr) (net.HardwareAddr, error) {
	return neigh.Resolve(ctx, link, link.HardwareAddr(), addr)
}

// AwaitNextHop asks for a lease's next hop until that replies: see dhcp.Reach. The link's interface must have the leased address.
func AwaitNextHop(ctx context.Context, link *dhcp.Link, lease dhcp.Lease) (netip.Addr, net.HardwareAddr, error) {
	return dhcp.Reach(ctx, link, lease)
}

// SolicitRouters sends one router solicitation. The kernel gets the answer.
func SolicitRouters(ctx context.Context, link *rawlink.Link) error {
	return neigh.SolicitRouters(ctx, link, link.HardwareAddr())
}

// AwaitRouters solicits routers in a workload's name until one answers, for at most four seconds. The workload gets the answers too.
func AwaitRouters(ctx context.Context, link *rawlink.Link, a state.Attachment) error {
	_, err := neigh.FindRouters(a.WithFrameBudget(ctx), link, a.HardwareAddr())
	return err
}

// RepeatDAD repeats a guest's duplicate address detection through its port. The guest gets the answer.
func RepeatDAD(ctx context.Context, link *rawlink.Link, a state.Attachment, addr netip.Addr) error {
	if err := framebudget.Wait(a.WithFrameBudget(ctx)); err != nil {
		return err
	}
	return neigh.SendDADProbe(link, a.HardwareAddr(), addr)
}
