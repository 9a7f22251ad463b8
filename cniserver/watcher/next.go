// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"fmt"
	"maps"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Next returns the port's state after an observation at the time now, and the effects that the caller has to carry out.
// A lease that has ended by then expires first.
func (s State) Next(now time.Time, seen Sighting) (State, Effects) {
	s.Noticed = maps.Clone(s.Noticed)
	n := &stateTransition{State: s, now: wallTime(now)}
	if s.Answered {
		n.reportBadTraffic(seen)
		return n.State, n.effects
	}
	seen = n.withoutChosenServer(seen)
	n.expireLeases()
	n.noteGuestRunning(seen)
	n.followRenewal(seen)
	n.applySighting(seen)
	n.bindToAdopted()
	n.reportUnconfirmedAddress()
	n.reportARPClaim()
	n.publishIfDue()
	return n.State, n.effects
}

// stateTransition is one step of a port's state machine: the state that Next is changing, and the effects collected so far.
type stateTransition struct {
	State
	now     time.Time
	effects Effects
}

// noteGuestRunning starts the period in which a guest has to confirm its address, once an observation shows that the guest is
// running.
func (n *stateTransition) noteGuestRunning(seen Sighting) {
	if n.Absent && showsGuestIsRunning(seen) {
		n.Absent = false
		n.Opened = n.now
	}
}

func showsGuestIsRunning(seen Sighting) bool {
	switch seen.(type) {
	case Present, ARP:
		return true
	}
	return Announces(seen)
}

func (n *stateTransition) applySighting(seen Sighting) {
	switch e := seen.(type) {
	case Probed:
		n.noteWhetherServerOmitsTimers(e.Lease)
		n.onLeaseFromADD(e.Lease)
	case Discover:
		n.allowAnyAddressForNewExchange()
		n.noteSource(e.Source)
	case Request:
		if n.Phase == podnet.StateBound && e.Addr.IsValid() && !n.hasAddress(e.Addr) {
			// The guest remembers another address, for example from before this daemon was down. If it were restricted
			// to the port's address, it would not get the answer.
			n.allowAnyAddressForNewExchange()
		}
		n.noteSource(e.Source)
	case Nak:
		n.allowAnyAddressForNewExchange()
		n.forgetSecondLease(e.Addr)
		if n.hasAddress(e.Addr) {
			n.Renewal.GivenUntil, n.Renewal.KnownUntil = n.givenUntil()
			n.invalidateLease()
			n.switchToSecondLease()
		}
	case Decline:
		n.allowAnyAddressForNewExchange()
		n.forgetSecondLease(e.Addr)
		if n.hasAddress(e.Addr) {
			// A DECLINE means that another host has the address. The port must drop it at once, because OVN answers ARP
			// for every address of a port.
			if n.Renewal.Pending {
				n.addRateLimitedWarning(podevent.DHCPRenewalEnded, fmt.Sprintf("the VM gives up the address %s, because the guest has found that another host has the address", e.Addr))
			}
			n.Renewal = Renewal{}
			n.dropLease()
			n.switchToSecondLease()
		}
	case Release:
		n.forgetSecondLease(e.Addr)
		if n.hasAddress(e.Addr) {
			n.allowAnyAddressForNewExchange()
			n.invalidateLease()
			n.Renewal.Released = n.Renewal.Doubted
			n.Renewal.GivenUntil, n.Renewal.KnownUntil, n.Renewal.Resumed = time.Time{}, time.Time{}, time.Time{}
			n.switchToSecondLease()
		}
	case Ack:
		n.noteWhetherServerOmitsTimers(e.Lease)
		n.onAck(e.Lease)
	case UnprovenAck:
		n.onUnprovenAck(e)
	case ServerOverride:
		n.MayOverrideServer = true
	case Abandoned:
		if e.Addr == n.Lease.Addr.Addr() {
			n.switchToSecondLease()
		}
	case ARP:
		n.onARP(e.Sender)
	case Learned:
		n.onAddressLearned(e.Lease)
	case Adopted:
		n.onAdopted(e.Has)
	case SecondAddress:
		n.onSecondAddress(e.Addr)
	default:
		n.reportBadTraffic(seen)
	}
}

