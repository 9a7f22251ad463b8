// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// Port is a guest's port.
type Port struct {
	// Key is the caller's name for the port.
	Key string
	// Interface is the host's end of the port, in the process's network namespace: a
	// veth, or a VF's representor.
	Interface string
	// MAC is the guest's MAC address.
	MAC net.HardwareAddr
	// IPv6 says that the guest may have IPv6. Other hosts' advertisements are then watched, too.
	IPv6 bool
	// OnlyVirtualMAC says that nothing is of interest but frames from virtual MAC addresses of VRRP, and the
	// packets that Sources asks for.
	OnlyVirtualMAC bool
	// FurtherMACs are other MAC addresses that the guest may send from. Their frames are ignored.
	FurtherMACs []net.HardwareAddr
	// Sources, unless it is nil, returns the addresses that the guest is expected to send from now. Packets from other
	// addresses are reported as Forwarded, but only in the families that the result has. It is called every few seconds,
	// and before such a report.
	Sources func() []netip.Prefix
	// HearsClients says that the guest may have stations, whose first messages are reported as NewClient.
	HearsClients bool
	// IsStation says that MAC is that of a station. The frames from all other MAC addresses are ignored.
	IsStation bool
	// IgnoresOtherClients says that the guest may serve or relay DHCP. Its messages about other clients are ignored, so that
	// they don't use up the quota of its own.
	IgnoresOtherClients bool
	// ReportsUnicast says that a Request which was not broadcast is followed by Unicast.
	ReportsUnicast bool

	// stations are the MAC addresses of the last Watcher.SetStations. portSocket.mu guards them.
	stations []net.HardwareAddr
	// probed are the addresses that the guest has probed lately. A change needs portSocket.mu.
	probed []probedAddress
}

func (p Port) check() error {
	if p.Key == "" || p.Interface == "" {
		return errors.New("port without key or interface")
	}
	if len(p.MAC) != 6 || p.MAC[0]&1 != 0 {
		return fmt.Errorf("port %s: %q is not a unicast Ethernet address", p.Key, p.MAC)
	}
	for _, mac := range p.FurtherMACs {
		if len(mac) != 6 {
			return fmt.Errorf("port %s: %q is not an Ethernet address", p.Key, mac)
		}
	}
	return nil
}

const (
	// quotaRate and quotaBurst limit the frames of each class of a port, per second and at once. A
	// guest needs far fewer for its own address, and the node can easily afford them.
	quotaRate  = 20
	quotaBurst = 50
	// mutedFor is how long the filter blocks a kind of frames that has exceeded its rate limit.
	mutedFor = time.Second
	// missedFor is how long the guest's duplicate address probes don't count after answers to them may have been
	// missed. It is longer than mutedFor, and longer than frames wait to be read.
	missedFor = 2 * time.Second
	// goneInterval is how often to check whether an interface that went down is gone.
	goneInterval = time.Second
	// frameSize is large enough for any DHCP message that Ethernet carries.
	frameSize = 2048
)

// watchedPort is the state of a port that is being watched. Only its socket's goroutine uses it, except where a field says otherwise.
type watchedPort struct {
	Port
	socket *portSocket
	report func(Sighting)
	// stopSampling is nil unless the port's Sources are being sampled. Watcher.mu guards it.
	stopSampling func()
	listener     frameInterpreter
	quotas       map[frameClass]*rate.Limiter
	// enabled holds the classes that the filter lets pass. muted maps each temporarily blocked class to the time when
	// it is enabled again. A change of enabled needs portSocket.mu.
	enabled   frameClass
	muted     map[frameClass]time.Time
	discarded uint64
	// hasMissedMessages says that noteMissedMessages has been called.
	hasMissedMessages bool
	// missed is when answers to the guest's duplicate address probes may last have been missed.
	missed time.Time
	// announcementsResumed is when the filter last stopped blocking announcements.
	announcementsResumed time.Time
	forwarding           sampler.Forwarding
}

