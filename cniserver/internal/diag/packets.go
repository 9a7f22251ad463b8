// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// informTimeout is how long DHCP servers have to answer a DHCPINFORM.
const informTimeout = 3 * time.Second

// sendInform sends a DHCPINFORM from the pod's interface, and returns the servers that answer.
func sendInform(ctx context.Context, a state.Attachment, lease dhcp.Lease) *trace.Reply {
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), informTimeout)
	defer cancel()
	servers, err := dhcp.Inform(ctx, a.Netns, a.IfName, lease)
	if err == nil && len(servers) == 0 {
		err = errors.New("no DHCP server answers")
	}
	return &trace.Reply{From: servers, Error: errorText(err)}
}

// pingNextHop sends ICMP echo requests through the pod's kernel, from the leased address to the next hop.
func pingNextHop(ctx context.Context, a state.Attachment, lease dhcp.Lease, hop netip.Addr) *trace.Reply {
	if err := probe.PingFromPod(ctx, a, lease.Addr.Addr(), hop); err != nil {
		return &trace.Reply{Error: err.Error()}
	}
	return &trace.Reply{From: []netip.Addr{hop}}
}
