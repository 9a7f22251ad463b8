// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// informTimeout is how long DHCP servers have to answer a DHCPINFORM.
const informTimeout = 3 * time.Second

// sendInform sends a DHCPINFORM from the pod's interface, and returns the servers that answer.
func sendInform(ctx context.Context, a state.Attachment, lease dhcp.Lease) *evidence.Reply {
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), informTimeout)
	defer cancel()
	servers, err := dhcp.Inform(ctx, a.Netns, a.IfName, lease)
	switch {
	case len(servers) > 0:
		return &evidence.Reply{From: servers}
	case err != nil:
		return unsent(err)
	}
	reply := &evidence.Reply{Error: "no DHCP server answers"}
	if lease.Addr.Contains(lease.Server) { // Some servers never answer a DHCPINFORM that comes through a relay.
		reply.SilentServer = lease.Server
	}
	return reply
}

// pingNextHop sends ICMP echo requests through the pod's kernel, from the leased address to the next hop.
func pingNextHop(ctx context.Context, a state.Attachment, lease dhcp.Lease, hop netip.Addr) *evidence.Reply {
	switch err := probe.PingFromPod(ctx, a, lease.Addr.Addr(), hop); {
	case errors.Is(err, rawlink.ErrNoAnswer):
		return &evidence.Reply{Error: err.Error()}
	case err != nil:
		return unsent(err)
	}
	return &evidence.Reply{From: []netip.Addr{hop}}
}

// unsent returns the result of a request that could not be sent.
func unsent(err error) *evidence.Reply {
	return &evidence.Reply{Error: err.Error(), Unsent: cmp.Or(obstacleInPod(err), assess.UnsentOther)}
}

// obstacleInPod returns the value of Reply.Unsent for an error of the pod's kernel, or "" for any other error.
func obstacleInPod(err error) string {
	errno, _ := errors.AsType[syscall.Errno](err)
	op, isOp := errors.AsType[*net.OpError](err)
	switch errno {
	case syscall.EPERM:
		if isOp && op.Op == "write" { // Netfilter has dropped the packet. Other calls fail like this for lack of a capability.
			return assess.UnsentFirewall
		}
	case syscall.ENETUNREACH, syscall.EHOSTUNREACH:
		return assess.UnsentRoute
	case syscall.EADDRNOTAVAIL:
		return assess.UnsentAddress
	case syscall.ENETDOWN, syscall.ENODEV, syscall.ENXIO:
		return assess.UnsentInterface
	}
	return ""
}
