// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// An adopted address or a station can fail over to another VM before this node learns of it. A frame in the name of the previous
// holder would then take the traffic back. So the guest is asked before each frame that the schedule has delayed.

// mayHaveMoved reports whether the guest has to be asked before an announcement's next frame.
func (a announcement) mayHaveMoved(nic state.Attachment) bool {
	if isStation := a.MAC != nic.MAC; isStation {
		return a.isRepetition() || !nic.HasTakenOver(a.MAC)
	}
	return a.Source == portaddr.Adopted && a.isRepetition()
}

// withoutMoved returns the announcements that may be sent now, and records the outcome of the others.
func (n *Announcer) withoutMoved(ctx context.Context, a state.Attachment, due []announcement) (kept []announcement) {
	answers := make([]probe.Answer, len(due))
	var asking panics.Group
	for i, announcement := range due {
		asking.Go(func() { answers[i] = n.isStillTrue(ctx, a, announcement) })
	}
	asking.Wait()
	for i, announcement := range due {
		announcement.needsProbe = false
		switch answers[i] {
		case probe.Yes:
			kept = append(kept, announcement)
		case probe.No:
			n.record(a.Key(), announcement.finished())
		case probe.Unknown:
			n.record(a.Key(), announcement.unanswered(time.Now()))
		}
	}
	return kept
}

// isStillTrue says whether an announcement's addresses belong together. In audit mode, the workload may have put the IP address
// on a device with another MAC address.
func (n *Announcer) isStillTrue(ctx context.Context, a state.Attachment, next announcement) probe.Answer {
	switch {
	case next.needsProbe && n.prober.AskForRivalUnheard(ctx, a, next.mac, next.Addr()).Answer == probe.Yes:
		return probe.No
	case a.IsAudited():
		return n.prober.AskPairing(ctx, a, next.mac, next.Prefix)
	case next.mayHaveMoved(a) && !n.guestHas(ctx, a, next):
		return probe.Unknown
	}
	return probe.Yes
}

// silencesBeforeProbe is after how many unanswered questions a guest must have finished checking its address.
const silencesBeforeProbe = 5

// guestHas reports whether a guest answers for an address. Only an ARP probe passes every reverse path filter, but a guest that
// is still checking the address would mistake that for a conflict (RFC 5227, 2.1.1). So it comes last.
func (n *Announcer) guestHas(ctx context.Context, a state.Attachment, next announcement) bool {
	addr := next.Prefix
	repliesTo := func(sender netip.Addr) bool {
		return n.prober.GuestReplies(ctx, probe.Path{Interface: a.HostIfName, SenderIP: sender}, addr.Addr(), neigh.GuestAnnouncement)
	}
	if addr.Addr().Is6() || next.silences >= silencesBeforeProbe {
		return repliesTo(netip.Addr{})
	}
	if sender, ok := probe.OnLinkSender(addr); ok && repliesTo(sender) {
		return true
	}
	return repliesTo(probe.OffLinkSender())
}
