// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"bytes"
	"context"
	"errors"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// This file has the steps that check an address before the node publishes it.

// Each port through which the node probes makes Open vSwitch revalidate its flows, so only a few are created at a time.
const nodePortsAtOnce, longestNodePortTurn = 8, time.Second

// CheckChosenMAC fails an ADD whose pod asks for the MAC address of a running DHCP client. The guest of a migration's target is such
// a client, and so is the older sandbox whose lease the ADD has taken over.
func (s *Attacher) CheckChosenMAC(ctx context.Context, a *state.Add) error {
	isOwn := s.pods.HasDerivedMAC(a.Attachment) || a.IsMigrationTarget() || a.Lease.Addr.IsValid()
	a.IsMACChosen = !isOwn && a.Segment().HasOutsideHosts() && a.HasIPv4() && !a.StaticOnly
	if !a.IsMACChosen {
		return nil
	}
	return s.checkMAC(ctx, s.inquiryOfAdd(newaddress.BeforePort, a, dhcp.Lease{}))
}

// checkMAC asks from the node's own port, because a frame from the MAC address would divert the other host's traffic.
func (s *Attacher) checkMAC(ctx context.Context, q *inquiry) error {
	q.facts.NeedsProbe = q.add.IsMACChosen && q.facts.Addr.Addr() != q.add.FreeOfMAC || q.facts.Stage == newaddress.BeforePort
	if err := s.carryOut(ctx, q, q.decideOnNodePort(ctx)); err != nil {
		return err
	}
	if q.facts.Host.MAC == nil {
		q.add.FreeOfMAC = q.facts.Addr.Addr()
	}
	return nil
}

// acquireLease gets the ADD's lease, and checks each offer before it is requested.
//
// The probe for the offered address leaves just before the REQUEST. So the ACK shows that the network has had the time to deliver a
// reply, and the probe needs no further frame. Repeating messages that are only queued would use up the frame budget, and so delay
// the ADDs whose messages are lost.
func (s *Attacher) acquireLease(ctx context.Context, a *state.Add) error {
	a.Inherited = a.Lease.Addr.Addr()
	var early *probe.Replies
	hadReply := false // whether a host has lately replied for the offered address
	closeEarly := func() {
		if sent := early; sent != nil {
			s.closing.Go(func() { _ = sent.Close() })
		}
		early = nil
	}
	a.CheckOffer = func(offer dhcp.Lease) error {
		closeEarly()
		if err := s.checkMAC(ctx, s.inquiryOfAdd(newaddress.Offered, a, offer)); err != nil {
			return err
		}
		hadReply = s.hosts.Replier(a.Segment(), offer.Addr.Addr()) != nil
		early = s.sendEarlyProbe(ctx, a, offer)
		return nil
	}
	defer closeEarly()
	if err := s.declines.Explain(a, s.leases.Acquire(s.ovn.allowForLag(ctx), a)); err != nil {
		return errors.Join(err, s.forgetOfferInUse(context.WithoutCancel(ctx), a, hadReply, early))
	}
	if early != nil && early.Addr == a.Lease.Addr.Addr() && early.Await(ctx, probePolicy(a).WaitAfterNextHop) == nil {
		a.Probe = state.AddressProbe{IsSent: true, HasReply: early.Replier != nil}
		s.hosts.SetReplier(a.Segment(), early.Addr, early.Replier)
	}
	return nil
}

// forgetOfferInUse keeps a failed ADD from releasing an offer for which a host has replied. The RELEASE would come from that host's
// address, and take its traffic. early may be nil.
func (s *Attacher) forgetOfferInUse(ctx context.Context, a *state.Add, hadReply bool, early *probe.Replies) error {
	hasReply := early != nil && early.Await(ctx, neigh.QuickCheck.WaitAfterNextHop) == nil && early.Replier != nil
	if !hadReply && !hasReply {
		return nil
	}
	return s.leases.Forget(ctx, a.Key())
}

// sendEarlyProbe returns nil if the probe is left to ProbeAddress.
func (s *Attacher) sendEarlyProbe(ctx context.Context, a *state.Add, offer dhcp.Lease) *probe.Replies {
	if !needsProbe(a, offer) || s.needsNodePort(a, offer) {
		return nil
	}
	link, _, err := s.links.AsWorkload(a.Attachment, rawlink.Options{})
	if err != nil {
		return nil
	}
	replies := &probe.Replies{Link: link, Addr: offer.Addr.Addr(), Ignores: s.isNoRival(a.Attachment)}
	if err := replies.SendProbe(ctx); err != nil {
		s.closing.Go(func() { _ = link.Close() })
		return nil
	}
	return replies
}

