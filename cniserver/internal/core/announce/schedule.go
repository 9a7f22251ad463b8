// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

const (
	// The time between two tries doubles from firstPause to longestPause.
	firstPause, longestPause = 20 * time.Millisecond, 30 * time.Second
	// maxTries ends the tries after about half an hour, because no frame is seen on an uplink that bypasses the kernel.
	maxTries = 70
	// declineTime is how long a guest's DHCP client gets to find out that another host has its new address (RFC 5227). An
	// earlier announcement would take that host's traffic. A station that has moved here has been asked for already.
	declineTime = 3 * time.Second
	// repeatInterval is ANNOUNCE_INTERVAL of RFC 5227. The repetition is left out if the frame budget has no spare turn for
	// it within longestRepeatDelay.
	repeatInterval, longestRepeatDelay = 2 * time.Second, 30 * time.Second
)

// announcement is the progress of announcing one address.
type announcement struct {
	portaddr.Address
	mac net.HardwareAddr
	// needsProbe says that an outside host may have the address: the node has leased it for a guest, and nobody has checked it.
	needsProbe bool
	// tries is maxTries when the address has been announced.
	tries int
	// silences counts the tries at which the guest did not answer for the address.
	silences int
	// due is the time of the next try.
	due time.Time
	// firstSent is when the first frame has left, or the zero Time. After it, only the repetition remains.
	firstSent time.Time
}

func (a announcement) frame() []byte { return ether.AnnouncementFrame(a.mac, a.Addr()) }

// pause returns the time between the next try and the one after it.
func (a announcement) pause() time.Duration { return backoff.Delay(firstPause, longestPause, a.tries) }

// dropped returns the announcement after a try whose frame was not seen to leave.
func (a announcement) dropped(sent time.Time) announcement {
	a.due = sent.Add(a.pause())
	a.tries++
	return a
}

// sent returns the announcement after its first frame has left.
func (a announcement) sent(now time.Time) announcement {
	a.firstSent = now
	return a.postponed(now)
}

// isRepetition reports whether the next frame is the second one.
func (a announcement) isRepetition() bool { return !a.firstSent.IsZero() }

// postponed returns the announcement with a later time for its repetition.
func (a announcement) postponed(now time.Time) announcement {
	a.due = now.Add(repeatInterval)
	return a
}

// unanswered returns the announcement after the guest was silent for its address. A first frame is tried again, because the guest
// may have yet to configure the address.
func (a announcement) unanswered(now time.Time) announcement {
	if a.isRepetition() {
		return a.finished()
	}
	a.tries++
	a.silences++
	return a.postponed(now)
}

// finished returns an announcement that needs no further try.
func (a announcement) finished() announcement {
	a.tries = maxTries
	return a
}

// isFinished reports whether the announcement gets no further try.
func (a announcement) isFinished() bool { return a.tries >= maxTries }

// schedule holds the announcements of one attachment, including the finished ones.
type schedule []announcement

// withAddresses returns the schedule for an attachment's present addresses. It forgets those that are no longer confirmed,
// since another host may use them before they come back.
func (s schedule) withAddresses(now time.Time, a state.Attachment, addrs portaddr.List) (next schedule) {
	for _, addr := range addrs {
		mac, err := net.ParseMAC(addr.MAC)
		if err != nil || !needsAnnouncement(addr, mac) {
			continue
		}
		n := announcement{Address: addr, mac: mac, due: now}
		n.needsProbe = addr.Source == portaddr.Lease && addr.MAC == a.MAC && a.AddressKind() == state.GuestOVN
		if addr.Source == portaddr.Lease && (a.GuestSetsIPv4() || addr.MAC != a.MAC) && !a.HasTakenOver(addr.MAC) {
			n.due = now.Add(declineTime)
		}
		if i := s.index(addr); i >= 0 {
			n = s[i]
			n.Address = addr
		}
		if n.isRepetition() && now.Sub(n.firstSent) > longestRepeatDelay {
			n = n.finished()
		}
		next = append(next, n)
	}
	return next
}

// needsAnnouncement reports whether the node announces an address. A virtual IP is announced by the member that takes it, and
// an IPv6 address that is derived from the MAC address can't have had another one.
func needsAnnouncement(addr portaddr.Address, mac net.HardwareAddr) bool {
	if addr.Phase != portaddr.Confirmed || addr.IsShared() {
		return false
	}
	ip := addr.Addr()
	return ip.Is4() || ip.IsGlobalUnicast() && !podif.IsEUI64(ip, mac)
}

// pending returns the unfinished announcements, the earliest first.
func (s schedule) pending() (pending []announcement) {
	for _, a := range s {
		if !a.isFinished() {
			pending = append(pending, a)
		}
	}
	slices.SortStableFunc(pending, func(a, b announcement) int { return a.due.Compare(b.due) })
	return pending
}

// record stores the outcome of a try, unless the attachment has lost the address meanwhile.
func (s schedule) record(outcome announcement) {
	if i := s.index(outcome.Address); i >= 0 {
		s[i] = outcome
	}
}

func (s schedule) index(addr portaddr.Address) int {
	return slices.IndexFunc(s, func(a announcement) bool { return a.MAC == addr.MAC && a.Addr() == addr.Addr() })
}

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
	case next.needsProbe && n.prober.AskForRivalOnUplinks(ctx, a, next.mac, next.Addr()).Answer == probe.Yes:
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
