// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package adoption decides, without I/O, which addresses the node claims for a guest that may adopt addresses.
//
// An address that the guest uses is first checked: the caller probes whether another host has it. It is then claimed in
// the pod's annotation, where the controller grants or rejects it. An address that is not adopted is checked again when
// the guest uses it, at growing intervals. If another VM of the namespace holds the address, the controller offers a
// [podnet.Takeover], and a second check asks that VM (takeover.go).
//
// A guest doesn't say when it removes an address. So when it uses a new one, the caller asks it for those that it has
// adopted before. It has abandoned one if it is silent for that address but answers for the new one. A paused guest
// answers for neither, and loses nothing.
package adoption

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// settleTime is how long after its last probe a guest may still be checking an address (RFC 5227; RFC 4862, 5.4).
	// Meanwhile it wouldn't answer for that address, and would mistake a question for a conflict.
	settleTime = 3 * time.Second
	// offerDelay is how long OVN gets to let a port's probes pass, after the ranges have changed.
	offerDelay = time.Second
	// exchangeTime is how long a guest may use an address before the node learns that it is leased or accepted otherwise.
	// outsideDelay is how long before its first DHCP message a guest may use its previous address (RFC 4436).
	exchangeTime, outsideDelay = 10 * time.Second, 2 * time.Second
	// answerTimeout is how long a claim waits for the controller. After that, its probe is too old for a grant.
	answerTimeout = time.Minute
	// An address that was not adopted is checked again after firstRetry, and then at intervals that grow to longestRetry.
	firstRetry, longestRetry = 10 * time.Second, 5 * time.Minute
	// forgetAfter is how long an address that was not adopted is remembered after its last use.
	forgetAfter = 5 * time.Minute
	// solvedAfter is how long after its last use such an address is a problem of a guest that has a working one.
	solvedAfter = time.Minute
	// maxOutside is how many addresses outside the ranges are tracked. They don't count toward podnet.MaxAdopted, the
	// limit for the others.
	maxOutside = podnet.MaxAdoptedPerFamily
)

// stage says how far the adoption of an address has come.
type stage int

const (
	waiting stage = iota // for its check to begin
	checking
	claimed
	rejected // by the node or the controller
)

// candidate is an address that the guest uses, and that is not granted.
type candidate struct {
	addr netip.Addr
	// peer is the host that the guest last asked for from addr, or the zero Addr.
	peer     netip.Addr
	lastUsed time.Time
	stage    stage
	// due is when a waiting address may be checked, when a claim times out, or when a rejected address may wait again.
	due      time.Time
	failures int
	// problem is the message of the last rejection.
	problem string
	// duringDHCP says that the guest began to use the address while it was asking for a lease.
	duringDHCP bool
	// hint is added to the report if the address is outside the ranges. It is the argument of UseWithGracePeriod, or "".
	hint string
	// asked are the granted addresses for which the guest was asked in the last check.
	asked []netip.Addr
	// replaces are the granted addresses that the guest has abandoned for this one. They are given up only together with
	// the claim, so that a mistake in the guest doesn't cost it its address.
	replaces []netip.Addr
	// standby says that the next check doesn't follow a use of the address, so the guest may have removed it.
	standby bool
	// hasPartner says that another VM of the namespace is known to have held the address.
	hasPartner bool
	// hostKind is that of the last host that has answered.
	hostKind HostKind
	// lastHost is Result.Host of the last check.
	lastHost net.HardwareAddr
	takeover takeover.Progress
	// mayBeCutOff is Result.MayBeCutOff of the check that has found the holder silent.
	mayBeCutOff bool
	contest     contest
}

