// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// This file has the steps in which an ADD waits for the controller and OVN to accept its addresses.

// inquiryOfAdd is newInquiry for a step of an ADD.
func (s *Attacher) inquiryOfAdd(stage newaddress.Stage, a *state.Add, lease dhcp.Lease) *inquiry {
	q := s.newInquiry(stage, a.Attachment, lease)
	q.add, q.started = a, a.Started
	q.facts.MayDecline = leases.MayDecline(a)
	q.facts.Host.HasReply, q.facts.Host.MAC = a.Probe.HasReply, a.Probe.Host
	if router, ok := topology.RouterOf(a.Conf, a.Node); ok {
		q.facts.Router = router.Gateway
	}
	q.facts.Declined = a.Declined
	if stage == newaddress.Published {
		q.facts.Since = a.Published
	}
	q.facts.Node.InstallTime = a.Installed.Sub(a.Started)
	return q
}

// unlessPortRejected wraps a step that waits for the controller, so that it fails as soon as the controller rejects the
// MAC address, the DHCP client identifier or the node, without which there is no port.
func (s *Attacher) unlessPortRejected(step func(context.Context, *state.Add) error) func(context.Context, *state.Add) error {
	return func(ctx context.Context, a *state.Add) error {
		q := s.inquiryOfAdd(newaddress.AwaitingPort, a, dhcp.Lease{})
		q.facts.MayDecline = false
		q.wanted = podevent.Fact{MAC: a.HardwareAddr().String(), Node: a.Node}
		if !a.IsVM() { // A guest gets its port in any case, and can then try another identifier.
			q.wanted.ClientID = clientIDOf(a.ClientID, a.HardwareAddr())
		}
		ctx, cancel := context.WithCancel(ctx)
		var d newaddress.Decision
		var watching panics.Group
		watching.Go(func() {
			if d = q.decide(ctx); d.Outcome == newaddress.Fail {
				cancel()
			}
		})
		err := func() error {
			defer cancel()
			return step(ctx, a)
		}()
		watching.Wait()
		if err != nil && d.Reason == newaddress.Rejected {
			return portRejectionError(q.facts.Report.Rejection)
		}
		return err
	}
}

// awaitAddressUsable waits until OVN lets the pod send from its address, and announces it, so that the network works when
// the pod starts.
func (s *Attacher) awaitAddressUsable(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if a.IsVM() {
		return s.awaitAddressOfGuest(ctx, a)
	}
	way, err := netns.ReachabilityTarget(a.Attachment, a.Lease)
	if err != nil {
		return err
	}
	link, err := s.interfaces.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return err
	}
	defer s.closing.Go(func() { _ = link.Close() }) // Closing the socket takes longer than the rest of this function.
	q := s.inquiryOfAdd(newaddress.Published, a, way)
	q.link = link
	q.facts.NeedsFlows = true
	q.facts.Gateway = hopOnRoutedSubnet(way)
	if err := s.carryOut(ctx, q, q.decide(ctx)); err != nil {
		return err
	}
	a.NextHopAnswered = q.facts.NextHop.HasAnswered
	if !a.NextHopAnswered {
		return s.announcer.AnnounceUntilSeen(ctx, a, link)
	}
	s.ovn.noteProgress()
	if q.hop.Addr.Is6() { // The kernel has the router's MAC address from its advertisement.
		return s.announcer.AnnounceOnce(ctx, a, link)
	}
	return errors.Join(s.announcer.AnnounceOnce(ctx, a, link), s.interfaces.SetNeighbor(a, netns, q.hop.Addr, q.hop.MAC))
}

// hopOnRoutedSubnet returns the host that probe.AwaitNextHop asks for a lease, or the zero Addr if the subnet has no gateway.
func hopOnRoutedSubnet(way dhcp.Lease) netip.Addr {
	hop := way.NextHop()
	if hop == way.Server && !way.Gateway.IsValid() {
		return netip.Addr{}
	}
	return hop
}

// awaitAddressOfGuest is awaitAddressUsable for a VM. A guest that sets its own address is left to confirmguest.go, and the port of
// a guest which runs elsewhere gets its addresses with the migration.
func (s *Attacher) awaitAddressOfGuest(ctx context.Context, a *state.Add) error {
	s.announcer.PlanForVM(a)
	lease := a.Lease
	if !a.HasIPv4() {
		lease = dhcp.Lease{Addr: a.StaticIPv6()}
	}
	q := s.inquiryOfAdd(newaddress.Published, a, lease)
	q.facts.NeedsFlows = lease.Addr.IsValid() && !a.GuestSetsIPv4() && !a.IsMigrationTarget() && !a.Guest.Absent
	q.facts.MayDeclineLater = mayDeclineLater(a)
	hasOwnClientID := len(lease.ClientID) == 0 || hex.EncodeToString(lease.ClientID) == clientIDOf(a.ClientID, a.HardwareAddr())
	q.facts.IsChosenByClientID = q.facts.MayDeclineLater && !hasOwnClientID
	return s.carryOut(ctx, q, q.decide(ctx))
}

// carryOut acts on a decision during an ADD. After a DECLINE, its error makes conflicts.Retry roll the ADD back and begin again.
func (s *Attacher) carryOut(ctx context.Context, q *inquiry, d newaddress.Decision) error {
	a := q.add
	switch d.Outcome {
	case newaddress.Fail:
		return q.refusal(ctx, d)
	case newaddress.Decline:
		conflict := q.conflict()
		withLink := s.withOwnPort
		if a.IsPassthrough() || a.OVNAnswersGuest() { // OVN doesn't forward the DHCP messages of a guest that it answers.
			withLink = s.withNodePort
		}
		if err := withLink(ctx, a.Attachment, func(link *dhcp.Link) error { return s.leases.Decline(ctx, a, link) }); err != nil {
			return errors.Join(inUseError(conflict), err)
		}
		conflict.Declined = true
		s.noteDecline(ctx, a.Attachment, a.Lease, conflict)
		return inUseError(conflict)
	case newaddress.StartUnconfirmed:
		a.Unconfirmed = state.Unconfirmed{Addr: q.facts.Addr.Addr(), Since: time.Now(), NextHop: q.facts.Gateway, IsDropped: d.Reason == newaddress.Dropped}
		s.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.AddressUnconfirmed,
			fmt.Sprintf("network %s: the pod starts, although %s", a.Network, a.Unconfirmed))
	}
	return nil
}

func (s *Attacher) noteDecline(ctx context.Context, a state.Attachment, lease dhcp.Lease, conflict *conflicts.Error) {
	s.log.Warn("the DHCP server has leased an address that another host has; declining it",
		"pod", a.Namespace+"/"+a.Pod, "address", conflict.Addr, "server", conflict.Server, "reason", conflict.Error())
	s.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressDeclined, fmt.Sprintf("network %s: declined the lease, because %v", a.Network, conflict))
	s.declines.Add(a, lease, conflict)
	if conflict.Host != nil {
		s.hosts.AddDecline(a.Segment(), conflict.Host, conflict.Addr)
	}
}