// noteSource records the source address of a DHCP request, if the guard of an open port wouldn't know it.
func (n *stateTransition) noteSource(source netip.Addr) {
	if n.Phase != podnet.StateBound && source.IsValid() && !n.hasAddress(source) {
		n.Source = source
	}
}

// reportBadTraffic reports forbidden or excessive traffic of a guest, regardless of where its address comes from.
func (n *stateTransition) reportBadTraffic(seen Sighting) {
	switch e := seen.(type) {
	case ForeignMAC:
		n.reportForeignMAC(e.MAC)
	case VirtualARP:
		n.reportVirtualARP(e.MAC)
	case ServerTraffic:
		n.addRateLimitedWarning(ReasonServerTraffic, "guest acts as a DHCP server: its answers to clients are dropped")
	case Overrun:
		n.addRateLimitedWarning(ReasonOverrun, fmt.Sprintf("too many frames at the guest's port (%s): the node daemon ignores some", e.Class))
	}
}

func (n *stateTransition) expireLeases() {
	if n.hasExpired(n.Second) {
		n.Second = dhcp.Lease{}
	}
	if n.hasExpired(n.Lease) && !n.Unseen {
		n.switchToSecondLease()
	}
	if n.hasExpired(n.Lease) && !n.Renewal.Pending {
		n.endLease("has expired")
	}
}

// endLease takes the address from the port. how continues the sentence "lease of 192.0.2.1".
func (n *stateTransition) endLease(how string) {
	if n.Unseen && !n.Void { // a renewal may have been missed, so the guest keeps the address, but other ports' leases take precedence
		n.allowAnyAddress()
		n.Confirmed, n.Void, n.Lease.Expires = false, true, time.Time{}
		return
	}
	addr := n.Lease.Addr.Addr()
	switch {
	case n.Confirmed && n.HasAdopted:
		n.noteLapse()
		n.addEvent(true, ReasonLeaseLost, "the VM has lost the address %s, because its DHCP lease %s; the VM keeps only the static addresses that were adopted for it", addr, how)
	case n.Confirmed:
		n.noteLapse()
		n.Phase = podnet.StateLost
		n.Source = addr // if the node has missed a renewal, the next one comes from there
		n.addEvent(true, ReasonLeaseLost, "the VM has lost the address %s, because its DHCP lease %s", addr, how)
	case !n.Void && !n.Absent:
		n.addEvent(true, ReasonProbeExpired, "the node leased %s for the VM, but the guest did not request that address before the lease expired, so the VM has no address", addr)
	}
	n.dropLease()
}

func (n *stateTransition) hasExpired(l dhcp.Lease) bool {
	return !l.Expires.IsZero() && !n.now.Before(l.Expires)
}

func (n *stateTransition) dropLease() {
	if n.hasAddress(n.Probe.Addr.Addr()) {
		n.Probe = dhcp.Lease{}
	}
	n.Lease, n.Confirmed, n.Void = dhcp.Lease{}, false, false
	n.Renewal.GivenUntil, n.Renewal.KnownUntil = time.Time{}, time.Time{}
}

// invalidateLease records that the server no longer keeps the address for the guest. Unless the caller finds it in use, the
// port gives it up after voidLimit: OVN answers ARP for it, and another client may get it.
func (n *stateTransition) invalidateLease() {
	if !n.Void {
		isLearned := n.Chooses && n.Lease.Expires.IsZero() && n.Lease.GuestIdentity == ""
		n.Renewal.Doubted = !isLearned
		n.Renewal.Ended = false
	}
	getsFullTime := n.Renewal.Pending && !n.Void
	n.Confirmed, n.Void = false, true
	if end := n.now.Add(voidLimit); getsFullTime || n.Lease.Expires.IsZero() || end.Before(n.Lease.Expires) {
		n.Lease.Expires = end
	}
}

func (n *stateTransition) hasAddress(a netip.Addr) bool {
	return a.IsValid() && n.Lease.Addr.Addr() == a
}

