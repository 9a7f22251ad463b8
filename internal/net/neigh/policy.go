// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"net/netip"
	"time"
)

// Policy says how thoroughly to probe for an address. Probing consists of rounds, and a round of several tries.
type Policy struct {
	// Tries is how many probes a round sends at most. The first reply from another host ends the round.
	Tries int
	// ARPWait and NDWait are how long to wait for the reply to one probe, for IPv4 and for IPv6.
	ARPWait, NDWait time.Duration

	// Rounds is the highest number of rounds, and Pause is the time between two of them.
	Rounds int
	Pause  time.Duration
	// RequireAll reports a conflict only if another host replies in every round. Otherwise one round is enough.
	RequireAll bool

	// OwnerEndsRound makes a reply from Probe.Owner end the round without a conflict. Otherwise that reply is ignored.
	OwnerEndsRound bool
	// CountDAD also counts a host that runs duplicate address detection for the same IPv6 address (RFC 4862, 5.4.3).
	// Port security lets any port send such solicitations, for any address.
	CountDAD bool
	// FailOnSendError returns an error if a probe can't be sent. Otherwise the probe counts as lost, unless the link is gone.
	FailOnSendError bool
	// WaitAfterNextHop, if not 0, shortens a round for an IPv4 address. Each probe is followed by one for
	// Probe.NextHop. Once the next hop has replied, other hosts have only this long to reply. If the next hop has
	// taken longer, as on a busy node, they get as long again, up to ARPWait.
	WaitAfterNextHop time.Duration
	// SkipsNoTry counts each request as a first transmission in the node's limit on sent frames.
	SkipsNoTry bool
	// InOrder says to use ProbeInOrder where that is possible, which needs no timeout if the host runs.
	InOrder bool
}

// WaitFor returns how long to wait for the reply to one request for an address.
func (p Policy) WaitFor(addr netip.Addr) time.Duration {
	if addr.Is6() {
		return p.NDWait
	}
	return p.ARPWait
}

// These are the settings of the address conflict checks. RFC 5227 sends three probes too, but takes up to nine seconds,
// because it allows for networks that delay a frame by seconds. IPv6 gives other hosts one second (RFC 4862, 5.4).
var (
	// NewLease4 is for a DHCPv4 client that has just received an ACK (RFC 2131, 4.4.1).
	NewLease4 = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, Rounds: 1}

	// NewLease6 is for a DHCPv6 client that has just received a REPLY.
	NewLease6 = Policy{Tries: 1, NDWait: time.Second, Rounds: 1, CountDAD: true}

	// QuickCheck is for a new lease, which must not be delayed. It can miss a slow host.
	QuickCheck = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, Rounds: 1, WaitAfterNextHop: 20 * time.Millisecond}

	// GuestCheck is QuickCheck for the new lease of a VM, where nothing else would notice a conflict. A pod in another zone
	// answers through the physical network, and on a busy node long after the next hop.
	GuestCheck = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, Rounds: 1, WaitAfterNextHop: 150 * time.Millisecond}

	// SingleRound is for the public function dhcp.Probe. It repeats IPv6 probes too, because a new port may not
	// forward at once.
	SingleRound = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, NDWait: time.Second / 3, Rounds: 1}

	// StaticAddress is the conflict check for a static address that the controller has just assigned to a pod. OVN
	// replies for the address's previous pod until the controller has changed that pod's port, so a host must reply in
	// every round.
	StaticAddress = Policy{
		Tries: 3, ARPWait: 150 * time.Millisecond, NDWait: time.Second / 3,
		Rounds: 3, Pause: time.Second, RequireAll: true, OwnerEndsRound: true,
	}

	// StoredLease is for a VM that starts on its previous IPv4 lease while no DHCP server answers. Nothing else
	// confirms that the address is free, so one reply is a conflict. A new port may drop the whole first round.
	StoredLease = Policy{Tries: 4, ARPWait: 100 * time.Millisecond, Rounds: 3, OwnerEndsRound: true, FailOnSendError: true}

	// Adoption is for an address that a running guest already uses, and for which it waits. The guest could exhaust the
	// rate limit of its port, so a probe that can't be sent doesn't count as unanswered.
	Adoption = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, NDWait: 150 * time.Millisecond, Rounds: 1, FailOnSendError: true}
)

// These are the settings for a host on the network that is expected to reply.
var (
	// Neighbor is for Query.Resolve.
	Neighbor = Policy{Tries: ResolveTries, ARPWait: ReplyWait, NDWait: ReplyWait}

	// Gateway is for a gateway whose reply shows that the node is not cut off.
	Gateway = Policy{Tries: ResolveTries, ARPWait: ReplyWait, NDWait: ReplyWait, SkipsNoTry: true}

	// Standby is for a host that has answered a moment ago. Its silence only leads to further questions.
	Standby = Policy{Tries: 3, ARPWait: 150 * time.Millisecond, NDWait: 150 * time.Millisecond, SkipsNoTry: true}

	// Proxy is for asking a host that has just answered whether it answers for another address too.
	Proxy = Policy{Tries: 2, ARPWait: ReplyWait, SkipsNoTry: true}

	// Holder is for a host that loses an address or a station if it is silent, so a failover takes at least this long.
	// Many addresses may move at once. On a switch port the guest would send as many announcements.
	Holder = Policy{Tries: 3, ARPWait: 200 * time.Millisecond, NDWait: 200 * time.Millisecond, SkipsNoTry: true}
)

// These are the settings with which the node asks one of its guests. A guest has given an address up if it is silent for it in
// all rounds. There are two, because the guest may have been paused during one.
var (
	// GuestAddress is for an address that the guest may have replaced with another.
	GuestAddress = Policy{Tries: 3, ARPWait: 300 * time.Millisecond, NDWait: 400 * time.Millisecond / 3, Rounds: 2, InOrder: true}

	// GuestStations is for the stations behind a NIC. They are separate hosts, so they reply in any order.
	GuestStations = Policy{Tries: 3, ARPWait: 300 * time.Millisecond, Rounds: 2}

	// GuestNIC is for finding out whether the guest answers on a certain NIC.
	GuestNIC = Policy{Tries: 4, ARPWait: 100 * time.Millisecond, NDWait: 100 * time.Millisecond, Rounds: 2}

	// GuestAnnouncement is for an address that the node is about to announce. Other announcements wait meanwhile.
	GuestAnnouncement = Policy{Tries: 1, ARPWait: 100 * time.Millisecond, NDWait: 200 * time.Millisecond, Rounds: 1}

	// GuestPresence is for finding out whether the guest runs on this node at this moment.
	GuestPresence = Policy{Tries: 1, ARPWait: 500 * time.Millisecond, NDWait: 500 * time.Millisecond, Rounds: 1}

	// GuestSource is for an unknown source address. It doesn't wait, because the port's watcher sees the reply.
	GuestSource = Policy{Tries: 1, Rounds: 1}
)
