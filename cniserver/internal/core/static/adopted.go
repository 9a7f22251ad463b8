// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package static

import (
	"context"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// resumeAdoption reads which addresses a VM may adopt, and which ones it has adopted before. The controller has written
// that before it created the port. Another host may have taken such an address while the VM was stopped, so it is probed
// like a static one.
func (s *Steps) resumeAdoption(ctx context.Context, a *state.Add) error {
	if !a.IsVM() {
		return nil
	}
	pod, _ := s.Pods.PodOf(ctx, a.Attachment)
	a.ReadPod = pod
	if pod == nil {
		return nil // if the API has failed, the watch of the pod brings the grants later
	}
	e, _, _ := s.Pods.Annotation().Entry(pod, a.NADKey) // an unreadable entry counts as none
	a.SetAdoption(e.Adoption)
	if len(a.Adoption.Addrs()) == 0 || a.IsMigrationTarget() || a.Segment().IsRouted() {
		return nil
	}
	return s.Interfaces.WithLink(ctx, a, func(link *dhcp.Link) error { return s.probeAdopted(ctx, (*rawlink.Link)(link), a) })
}

// probeAdopted returns an error if another host uses one of the VM's adopted addresses.
func (s *Steps) probeAdopted(ctx context.Context, link *rawlink.Link, a *state.Add) error {
	first, _ := state.AdoptedIPv4(a.Adoption)
	if err := awaitForwarding(ctx, link, first.Gateway); err != nil {
		return err
	}
	for _, prefix := range a.Adoption.Addrs() {
		addr := prefix.Addr()
		host, err := s.findOtherHost(ctx, link, a, addr)
		if err != nil {
			return err
		}
		if host != nil {
			// Error: adopted address … is in use on … by the host with MAC address …
			// Remedy: If the VM is a copy of the host that uses the address, stop the original. To give the VM another address, stop it, run `kubectl ovn-dhcp
			// release ADDRESS`, and change the address in the guest.
			return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf(
				"adopted address %s is in use on %s by the host with MAC address %s: if the VM is a copy of that host, stop the original; otherwise stop the VM and run kubectl ovn-dhcp release %s", addr, a.Segment(), host, addr))
		}
	}
	return nil
}