// onLeaseFromADD gives the port the lease that an ADD has acquired, unless the guest already has a lease.
func (n *stateTransition) onLeaseFromADD(lease dhcp.Lease) {
	switch why := n.rejectionReason(lease); {
	case why != "":
		n.addRateLimitedWarning(ReasonAddressRefused, why)
	case n.hasExpired(lease), n.Confirmed && n.hasAddress(lease.Addr.Addr()):
	case n.Confirmed:
		n.effects.Unused = &lease
	default:
		n.allowAnyAddress()
		n.Lease, n.Probe, n.Void = lease, lease, false
		n.Lapsed, n.Renewal = netip.Addr{}, Renewal{}
	}
}

func (n *stateTransition) allowAnyAddressForNewExchange() {
	n.StartedOver = n.now
	n.allowAnyAddress()
}

func (n *stateTransition) allowAnyAddress() {
	if n.Phase != podnet.StateOpen {
		n.Phase, n.Opened, n.Overdue = podnet.StateOpen, n.now, false
		if !n.Claim.Pending {
			n.Claim.Addr = netip.Addr{} // the guest claimed it by ARP before the port began to allow any address
		}
	}
}

// onAck gives the port the lease from an ACK to the guest, unless another DHCP client in the guest still has a valid one.
func (n *stateTransition) onAck(lease dhcp.Lease) {
	if n.hasExpired(lease) {
		return
	}
	if why := n.rejectionReason(lease); why != "" {
		n.addRateLimitedWarning(ReasonAddressRefused, why)
		return
	}
	switch {
	case n.hasAddress(lease.Addr.Addr()):
		n.adoptLease(withMissingOptionsFrom(lease, n.Lease))
	case n.isSecondLease(lease):
		n.storeSecondLease(lease)
	default:
		n.changeAddress(lease)
	}
}

// changeAddress moves the port to a lease for another address, unless the address has changed too often.
func (n *stateTransition) changeAddress(lease dhcp.Lease) {
	addr, old := lease.Addr.Addr(), n.Lease.Addr.Addr()
	if !n.allowAddressChange(addr) {
		return
	}
	if old.IsValid() {
		n.addEvent(false, ReasonAddressChanged,
			"guest now has %s from DHCP server %s; it had %s before", addr, lease.Server, old)
	} else if n.Lapsed.IsValid() {
		n.addEvent(false, ReasonAddressChanged, "guest now has %s from DHCP server %s, after its lease of %s had ended", addr, lease.Server, n.Lapsed)
	}
	n.reportClientIDMismatch(lease)
	n.adoptLease(lease)
}

// adoptLease gives the port a lease, and restricts the guest to its address.
func (n *stateTransition) adoptLease(lease dhcp.Lease) {
	if probed := n.Probe.Addr.Addr(); probed.IsValid() && probed != lease.Addr.Addr() {
		unused := n.Probe
		n.effects.Unused = &unused
	}
	n.Lease, n.Lapsed = lease, netip.Addr{}
	n.Renewal = Renewal{}
	if !lease.Acquired.IsZero() && !lease.Expires.IsZero() {
		n.Renewal.LeaseTime = lease.Expires.Sub(lease.Acquired)
	}
	n.forgetSecondLease(lease.Addr.Addr())
	n.restrictToAddress()
}

// onAddressLearned gives the port an address that OVN has learned. A port that is already restricted to an address
// keeps it, because an ACK is stronger evidence.
func (n *stateTransition) onAddressLearned(lease dhcp.Lease) {
	addr, old := lease.Addr.Addr(), n.Lease.Addr.Addr()
	if n.Phase == podnet.StateBound || describeReservedAddr(addr, lease) != "" || !n.hasAddress(addr) && (describeReservedAddrInSubnet(addr, n.Lease) != "" || !n.allowAddressChange(addr)) {
		return
	}
	if old.IsValid() && old != addr {
		n.addEvent(false, ReasonAddressChanged, "guest has chosen %s; it had %s before", addr, old)
	}
	n.adoptLease(lease)
}

