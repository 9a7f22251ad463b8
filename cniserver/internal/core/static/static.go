// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package static contains the steps of an ADD that asks for static addresses or virtual IPs, or that finds adopted ones.
//
// The node doesn't know the network's ranges, and the NAD is not trusted to define them. So the ADD puts its request
// into the pod's annotation, and the controller answers there. Before the pod gets a granted address of its own,
// the node asks the network whether another host uses it. Virtual IPs are not probed: one of the pods that share such
// an address is expected to answer.
package static

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// An ADD reads its pod after firstRead, and then at intervals that grow to longestRead.
	firstRead, longestRead = 10 * time.Millisecond, time.Second
)

// Steps implements the ADD's steps for static addresses. They do nothing for an attachment that has none.
type Steps struct {
	Attachments *state.Store
	Pods        *podapi.Reader
	Interfaces  Interfaces
	Prober      *probe.Prober
	// Timeout is how long the controller has to answer.
	Timeout time.Duration
}

// Interfaces is the part of podif.Interfaces that the steps use.
type Interfaces interface {
	WithLink(ctx context.Context, a *state.Add, do func(*dhcp.Link) error) error
}

// AwaitGrant waits until the controller answers the request for static addresses, and fails unless it grants them.
func (s *Steps) AwaitGrant(ctx context.Context, a *state.Add) error {
	if a.Static == nil {
		return nil
	}
	deadline := time.Now().Add(s.Timeout)
	for try := 0; ; try++ {
		if err := backoff.Sleep(ctx, backoff.Delay(firstRead, longestRead, try)); err != nil {
			return err
		}
		answer, err := s.readControllerAnswer(ctx, a)
		switch {
		case answer.Granted():
			a.Static = answer
			return nil
		case answer != nil:
			return podapi.StaticRejectionError(answer)
		case time.Now().After(deadline):
			return errors.Join(s.timeoutError(ctx, a), err)
		}
	}
}

// readControllerAnswer reads the request for static addresses from the pod's annotation. It returns nil until the controller has
// granted or rejected it.
func (s *Steps) readControllerAnswer(ctx context.Context, a *state.Add) (*podnet.Static, error) {
	pod, err := s.Pods.PodOf(ctx, a.Attachment)
	if pod == nil {
		return nil, err
	}
	a.ReadPod = pod
	e, _, err := s.Pods.Annotation().Entry(pod, a.NADKey)
	if !e.Static.SameRequest(a.Static) || !e.Static.Granted() && e.Static.Refusal == "" {
		return nil, err
	}
	return e.Static, nil
}

func (s *Steps) timeoutError(ctx context.Context, a *state.Add) error {
	// Remedy: Check that the controller is running.
	silence := fmt.Sprintf("the controller has not answered the request for %v within %v", describeRequest(a.Static), s.Timeout)
	problems, _, err := s.Pods.Problems(ctx, a)
	if problems != "" {
		return fmt.Errorf("%s; it has reported on the pod: %s", silence, problems)
	}
	return errors.Join(fmt.Errorf("%s: check that it runs, and that it is not older than the node daemon", silence), err)
}

func describeRequest(request *podnet.Static) string {
	if len(request.All()) == 0 {
		return "an appliance's privileges"
	}
	return fmt.Sprint(addrspan.Of(request.All()))
}

// Claim makes sure that no other host uses the attachment's static addresses, and stores in its record that the
// controller has granted them. The guest of a migration's target has them already.
func (s *Steps) Claim(ctx context.Context, a *state.Add) error {
	if err := s.resumeAdoption(ctx, a); err != nil {
		return err
	}
	if a.Static == nil {
		return nil
	}
	if len(a.Static.Addrs) > 0 && !a.Guest.Migrating {
		if err := s.Interfaces.WithLink(ctx, a, func(link *dhcp.Link) error { return s.probeForConflict(ctx, (*rawlink.Link)(link), a) }); err != nil {
			return err
		}
	}
	// Another pod may have asked at the same moment. If the API fails now, the controller still lets only one have it.
	if answer, _ := s.readControllerAnswer(ctx, a); answer != nil && !answer.Granted() {
		return podapi.StaticRejectionError(answer)
	}
	if own := a.StaticIPv6(); own.IsValid() && a.IPv6 != nil && !slices.Contains(a.IPv6.Addrs, own) {
		a.IPv6 = &state.IPv6{Mode: a.IPv6.Mode, Addrs: append([]netip.Prefix{own}, a.IPv6.Addrs...)}
	}
	return s.Attachments.Put(a.Key(), a.Attachment)
}

// CheckVirtualIPs rejects a virtual IP that the attachment's lease shows to be the gateway's or the DHCP server's address. A
// range that names no gateway may contain such an address. With the role Gateway, the gateway's address is allowed.
func (s *Steps) CheckVirtualIPs(_ context.Context, a *state.Add) error {
	for _, host := range []netip.Addr{a.Lease.Gateway, a.Lease.Server} {
		isGateway := host == a.Lease.Gateway
		if !a.IsVirtualIP(host) || isGateway && a.Static.Privileges().HasRole(podnet.RoleGateway) {
			continue
		}
		remedy := "it must not be in a static range"
		if isGateway {
			remedy += " that doesn't name it as its gateway; " + granttext.GatewayNeeds
		}
		// Remedy: Choose another virtual IP, or [allow the role `Gateway` in a NetworkGrant](../guides/appliances.md#make-a-firewall-the-gateway).
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("virtual IP %s is the address of the gateway or the DHCP server: %s", host, remedy))
	}
	return nil
}

// probeForConflict returns an error if another host uses one of the attachment's own addresses.
func (s *Steps) probeForConflict(ctx context.Context, link *rawlink.Link, a *state.Add) error {
	if err := awaitForwarding(ctx, link, a.Static.Grant.Gateway); err != nil {
		return err
	}
	for _, addr := range a.Static.Addrs {
		host, err := s.findOtherHost(ctx, link, a, addr)
		if err != nil {
			return err
		}
		if host != nil {
			// Remedy: Choose another static address, or take the address from the other host.
			return cnierr.Taken(cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("static address %s is in use on %s by the host with MAC address %s", addr, a.Segment(), host)))
		}
	}
	return nil
}

// findOtherHost returns the MAC address of another host that uses an address, or nil.
func (s *Steps) findOtherHost(ctx context.Context, link *rawlink.Link, a *state.Add, addr netip.Addr) (net.HardwareAddr, error) {
	about := neigh.Probe{Addr: addr, Owner: a.HardwareAddr(), LookUp: s.Prober.LookupOn(a.Segment())}
	return probe.DetectConflict(ctx, link, about, neigh.StaticAddress)
}

// awaitForwarding asks for the gateway, if there is one, because a new port may not forward at once. The gateway's answer
// shows that it does, and if the gateway is silent, the wait gives the port time.
func awaitForwarding(ctx context.Context, link *rawlink.Link, gateway netip.Addr) error {
	if !gateway.IsValid() {
		return nil
	}
	_, err := probe.Resolve(ctx, link, gateway)
	if errors.Is(err, neigh.ErrSilent) {
		return nil
	}
	return err
}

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
