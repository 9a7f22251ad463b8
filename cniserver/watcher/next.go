// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"fmt"
	"maps"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Next returns the state after a sighting at the time now, and what is to be
// done. A lease that has ended by then expires first.
func (s State) Next(now time.Time, seen Sighting) (State, Effects) {
	s.Noticed = maps.Clone(s.Noticed)
	n := &next{State: s, now: wall(now)}
	if s.Answered {
		n.incident(seen)
		return n.State, n.effects
	}
	n.expire()
	n.notePresence(seen)
	n.decide(seen)
	n.reportOpen()
	n.reportClaim()
	n.publish()
	return n.State, n.effects
}

// next is the state that Next is working on.
type next struct {
	State
	now     time.Time
	effects Effects
}

// notePresence starts the time that a guest has for confirming its address, when a sighting shows that it has come.
func (n *next) notePresence(seen Sighting) {
	if n.Absent && showsPresence(seen) {
		n.Absent = false
		n.Opened = n.now
	}
}

func showsPresence(seen Sighting) bool {
	switch seen.(type) {
	case Present, ARP:
		return true
	}
	return Announces(seen)
}

func (n *next) decide(seen Sighting) {
	switch e := seen.(type) {
	case Probed:
		n.noteServer(e.Lease)
		n.probed(e.Lease)
	case Discover:
		n.startOver()
	case Request:
		if n.Phase == podnet.StateBound && e.Addr.IsValid() && !n.has(e.Addr) {
			// The guest remembers another address, for example from before this daemon was down. If
			// it were held to the port's address, it would not get the answer.
			n.startOver()
		}
	case Nak:
		n.startOver()
		n.forgetSecond(e.Addr)
		if n.has(e.Addr) {
			n.void()
			n.takeSecond()
		}
	case Decline:
		n.startOver()
		n.forgetSecond(e.Addr)
		if n.has(e.Addr) {
			// Another station has the address, but OVN answers ARP for every address of a port.
			n.drop()
			n.takeSecond()
		}
	case Release:
		n.forgetSecond(e.Addr)
		if n.has(e.Addr) {
			n.startOver()
			n.void()
			n.takeSecond()
		}
	case Ack:
		n.noteServer(e.Lease)
		n.granted(e.Lease)
	case UnprovenAck:
		n.unproven(e)
	case Abandoned:
		if e.Addr == n.Lease.Addr.Addr() {
			n.takeSecond()
		}
	case ARP:
		n.spoke(e.Sender)
	case Learned:
		n.learned(e.Lease)
	case SecondAddress:
		n.secondAddress(e.Addr)
	default:
		n.incident(seen)
	}
}

// incident reports what a guest must not do, whatever its address is from.
func (n *next) incident(seen Sighting) {
	switch e := seen.(type) {
	case ForeignMAC:
		n.foreignMAC(e.MAC)
	case ServerTraffic:
		n.notice(ReasonServerTraffic, "guest acts as a DHCP server: its answers to clients are dropped")
	case Overrun:
		n.notice(ReasonOverrun, fmt.Sprintf("too many frames at the guest's port (%s): the node daemon ignores some", e.Class))
	}
}

func (n *next) expire() {
	if n.ended(n.Second) {
		n.Second = dhcp.Lease{}
	}
	if n.ended(n.Lease) && !n.Unseen {
		n.takeSecond()
	}
	if !n.ended(n.Lease) {
		return
	}
	if n.Unseen && !n.Void { // it keeps the address, but has a weaker claim to it than others
		n.open()
		n.Confirmed, n.Void, n.Lease.Expires = false, true, time.Time{}
		return
	}
	addr := n.Lease.Addr.Addr()
	switch {
	case n.Confirmed:
		n.Phase, n.Lapsed = podnet.StateLost, addr
		n.event(true, ReasonLeaseLost, "lease of %s has expired: the port has no address", addr)
	case !n.Void && !n.Absent:
		n.event(true, ReasonProbeExpired, "guest did not take %s before the lease expired: the port has no address", addr)
	}
	n.drop()
}

func (n *next) ended(l dhcp.Lease) bool { return !l.Expires.IsZero() && !n.now.Before(l.Expires) }

func (n *next) drop() {
	if n.has(n.Probe.Addr.Addr()) {
		n.Probe = dhcp.Lease{}
	}
	n.Lease, n.Confirmed, n.Void = dhcp.Lease{}, false, false
}

// void notes that the address is no longer the guest's. The port gives it up long before the lease
// would have ended: OVN answers ARP for it, and another client may get it.
func (n *next) void() {
	n.Confirmed, n.Void = false, true
	if end := n.now.Add(voidLimit); n.Lease.Expires.IsZero() || end.Before(n.Lease.Expires) {
		n.Lease.Expires = end
	}
}