// Port is the state of adoption at one guest's port.
type Port struct {
	// NoIPv4 and NoIPv6 say that the attachment lacks an address family. The caller sets them.
	NoIPv4, NoIPv6 bool
	// HasAddress says that the guest already has a working address, from any source. The caller keeps it current.
	HasAddress bool

	offer      *podnet.Adoption
	candidates []*candidate
	// contests holds the granted addresses that were taken over while the node may have been cut off.
	contests map[netip.Addr]contest
	// abandoned are granted addresses that the guest no longer has, whatever becomes of its claims.
	abandoned []netip.Addr
	// newAddrs are the guest's new addresses. For each, it has yet to be asked for its adopted ones of that family.
	newAddrs []netip.Addr
	// leased is the address of the guest's last lease, and lastDHCP is when it last asked for one.
	leased   netip.Addr
	lastDHCP time.Time
	// settled is when the guest can be asked for its addresses, and probesPass when the port lets probes pass.
	settled, probesPass time.Time
	// overflowed is when an outcome last said that the guest uses too many addresses.
	overflowed time.Time
	// running counts the checks that are under way.
	running  int
	outcomes []Outcome
}

// Outcome says that an address was adopted, or why it wasn't.
type Outcome struct {
	Addr    netip.Addr
	Adopted bool
	Message string
	// Peer is a host that the guest may be waiting for, or the zero Addr if none is known.
	Peer netip.Addr
}

// NewPort returns the state of a port from its record. Pending claims are checked again, since their probes may be old.
func NewPort(now time.Time, offer *podnet.Adoption, claims podnet.Claims) *Port {
	p := &Port{offer: offer, contests: map[netip.Addr]contest{}}
	for _, addr := range claims.Addrs {
		p.candidates = append(p.candidates, &candidate{addr: addr, lastUsed: now, due: now})
	}
	if len(claims.Addrs) == 0 {
		p.abandoned = slices.Clone(claims.Abandoned)
	}
	return p
}

// Offer returns the controller's part of the entry, as it was last set. It must not be modified.
func (p *Port) Offer() *podnet.Adoption { return p.offer }

// SetOffer applies the controller's part of the entry, with its answers to claims.
func (p *Port) SetOffer(now time.Time, offer *podnet.Adoption) {
	rangesChanged := !slices.Equal(rangesOf(p.offer), rangesOf(offer))
	p.standByForLost(now, offer)
	p.offer = offer
	if rangesChanged {
		p.probesPass = now.Add(offerDelay)
	}
	for _, c := range slices.Clone(p.candidates) {
		rejection, isRejected := p.rejection(c.addr)
		switch {
		case offer.Grants(c.addr):
			p.adopt(now, c)
		case c.stage == claimed && !rejection.Takeover.IsZero():
			c.hasPartner = true
			c.takeover.OnOffer(rejection.Takeover, now)
		case c.stage == claimed && isRejected && p.reachedLimitSinceCheck(c):
			c.stage = waiting
			c.due = now
			c.replaces = nil
		case c.stage == claimed && isRejected:
			p.reject(now, c, rejection.Message)
		case rangesChanged && (c.stage == waiting || c.stage == rejected):
			c.stage = waiting
			c.due = p.probesPass
		}
	}
	p.abandoned = slices.DeleteFunc(p.abandoned, func(a netip.Addr) bool { return !offer.Grants(a) })
	maps.DeleteFunc(p.contests, func(a netip.Addr, _ contest) bool { return !offer.Grants(a) })
	if offer == nil {
		return
	}
	for _, addr := range offer.Learned {
		p.Use(now, addr, netip.Addr{})
	}
}

// reachedLimitSinceCheck reports whether the NIC has reached its limit with an address that was granted after a candidate's check.
// The guest may have given that address up while its claim was pending, so it has to be asked.
func (p *Port) reachedLimitSinceCheck(c *candidate) bool {
	r, inRange := p.offer.RangeOf(c.addr)
	others := p.othersThan(c.addr)
	return inRange && len(others) >= r.PerNIC && slices.ContainsFunc(others, func(a netip.Addr) bool { return !slices.Contains(c.asked, a) })
}

func rangesOf(offer *podnet.Adoption) []podnet.AdoptionRange {
	if offer == nil {
		return nil
	}
	return offer.Ranges
}

func (p *Port) rejection(addr netip.Addr) (podnet.RejectedClaim, bool) {
	if p.offer == nil {
		return podnet.RejectedClaim{}, false
	}
	for _, r := range p.offer.Rejected {
		if r.Addr == addr {
			return r, true
		}
	}
	return podnet.RejectedClaim{}, false
}