// onSecondAddress keeps the guest restricted to the port's address, which it has confirmed, and reports its additional
// address.
func (n *stateTransition) onSecondAddress(second netip.Addr) {
	if !n.Lease.Addr.IsValid() || n.Void {
		return
	}
	n.restrictToAddress()
	n.recordARPClaim(second, fmt.Sprintf("guest uses %s in addition to %s: port security drops what it sends from a second address", second, n.Lease.Addr.Addr()))
}

// withMissingOptionsFrom returns a lease that renews old. Subnet, gateway and routes come from old if the
// server has left them out, as it may if the guest did not ask for them.
func withMissingOptionsFrom(lease, old dhcp.Lease) dhcp.Lease {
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

// allowAddressChange counts a change of the port's address. It returns false if the address has changed too often within a minute.
func (n *stateTransition) allowAddressChange(to netip.Addr) bool {
	n.Moves = withinLastMinute(n.now, n.Moves)
	if len(n.Moves) >= movesPerMinute {
		n.addRateLimitedWarning(ReasonAddressRefused, fmt.Sprintf("address %s is rejected: the guest's address has changed %d times within a minute", to, movesPerMinute))
		return false
	}
	n.Moves = append(n.Moves, n.now)
	return true
}

func (n *stateTransition) restrictToAddress() {
	n.Phase, n.Confirmed, n.Void, n.Probe, n.Overdue = podnet.StateBound, true, false, dhcp.Lease{}, false
	n.Source = netip.Addr{}
}

// onARP handles the guest's claim by ARP that sender is its address.
func (n *stateTransition) onARP(sender netip.Addr) {
	if sender.IsUnspecified() {
		return // an ARP probe has no sender address
	}
	role := describeReservedAddr(sender, n.Lease)
	switch {
	case role != "":
		n.recordARPClaim(sender, fmt.Sprintf("guest claims %s by ARP, but that is %s: the claim is rejected", sender, role))
	case n.Phase == podnet.StateLost && n.Chooses:
		n.recordARPClaim(sender, "") // OVN receives it, since the port is not restricted to an address
	case n.Phase == podnet.StateBound && !n.hasAddress(sender) && n.Chooses && len(withinLastMinute(n.now, n.Moves)) < movesPerMinute:
		n.allowAnyAddressForNewExchange() // so that OVN receives the guest's next ARP
		n.recordARPClaim(sender, "")
	case sender == n.Lapsed && sender == n.Claim.Reported && n.Renewal.Why == EndedByRefusal && !n.hasAddress(sender):
		n.recordARPClaim(sender, "") // One Event is enough: each check of a refused address makes the guest reply.
	case n.Phase == podnet.StateLost:
		n.recordARPClaim(sender, fmt.Sprintf("guest claims %s by ARP, but has no lease", sender))
	case n.Phase == podnet.StateBound && !n.Lease.Addr.IsValid():
		n.recordARPClaim(sender, fmt.Sprintf("guest claims %s by ARP, but has not adopted it: port security drops what it sends from the claimed address", sender))
	case n.Phase == podnet.StateBound && !n.hasAddress(sender):
		n.recordARPClaim(sender, fmt.Sprintf("guest claims %s by ARP, but its lease is for %s: port security drops what it sends from the claimed address", sender, n.Lease.Addr.Addr()))
	case n.Phase == podnet.StateBound && n.Renewal.Why != EndedByGuest:
	case n.hasAddress(sender) && n.hasVoidChosenAddress() && n.now.Sub(n.StartedOver) >= exchangeTime:
		n.Lease.Expires = time.Time{}
		n.confirmUse()
	case !n.hasAddress(sender) || n.Void:
		n.recordARPClaim(sender, "")
	case n.now.Sub(n.StartedOver) >= exchangeTime:
		n.confirmUse()
	}
}

// hasVoidChosenAddress reports whether a NAK or a RELEASE has named an address that the guest has chosen. That address needs no
// lease, so the guest keeps it if it goes on using it.
func (n *stateTransition) hasVoidChosenAddress() bool {
	return n.Chooses && n.Void && !n.Renewal.Doubted && !n.Unseen && n.Lease.GuestIdentity == ""
}

// rejectionReason returns why a guest can't have a lease's address, or "" if it can.
func (n *stateTransition) rejectionReason(lease dhcp.Lease) string {
	addr := lease.Addr.Addr()
	role := describeReservedAddr(addr, lease)
	if role == "" && !n.hasAddress(addr) {
		role = describeReservedAddrInSubnet(addr, n.Lease)
	}
	if role == "" {
		return ""
	}
	return fmt.Sprintf("address %s from DHCP server %s is rejected: it is %s", addr, lease.Server, role)
}

// describeReservedAddr describes an address that no client with this lease can have, such as "the gateway's address".
// It returns "" if a client can have the address.
func describeReservedAddr(a netip.Addr, of dhcp.Lease) string {
	if !dhcp.IsHost(a) {
		return "not a host address"
	}
	return describeReservedAddrInSubnet(a, of)
}

// describeReservedAddrInSubnet is like describeReservedAddr for an address that is known to be a valid host address.
func describeReservedAddrInSubnet(a netip.Addr, lease dhcp.Lease) string {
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

// recordARPClaim records that the guest has claimed an address by ARP. An Event follows unless message is empty. If a guest
// keeps claiming other addresses, only the latest one is reported.
func (n *stateTransition) recordARPClaim(a netip.Addr, message string) {
	c := &n.Claim
	if message == "" && c.Pending {
		return
	}
	again := a == c.Reported && n.now.Sub(c.At) < claimRepeat
	c.Addr, c.Message = a, message
	c.Pending = message != "" && (c.Pending || !again)
}

func (n *stateTransition) reportARPClaim() {
	if at := n.Claim.nextReportTime(); at.IsZero() || n.now.Before(at) {
		return
	}
	n.addEvent(true, ReasonClaimDropped, "%s", n.Claim.Message)
	n.Claim.Pending, n.Claim.Reported, n.Claim.At = false, n.Claim.Addr, n.now
}

func (n *stateTransition) reportUnconfirmedAddress() {
	if !n.needsUnconfirmedAddressWarning() || n.now.Sub(n.Opened) < openLimit {
		return
	}
	n.Overdue = true
	message := "the guest was not seen getting a lease"
	switch {
	case n.Renewal.Doubted:
		message = "a RELEASE or NAK has ended the guest's lease, and it was not seen getting another"
	case n.Lapsed.IsValid():
		message = "the guest's lease has ended, and it was not seen getting another"
	}
	advice := n.clientIDAdvice()
	if n.StaticOnly {
		message = "ipam.ipv4 is static, but the guest has no accepted static address"
		advice = "; request a static address for the VM, or ask a cluster administrator for a NetworkGrant with adoption"
	}
	if n.Claim.Addr.IsValid() {
		message += fmt.Sprintf(", and last claimed %s by ARP", n.Claim.Addr)
	}
	n.addEvent(true, ReasonPortOpen,
		"the guest's address is still unconfirmed after %v, so port security doesn't limit it to one address: %s", openLimit, message+advice)
}

func (n *stateTransition) publishIfDue() {
	at := n.nextPublishTime()
	if at.IsZero() || n.now.Before(at) {
		return
	}
	n.Published = n.Publication()
	n.Writes = append(withinLastMinute(n.now, n.Writes), n.now)
	n.effects.Publish = &n.Published
}

// addRateLimitedWarning adds a warning Event, unless one with the same reason was added within noticeInterval.
func (n *stateTransition) addRateLimitedWarning(reason, message string) {
	if at, ok := n.Noticed[reason]; ok && n.now.Sub(at) < noticeInterval {
		return
	}
	if n.Noticed == nil {
		n.Noticed = map[string]time.Time{}
	}
	n.Noticed[reason] = n.now
	n.addEvent(true, reason, "%s", message)
}

func (n *stateTransition) addEvent(warning bool, reason, format string, args ...any) {
	n.effects.Events = append(n.effects.Events, Event{Warning: warning, Reason: reason, Message: fmt.Sprintf(format, args...)})
}
