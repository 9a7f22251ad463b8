// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// refusal returns the error for a decision to fail.
func (q *inquiry) refusal(ctx context.Context, d newaddress.Decision) error {
	f := q.facts
	switch d.Reason {
	case newaddress.OutOfTime:
		if f.Flows.Reads == 0 {
			return ctx.Err()
		}
		return notAllowedError(f, ctx.Err())
	case newaddress.OutsideSubnet, newaddress.AddressOfRouter, newaddress.WrongMask:
		offer := evidence.RejectedOffer{Address: f.Addr, Router: f.Router}
		return leases.WithRejectedOffer(offer, scopeError(f, d.Reason, q.add.Node, q.a.Segment().IsLayer3))
	case newaddress.HostHasMAC:
		// Remedy: Give the pod or VM another MAC address. If the other host is the original of a copied VM, stop that.
		err := cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("MAC address %s is in use by a running host with the address %s on %s", f.MAC, f.Addr.Addr(), q.a.Segment()))
		return cnierr.Taken(cnierr.WithReason(podevent.MACAddressInUse, err))
	case newaddress.HostHasAddress:
		conflict := q.conflict()
		if node := q.s.nodeWith(ctx, conflict.Addr); node != "" {
			conflict.Reserved, conflict.Problem = true, fmt.Sprintf("%s: node %s has it", conflict.Addr, node)
		}
		return inUseError(conflict)
	case newaddress.Unprobed:
		// Remedy: Check Open vSwitch on the pod's node, and that the node can reach its VLAN and the API server.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("can't check whether another host has address %s: %w", f.Addr.Addr(), cmp.Or(f.Host.Err, q.hostErr)))
	case newaddress.Dropped:
		return q.s.ovn.explain(ctx, q.add, notAllowedError(f, context.DeadlineExceeded))
	case newaddress.Unreadable:
		// Remedy: Check that the node can reach the API server.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("can't read whether the controller lets the pod use address %s: %w", f.Addr.Addr(), f.Report.Err))
	}
	return inUseError(q.conflict())
}

// conflict describes who has the address.
func (q *inquiry) conflict() *conflicts.Error {
	conflict := &conflicts.Error{Addr: q.facts.Addr.Addr(), Server: q.facts.Server, Started: q.started}
	if rejection := q.facts.Report.Rejection; rejection != nil {
		conflict.Problem, conflict.Reserved = rejection.Text, rejection.Reserved
	} else {
		conflict.Host = q.facts.Host.MAC
	}
	return conflict
}

// scopeError is the error for an address that doesn't fit an overlay.
func scopeError(f newaddress.Facts, why newaddress.Reason, node string, isLayer3 bool) error {
	subnet := f.Router.Masked()
	switch {
	case why == newaddress.AddressOfRouter:
		return fmt.Errorf("DHCP server %s offers %s, which is the address of the network's router: remove it from the server's pool", f.Server, f.Router.Addr())
	case why == newaddress.WrongMask:
		// Remedy: Give the DHCP server's scope the netmask of the network's subnet. dnsmasq needs it in `dhcp-range`.
		return fmt.Errorf("DHCP server %s offers the netmask %s (%s), but subnet %s has %s: correct the netmask of the server's scope", f.Server, netmask(f.Addr), f.Addr, subnet, netmask(subnet))
	case isLayer3:
		// Remedy: Give the DHCP server [a scope for each node's subnet](../guides/layer3.md#create-the-scopes), with that subnet's netmask. dnsmasq needs it in `dhcp-range`.
		return fmt.Errorf("DHCP server %s offers %s, which is outside the subnet of node %s, %s: give the server a separate scope for that subnet, with the netmask %s", f.Server, f.Addr.Addr(), node, subnet, netmask(subnet))
	}
	return fmt.Errorf("DHCP server %s offers %s, which is outside the network's subnet %s: give the server a separate scope for that subnet, with the netmask %s", f.Server, f.Addr.Addr(), subnet, netmask(subnet))
}

func netmask(p netip.Prefix) net.IP { return net.IP(net.CIDRMask(p.Bits(), 32)) }

func inUseError(conflict *conflicts.Error) error {
	return cnierr.WithReason(podevent.AddressInUse, conflict)
}

// notAllowedError is the error of a wait for OVN's flows that has ended.
func notAllowedError(f newaddress.Facts, ended error) error {
	if f.Flows.Err != nil {
		// Remedy: Check ovs-vswitchd and ovn-controller on the pod's node.
		return fmt.Errorf("can't see that OVN lets the pod use address %s: %v: %w", f.Addr.Addr(), f.Flows.Err, ended)
	}
	// Remedy: Run `kubectl ovn-dhcp trace` for the pod, to see whether the controller or a part of OVN has failed.
	return cnierr.WithReason(podevent.PortOutOfDate, fmt.Errorf("OVN does not let the pod use address %s yet: %w", f.Addr.Addr(), ended))
}

// portRejectionError is the error of an ADD whose MAC address, DHCP client identifier or node the controller rejects.
func portRejectionError(rejection *podapi.Rejection) error {
	if rejection.Node != "" {
		// Remedy: [Add or correct the node's subnet](../guides/layer3.md#add-or-remove-a-node), or keep the pod off that node.
		err := cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("the pod needs a subnet on its node; %w: %s", ErrReportedOnPod, podnet.Printable(rejection.Text)))
		return cnierr.WithReason(podevent.NoNodeSubnet, err)
	}
	code := uint(types.ErrTryAgainLater) // The other pod may end.
	if rejection.Holder == (podevent.Holder{}) {
		code = types.ErrInvalidNetworkConfig
	}
	// Remedy: Change or remove `mac` in the pod's annotation `k8s.v1.cni.cncf.io/networks`, or `macAddress` in the VM.
	err := cnierr.WithCode(code, fmt.Errorf("the pod needs a MAC address of its own; %w: %s", ErrReportedOnPod, podnet.Printable(rejection.Text)))
	if rejection.ClientID != "" {
		// Remedy: Use `fromArg` in the NAD's `ipam.provide` to give each pod its own DHCP client identifier.
		err = cnierr.WithCode(code, fmt.Errorf("the pod needs a DHCP client identifier of its own; %w: %s", ErrReportedOnPod, podnet.Printable(rejection.Text)))
	}
	return cnierr.Taken(cnierr.WithReason(podevent.ParseProblem(rejection.Text).Reason, err))
}