func (n *next) has(a netip.Addr) bool { return a.IsValid() && n.Lease.Addr.Addr() == a }

// probed makes the lease of an ADD the port's, unless the guest has a lease.
func (n *next) probed(lease dhcp.Lease) {
	switch why := n.unacceptable(lease); {
	case why != "":
		n.notice(ReasonAddressRefused, why)
	case n.ended(lease), n.Confirmed && n.has(lease.Addr.Addr()):
	case n.Confirmed:
		n.effects.Unused = &lease
	default:
		n.open()
		n.Lease, n.Probe, n.Void = lease, lease, false
	}
}

func (n *next) startOver() {
	n.StartedOver = n.now
	n.open()
}

func (n *next) open() {
	if n.Phase != podnet.StateOpen {
		n.Phase, n.Opened, n.Overdue = podnet.StateOpen, n.now, false
		if !n.Claim.Pending {
			n.Claim.Addr = netip.Addr{} // from before the port became open
		}
	}
}

// granted makes the lease of an ACK to the guest the port's, unless it is a second one.
func (n *next) granted(lease dhcp.Lease) {
	if n.ended(lease) {
		return
	}
	if why := n.unacceptable(lease); why != "" {
		n.notice(ReasonAddressRefused, why)
		return
	}
	switch {
	case n.has(lease.Addr.Addr()):
		n.take(completed(lease, n.Lease))
	case n.isSecond(lease):
		n.keepSecond(lease)
	default:
		n.change(lease)
	}
}

// change moves the port to a lease for another address, unless the address has changed too often.
func (n *next) change(lease dhcp.Lease) {
	addr, old := lease.Addr.Addr(), n.Lease.Addr.Addr()
	if !n.move(addr) {
		return
	}
	if old.IsValid() {
		n.event(false, ReasonAddressChanged,
			"guest now has %s from DHCP server %s; it had %s before", addr, lease.Server, old)
	}
	n.reportSecondLease(lease)
	n.take(lease)
}

// take makes a lease the port's, and holds the guest to it.
func (n *next) take(lease dhcp.Lease) {
	if probed := n.Probe.Addr.Addr(); probed.IsValid() && probed != lease.Addr.Addr() {
		unused := n.Probe
		n.effects.Unused = &unused
	}
	n.Lease, n.Lapsed = lease, netip.Addr{}
	n.forgetSecond(lease.Addr.Addr())
	n.bind()
}

// learned makes an address that OVN has learned the port's. A bound port keeps its
// address, since an ACK counts for more.
func (n *next) learned(lease dhcp.Lease) {
	addr, old := lease.Addr.Addr(), n.Lease.Addr.Addr()
	if n.Phase == podnet.StateBound || role(addr, lease) != "" || !n.has(addr) && (roleBeside(addr, n.Lease) != "" || !n.move(addr)) {
		return
	}
	if old.IsValid() && old != addr {
		n.event(false, ReasonAddressChanged, "guest has chosen %s; it had %s before", addr, old)
	}
	n.take(lease)
}

// secondAddress holds the guest to the port's address, which it has confirmed, though it has another one too.
func (n *next) secondAddress(second netip.Addr) {
	if !n.Lease.Addr.IsValid() || n.Void {
		return
	}
	n.bind()
	n.claimed(second, fmt.Sprintf("guest has %s beside %s: port security drops what it sends from a second address", second, n.Lease.Addr.Addr()))
}

// completed returns a lease that renews old. Subnet, gateway and routes come from old if the
// server has left them out, as it may if the guest did not ask for them.
func completed(lease, old dhcp.Lease) dhcp.Lease {
	if lease.Addr.Bits() == 32 {
		lease.Addr = old.Addr
	}
	if !lease.Gateway.IsValid() && len(lease.Routes) == 0 {
		lease.Routes = old.Routes
	}
	if !lease.Gateway.IsValid() {
		lease.Gateway = old.Gateway
	}
	return lease
}

// move counts a change of the address. It returns false if there were too many.
func (n *next) move(to netip.Addr) bool {
	n.Moves = recent(n.now, n.Moves)
	if len(n.Moves) >= movesPerMinute {
		n.notice(ReasonAddressRefused, fmt.Sprintf("address %s is refused: the guest's address has changed %d times within a minute", to, movesPerMinute))
		return false
	}
	n.Moves = append(n.Moves, n.now)
	return true
}

func (n *next) bind() {
	n.Phase, n.Confirmed, n.Void, n.Probe, n.Overdue = podnet.StateBound, true, false, dhcp.Lease{}, false
}