// Covers reports whether an address is granted, or in a range from which the guest may adopt it.
func (p *Port) Covers(addr netip.Addr) bool { return p.offer.Grants(addr) || p.isInRange(addr) }

func (p *Port) isInRange(addr netip.Addr) bool {
	_, ok := p.offer.RangeOf(addr)
	return ok
}

// Use records that the guest uses an address which is not its leased, static or virtual one. peer is the host that it
// asks for, or the zero Addr. Use returns false if adoption doesn't apply to the address.
func (p *Port) Use(now time.Time, addr, peer netip.Addr) bool {
	return p.UseWithGracePeriod(now, addr, peer, "")
}

// UseWithGracePeriod is like Use, for a guest that may rightly have an address outside the ranges although the node has seen no lease.
// Such an address is reported only after exchangeTime, unless the caller calls Forget meanwhile. The report ends with hint.
// If hint is "", UseWithGracePeriod is the same as Use.
func (p *Port) UseWithGracePeriod(now time.Time, addr, peer netip.Addr, hint string) bool {
	if p.offer.Grants(addr) {
		p.keep(addr)
		return true
	}
	if !p.isInRange(addr) && (p.offer == nil || !p.offer.Open) || !addr.IsGlobalUnicast() {
		return false
	}
	c := p.find(addr)
	if c == nil {
		c = p.add(now, addr, hint)
	}
	if c == nil {
		p.reportOverflow(now, addr)
		return true
	}
	c.lastUsed = now
	if peer.IsGlobalUnicast() && peer != addr {
		c.peer = peer
	}
	if c.stage == rejected && !now.Before(c.due) {
		c.stage = waiting
		c.standby = false
	}
	return true
}

// OnEarlierUse records that the guest has used an address before a range was opened for it. A quiet guest may not use it again
// for long, and may also have removed it, so it is asked first.
func (p *Port) OnEarlierUse(now time.Time, addr netip.Addr) {
	if !p.isInRange(addr) || p.offer.Grants(addr) || p.Tracks(addr) {
		return
	}
	if c := p.add(now, addr, ""); c != nil {
		c.lastUsed = now
		c.standby = true
	}
}

// reportOverflow reports an address for which there is no room, at most once within forgetAfter.
func (p *Port) reportOverflow(now time.Time, addr netip.Addr) {
	if now.Sub(p.overflowed) < forgetAfter {
		return
	}
	p.overflowed = now
	p.outcomes = append(p.outcomes, Outcome{Addr: addr, Message: describeDrop(addr,
		"it uses too many addresses that it hasn't adopted, so further ones are neither checked nor reported: remove those from the guest")})
}

// Tracks reports whether an address is going to be adopted or reported, or has been reported.
func (p *Port) Tracks(addr netip.Addr) bool { return p.find(addr) != nil }

// IsChecking reports whether the check of an address has begun, and not ended yet.
func (p *Port) IsChecking(addr netip.Addr) bool {
	c := p.find(addr)
	return c != nil && c.stage == checking
}

// Forget drops the addresses that the guest has got in another way, such as a lease.
func (p *Port) Forget(has func(netip.Addr) bool) {
	p.remove(func(c *candidate) bool { return has(c.addr) })
}

// Settled returns the time from which the guest can be asked for its addresses.
func (p *Port) Settled() time.Time { return p.settled }

// keep records that the guest has a granted address after all.
func (p *Port) keep(addr netip.Addr) {
	is := func(a netip.Addr) bool { return a == addr }
	p.abandoned = slices.DeleteFunc(p.abandoned, is)
	for _, c := range p.candidates {
		c.replaces = slices.DeleteFunc(c.replaces, is)
	}
}

func (p *Port) find(addr netip.Addr) *candidate {
	i := slices.IndexFunc(p.candidates, func(c *candidate) bool { return c.addr == addr })
	if i < 0 {
		return nil
	}
	return p.candidates[i]
}