func newWatchedPort(p Port) *watchedPort {
	enabled := allClasses
	if !p.IPv6 {
		enabled &^= announcements | dadAnswers
	}
	if p.OnlyVirtualMAC {
		enabled = virtualMACs
	}
	if p.IsStation {
		enabled = stationClasses
	}
	t := &watchedPort{Port: p, enabled: enabled, listener: frameInterpreter{mac: p.MAC, further: p.FurtherMACs}, muted: map[frameClass]time.Time{}, quotas: map[frameClass]*rate.Limiter{}}
	t.listener.hearsClients = p.HearsClients
	for c := frameClass(1); c < allClasses; c <<= 1 {
		t.quotas[c] = rate.NewLimiter(quotaRate, quotaBurst)
	}
	return t
}

// takeFrame reports what a frame of class c means.
func (t *watchedPort) takeFrame(now time.Time, c frameClass, frame []byte, toGuest bool) error {
	if t.enabled&c == 0 || !t.quotas[c].AllowN(now, 1) {
		t.discarded++
		if c == dadAnswers {
			t.reportMissedDADAnswers(now)
			return errors.Join(t.mute(now, c), t.mute(now, announcements)) // The filter for announcements passes these too.
		}
		if c == messages {
			t.noteMissedMessages(now)
		}
		return t.mute(now, c)
	}
	if c == messages && overridesServer(frame) {
		t.report(ServerOverride{})
	}
	seen := t.listener.interpretFrame(now, frame, toGuest)
	var err error
	switch s := seen.(type) {
	case nil:
		return nil
	case ARP:
		t.forwarding.NoteClaim(s.Sender)
	case Neighbor:
		t.forwarding.NoteClaim(s.Addr)
		if s.Tentative && t.IPv6 {
			var isCertain bool
			isCertain, err = t.awaitDADAnswer(now, s.Addr)
			s.Unverified = !isCertain
			seen = s
		}
	}
	t.report(seen)
	if _, ok := seen.(Request); ok && t.ReportsUnicast && isUnicast(frame) {
		t.report(Unicast{})
	}
	return err
}

// reportMissedDADAnswers records and reports that answers to the guest's duplicate address probes may have been missed.
func (t *watchedPort) reportMissedDADAnswers(now time.Time) {
	t.missed = now
	t.report(Taken{})
}

// noteBufferOverflow records that the receive buffer overflowed while frames of class c were queued. The guest may have
// used that to hide a message, unless other hosts have filled the buffer.
func (t *watchedPort) noteBufferOverflow(now time.Time, c frameClass) {
	t.reportMissedDADAnswers(now)
	if c != announcements && c != dadAnswers {
		t.noteMissedMessages(now)
	}
}

// noteMissedMessages records that the guest may have sent any message unseen.
func (t *watchedPort) noteMissedMessages(now time.Time) {
	if !t.hasMissedMessages {
		t.hasMissedMessages = true
		t.report(ServerOverride{})
	}
	t.listener.markGuestSuspect(now)
}

// mute makes the socket's filter block a kind of frames for mutedFor, unless it does so already.
func (t *watchedPort) mute(now time.Time, c frameClass) error {
	if t.enabled&c == 0 {
		return nil
	}
	t.muted[c] = now.Add(mutedFor)
	return t.socket.changeFilter(func() { t.enabled &^= c })
}

// unmute unblocks the kinds of frames that exceeded their rate limit when their time is up.
func (t *watchedPort) unmute(now time.Time) error {
	for c, until := range t.muted {
		if now.Before(until) {
			continue
		}
		if err := t.socket.changeFilter(func() { t.enabled |= c }); err != nil {
			t.muted[c] = now.Add(mutedFor)
			return err
		}
		delete(t.muted, c)
		if c == announcements {
			t.announcementsResumed = now
		}
		if c == virtualMACs {
			continue // the first such frame has already been reported
		}
		if hasLost := t.socket.noteLostFrames(now, c, t); !hasLost && c == dadAnswers {
			t.reportMissedDADAnswers(now)
		}
		t.report(Overrun{Class: c.String(), Discarded: t.discarded})
		t.discarded = 0
	}
	return nil
}