// ProbeAddress checks the ADD's new lease. It must run before the node starts to watch a guest's port, because the watcher would
// mistake the probes for the guest's frames.
func (s *Attacher) ProbeAddress(ctx context.Context, a *state.Add) error {
	if !leases.HasNewLease(a) {
		return nil
	}
	q := s.inquiryOfAdd(newaddress.Leased, a, a.Lease)
	q.facts.NeedsProbe = needsProbe(a, a.Lease)
	q.policy = probePolicy(a)
	if a.Probe.IsSent && !a.Probe.HasReply {
		q.facts.Host.At = time.Now()
	}
	hadReply := s.hosts.Replier(a.Segment(), a.Lease.Addr.Addr()) != nil
	var d newaddress.Decision
	if s.needsNodePort(a, a.Lease) {
		d = q.decideOnNodePort(ctx)
	} else {
		d = q.decideOn(ctx, s.withOwnPort)
	}
	a.Probe = state.AddressProbe{IsSent: q.facts.NeedsProbe, HasReply: q.facts.Host.HasReply, Host: q.facts.Host.MAC}
	err := s.carryOut(ctx, q, d)
	if err != nil && (hadReply || q.facts.Host.HasReply) {
		// The ADD may have ended before its DECLINE. A RELEASE would come from the other host's address, and take its traffic.
		return errors.Join(err, s.leases.Forget(context.WithoutCancel(ctx), a.Key()))
	}
	return err
}

// IsLaterLeaseInUse is dhcp.KeeperConfig.IsInUse. It checks the new address of a workload whose ADD is over.
func (s *Attacher) IsLaterLeaseInUse(ctx context.Context, key string, lease dhcp.Lease) (bool, error) {
	a, _ := s.attachments.Get(key)
	if !a.IsLive() || !a.Segment().HasOutsideHosts() {
		return false, nil
	}
	q := s.newInquiry(newaddress.Leased, a, lease)
	q.facts.NeedsProbe, q.facts.MayDecline = true, true
	q.policy = neigh.NewLease4 // No ADD waits for this probe, and a single one through a new port can be lost or late.
	switch d := q.decideOnNodePort(ctx); {
	case d.Outcome == newaddress.Decline:
		s.noteDecline(ctx, a, lease, q.conflict())
		return true, nil
	case d.Outcome == newaddress.Fail && q.facts.Host.MayBePresent():
		return false, q.refusal(ctx, d)
	}
	return false, nil // A probe that can't be sent must not keep a running workload without an address.
}

// needsProbe reports whether an ADD probes for a leased address. On an overlay the controller knows all hosts, so only a VM needs
// that, and only if the node can't replace its lease later.
func needsProbe(a *state.Add, lease dhcp.Lease) bool {
	isNew := lease.Addr.Addr() != a.Inherited && !a.IsMigrationTarget()
	return isNew && (a.Segment().HasOutsideHosts() || a.IsVM() && !mayDeclineLater(a))
}

// needsNodePort reports whether the workload's own port won't do for a probe. OVN drops that once a pod's port has any address. And
// a host that has replied is asked from outside of OVN, which before 24.03.7 answers even a unicast for a port that is being removed.
// The ACK for a guest that OVN answers comes through the node's port, so it doesn't show that the guest's port has passed a probe.
func (s *Attacher) needsNodePort(a *state.Add, lease dhcp.Lease) bool {
	isPinned := !a.IsVM() && (a.Inherited.IsValid() || len(a.Static.VirtualIPs()) > 0)
	hasReplier := a.Segment().HasOutsideHosts() && s.hosts.Replier(a.Segment(), lease.Addr.Addr()) != nil
	return a.IsPassthrough() || a.OVNAnswersGuest() || isPinned || hasReplier
}

func probePolicy(a *state.Add) neigh.Policy {
	if a.IsVM() && !mayDeclineLater(a) {
		return neigh.GuestCheck
	}
	return neigh.QuickCheck
}

func mayDeclineLater(a *state.Add) bool {
	return a.WatchesPort() && leases.MayDeclineAfterAdd(a.Attachment)
}

// isNoRival returns the test for replies that say nothing against an attachment's use of an address.
func (s *Attacher) isNoRival(a state.Attachment) func(net.HardwareAddr) bool {
	return func(mac net.HardwareAddr) bool {
		return bytes.Equal(mac, a.HardwareAddr()) || s.hosts.IsProxy(a.Segment(), mac)
	}
}

// linkOpener calls do with a link to an attachment's network.
type linkOpener func(ctx context.Context, a state.Attachment, do func(*dhcp.Link) error) error

func (s *Attacher) withOwnPort(_ context.Context, a state.Attachment, do func(*dhcp.Link) error) error {
	link, _, err := s.links.AsWorkload(a, rawlink.Options{})
	if err != nil {
		return err
	}
	defer s.closing.Go(func() { _ = link.Close() }) // Closing the socket takes longer than a probe.
	return do((*dhcp.Link)(link))
}

// withNodePort uses another port than the attachment's DHCP client, which may be holding its own.
func (s *Attacher) withNodePort(ctx context.Context, a state.Attachment, do func(*dhcp.Link) error) error {
	done := s.nodePorts.Wait(ctx, a.Segment())
	defer done()
	return s.links.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName+" probe"), do)
}