// add returns a new candidate, or nil if the port has too many.
func (p *Port) add(now time.Time, addr netip.Addr, hint string) *candidate {
	inRange := p.isInRange(addr)
	c := &candidate{addr: addr, due: now, hint: hint, duringDHCP: now.Sub(p.lastDHCP) < exchangeTime}
	limit := podnet.MaxAdopted
	switch {
	case !inRange && (c.duringDHCP || hint != ""):
		c.due = now.Add(exchangeTime)
		limit = maxOutside
	case !inRange:
		c.due = now.Add(outsideDelay)
		limit = maxOutside
	case now.Before(p.probesPass):
		c.due = p.probesPass
	}
	if p.count(func(other *candidate) bool { return p.isInRange(other.addr) == inRange }) >= limit {
		return nil
	}
	p.candidates = append(p.candidates, c)
	return c
}

func (p *Port) count(is func(*candidate) bool) (n int) {
	for _, c := range p.candidates {
		if is(c) {
			n++
		}
	}
	return n
}

func (p *Port) remove(is func(*candidate) bool) { p.candidates = slices.DeleteFunc(p.candidates, is) }

// OnProbe records that the guest checks whether an address is free.
func (p *Port) OnProbe(now time.Time, addr netip.Addr) {
	if addr.Is6() || !p.isProbedByNode(addr) {
		p.settled = now.Add(settleTime)
	}
}

func (p *Port) isGatewayOfRange(addr netip.Addr) bool {
	return slices.ContainsFunc(rangesOf(p.offer), func(r podnet.AdoptionRange) bool { return r.Gateway == addr })
}

// isProbedByNode reports whether the node may just have sent an ARP probe for an address, which looks like the guest's.
func (p *Port) isProbedByNode(addr netip.Addr) bool {
	if p.isGatewayOfRange(addr) {
		return true
	}
	c := p.find(addr)
	if c == nil || c.stage == rejected {
		return false
	}
	return c.stage == checking || c.standby || c.takeover.Questions > 0
}

// OnDHCP records that the guest asks for a lease. An address that it has used just before may be that of its previous
// lease. One that it uses between its messages is reported, because a client that gets no answer never stops asking.
func (p *Port) OnDHCP(now time.Time) {
	p.lastDHCP = now
	p.remove(func(c *candidate) bool { return p.awaitsReport(c) && !c.duringDHCP })
}

// awaitsReport reports whether a candidate is outside the ranges, and has not been reported yet.
func (p *Port) awaitsReport(c *candidate) bool { return c.problem == "" && !p.isInRange(c.addr) }

// OnLease records that a DHCP server has given the guest an address. The guest may have abandoned others for it.
func (p *Port) OnLease(now time.Time, addr netip.Addr) {
	p.remove(func(c *candidate) bool { return c.addr == addr })
	if addr != p.leased {
		p.remove(p.awaitsReport) // one of them may be the address of the previous lease
		p.leased = addr
		p.planCheckOfOtherAddresses(now, addr)
	}
}

// planCheckOfOtherAddresses plans to ask the guest for the other adopted addresses in the family of its new address.
func (p *Port) planCheckOfOtherAddresses(now time.Time, addr netip.Addr) {
	if len(p.othersThan(addr)) > 0 {
		p.addNewAddress(addr)
		p.settled = now.Add(settleTime)
	}
}

// addNewAddress queues a new address of the guest. If there are too many, it drops the oldest.
func (p *Port) addNewAddress(addr netip.Addr) {
	if !slices.Contains(p.newAddrs, addr) {
		p.newAddrs = append(p.newAddrs, addr)
	}
	p.newAddrs = p.newAddrs[max(0, len(p.newAddrs)-podnet.MaxAdopted):]
}

// othersThan returns the other granted addresses in the family of addr that are not known to be abandoned.
func (p *Port) othersThan(addr netip.Addr) (others []netip.Addr) {
	for _, granted := range p.offer.Addrs() {
		a := granted.Addr()
		if a != addr && a.Is4() == addr.Is4() && !slices.Contains(p.abandoned, a) {
			others = append(others, a)
		}
	}
	return others
}