// spoke handles the guest's claim by ARP that sender is its address.
func (n *next) spoke(sender netip.Addr) {
	if sender.IsUnspecified() {
		return // a probe claims nothing
	}
	role := role(sender, n.Lease)
	switch {
	case role != "":
		n.claimed(sender, fmt.Sprintf("guest claims %s by ARP, but that is %s: the claim is refused", sender, role))
	case n.Phase == podnet.StateLost && n.Chooses:
		n.claimed(sender, "") // OVN hears it, since the port is not held to an address
	case n.Phase == podnet.StateBound && !n.has(sender) && n.Chooses && len(recent(n.now, n.Moves)) < movesPerMinute:
		n.startOver() // so that OVN hears the guest's next ARP
		n.claimed(sender, "")
	case n.Phase == podnet.StateLost:
		n.claimed(sender, fmt.Sprintf("guest claims %s by ARP, but has no lease", sender))
	case n.Phase == podnet.StateBound && !n.has(sender):
		n.claimed(sender, fmt.Sprintf("guest claims %s by ARP, but its lease is for %s: port security drops what it sends from the claimed address", sender, n.Lease.Addr.Addr()))
	case n.Phase == podnet.StateBound:
	case !n.has(sender) || n.Void:
		n.claimed(sender, "")
	case n.now.Sub(n.StartedOver) >= exchangeTime:
		n.bind()
	}
}

// unacceptable returns why a guest can't have a lease's address; "" if it can.
func (n *next) unacceptable(lease dhcp.Lease) string {
	addr := lease.Addr.Addr()
	role := role(addr, lease)
	if role == "" && !n.has(addr) {
		role = roleBeside(addr, n.Lease)
	}
	if role == "" {
		return ""
	}
	return fmt.Sprintf("address %s from DHCP server %s is refused: it is %s", addr, lease.Server, role)
}

// role returns what an address is if no client with the lease can have it, such as "the
// gateway's address"; "" if a client can.
func role(a netip.Addr, of dhcp.Lease) string {
	if !dhcp.IsHost(a) {
		return "not a host address"
	}
	return roleBeside(a, of)
}

// roleBeside is role for an address that can be a host's.
func roleBeside(a netip.Addr, lease dhcp.Lease) string {
	switch subnet := lease.Addr; {
	case a == lease.Gateway:
		return "the gateway's address"
	case a == lease.Server:
		return "the DHCP server's address"
	case !subnet.IsValid() || subnet.Bits() >= 31: // RFC 3021
		return ""
	case a == subnet.Masked().Addr():
		return "the subnet's network address"
	case subnet.Contains(a) && !subnet.Contains(a.Next()):
		return "the subnet's broadcast address"
	}
	return ""
}

// claimed notes a claim, which is reported if there is a message. If a guest keeps
// claiming other addresses, only the latest one is reported.
func (n *next) claimed(a netip.Addr, message string) {
	c := &n.Claim
	if message == "" && c.Pending {
		return
	}
	again := a == c.Reported && n.now.Sub(c.At) < claimRepeat
	c.Addr, c.Message = a, message
	c.Pending = message != "" && (c.Pending || !again)
}

func (n *next) reportClaim() {
	if at := n.Claim.due(); at.IsZero() || n.now.Before(at) {
		return
	}
	n.event(true, ReasonClaimDropped, "%s", n.Claim.Message)
	n.Claim.Pending, n.Claim.Reported, n.Claim.At = false, n.Claim.Addr, n.now
}

func (n *next) reportOpen() {
	if !n.mayBecomeOverdue() || n.now.Sub(n.Opened) < openLimit {
		return
	}
	n.Overdue = true
	message := "the guest was not seen to get a lease"
	if n.Claim.Addr.IsValid() {
		message += fmt.Sprintf(", and last claimed %s by ARP", n.Claim.Addr)
	}
	n.event(true, ReasonPortOpen,
		"port security has not limited the guest to one address for %v: %s", openLimit, message+n.unansweredAdvice())
}

func (n *next) publish() {
	at := n.publishDue()
	if at.IsZero() || n.now.Before(at) {
		return
	}
	n.Published = n.Publication()
	n.Writes = append(recent(n.now, n.Writes), n.now)
	n.effects.Publish = &n.Published
}

// notice reports an incident, unless one of its kind was reported within noticeInterval.
func (n *next) notice(reason, message string) {
	if at, ok := n.Noticed[reason]; ok && n.now.Sub(at) < noticeInterval {
		return
	}
	if n.Noticed == nil {
		n.Noticed = map[string]time.Time{}
	}
	n.Noticed[reason] = n.now
	n.event(true, reason, "%s", message)
}

func (n *next) event(warning bool, reason, format string, args ...any) {
	n.effects.Events = append(n.effects.Events, Event{Warning: warning, Reason: reason, Message: fmt.Sprintf(format, args...)})
}