func (p *Port) adopt(now time.Time, c *candidate) {
	p.remove(func(other *candidate) bool { return other == c })
	message := fmt.Sprintf("the guest has adopted %s", c.addr)
	if c.takeover.Accepted {
		message += " from another VM that no longer answers for it"
	}
	if c.takeover.Accepted && c.mayBeCutOff {
		p.contests[c.addr] = contest{taken: now, losses: c.contest.losses}
	}
	if len(c.replaces) > 0 {
		message += ", and has given up " + strings.Join(podnet.Texts(c.replaces), ", ")
	}
	p.abandoned = append(p.abandoned, c.replaces...)
	p.planCheckOfOtherAddresses(now, c.addr)
	r, _ := p.offer.RangeOf(c.addr)
	p.outcomes = append(p.outcomes, Outcome{Addr: c.addr, Adopted: true, Message: message, Peer: cmp.Or(c.peer, r.Gateway)})
}

// reject withdraws the claim of an address, for a cause other than the result of a check.
func (p *Port) reject(now time.Time, c *candidate, cause string) {
	failed := failedRule
	if c.stage == claimed {
		failed = failedClaim
	}
	p.withdraw(now, c, failed, cause)
}

// withdraw ends an attempt to adopt an address, and plans the next. It reports the cause unless that is the same as the last time.
func (p *Port) withdraw(now time.Time, c *candidate, failed failure, cause string) {
	wait, isStandby := c.nextAttempt(failed, p.HasAddress)
	c.stage = rejected
	if isStandby {
		c.stage = waiting
		c.standby = true
	}
	c.replaces = nil
	c.due = now.Add(wait)
	c.failures++
	problem := describeDrop(c.addr, cause)
	if problem != c.problem {
		c.problem = problem
		p.outcomes = append(p.outcomes, Outcome{Addr: c.addr, Message: problem})
	}
}

func describeDrop(addr netip.Addr, cause string) string {
	return fmt.Sprintf("the guest can't adopt %s, so only audit mode lets its traffic from that address pass: %s", addr, cause)
}

// TakeOutcomes returns the outcomes since the last call.
func (p *Port) TakeOutcomes() []Outcome {
	outcomes := p.outcomes
	p.outcomes = nil
	return outcomes
}

// Problems describes each address that the guest has recently used, and could not adopt.
func (p *Port) Problems(now time.Time) (problems []Outcome) {
	for _, c := range p.candidates {
		isSolved := p.HasAddress && c.stage == rejected && now.Sub(c.lastUsed) >= solvedAfter
		if c.problem != "" && !isSolved {
			problems = append(problems, Outcome{Addr: c.addr, Message: c.problem})
		}
	}
	return problems
}

// Claims returns what the entry should say. The caller sets Unseen.
func (p *Port) Claims() (claims podnet.Claims) {
	abandoned := slices.Clone(p.abandoned)
	for _, c := range p.candidates {
		if c.stage != claimed || len(claims.Addrs) == podnet.MaxAdopted {
			continue
		}
		claims.Addrs = append(claims.Addrs, c.addr)
		abandoned = append(abandoned, c.replaces...)
		if c.takeover.Accepted {
			claims.Takeovers = append(claims.Takeovers, c.takeover.Offer)
		}
	}
	for _, granted := range p.offer.Addrs() {
		if slices.Contains(abandoned, granted.Addr()) {
			claims.Abandoned = append(claims.Abandoned, granted.Addr())
		}
	}
	return claims
}

// IsAdopting reports whether an address is granted to the NIC, or is on its way there and fits within the NIC's limit.
// The guest's other NICs on the NAD then leave it alone. They do see it, because Linux answers the node's probe on each.
func (p *Port) IsAdopting(addr netip.Addr) bool {
	if p.offer.Grants(addr) {
		return true
	}
	ahead := len(p.othersThan(addr))
	for _, c := range p.candidates {
		r, inRange := p.offer.RangeOf(c.addr)
		if !inRange || c.stage == rejected || c.addr.Is4() != addr.Is4() {
			continue
		}
		if c.addr == addr {
			return ahead < r.PerNIC
		}
		ahead++
	}
	return false
}
