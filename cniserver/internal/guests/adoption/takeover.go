// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// In a failover both guests may have the shared address for a while, and the one that keeps it needn't announce it again. So
// such an address is on standby: it is checked regularly, until the guest no longer has it or the other host is silent.

const (
	// Unless the other host may be a partner, slowStandbyInterval applies after quickStandbyChecks. Many imported guests
	// may wait for their originals at once, and switches limit the rate of ARP.
	quickStandbyChecks  = 5
	slowStandbyInterval = 15 * time.Second
)

// finishTakeover applies the result of asking the holder of a claimed address.
func (p *Port) finishTakeover(now time.Time, check Check, result Result) {
	c := p.find(check.Addr)
	switch {
	case c == nil || c.stage != claimed || c.takeover.Offer != check.takeover:
	case result.Err != nil || result.Host != nil:
		p.rejectAfterCheck(now, c, result)
	default:
		c.takeover.Accepted = true
		c.mayBeCutOff = result.MayBeCutOff
	}
}

// failure says what has ended an attempt to adopt an address.
type failure int

const (
	// failedRule means that the guest may not have the address.
	failedRule failure = iota
	// failedCheck means that another host has it, or may have it.
	failedCheck
	// failedClaim means that the controller has rejected the claim, or has not answered.
	failedClaim
)

// nextAttempt decides how long an address waits after a failure, and whether it is on standby. Otherwise it also waits for its next
// use. Standby is for an address that may be shared. If a stranger has a guest's only address, the guest is more likely its copy.
func (c *candidate) nextAttempt(failed failure, guestHasAddress bool) (wait time.Duration, isStandby bool) {
	mayBeShared := c.isShared() && failed != failedRule || guestHasAddress && failed == failedCheck
	switch {
	case !mayBeShared, failed == failedClaim:
		return backoff.Delay(firstRetry, longestRetry, c.failures), mayBeShared
	case c.isShared(), c.hostKind == Unidentified && c.lastHost != nil, c.failures < quickStandbyChecks:
		return takeover.StandbyInterval, true
	}
	return slowStandbyInterval, true
}

// isShared reports whether the controller or the API says that another VM of the namespace holds the address.
func (c *candidate) isShared() bool { return c.hasPartner || c.hostKind == Partner }

// rejectAfterCheck rejects an address that another host has or may have.
func (p *Port) rejectAfterCheck(now time.Time, c *candidate, result Result) {
	if result.Err != nil {
		p.withdraw(now, c, failedCheck, fmt.Sprintf("the node can't check whether another host has it, and will retry: %v", result.Err))
		return
	}
	c.contest = contest{}
	c.lastHost = result.Host
	c.hostKind = cmp.Or(result.HostKind, c.hostKind)
	// The host may be anything on the network, such as a node.
	p.withdraw(now, c, failedCheck, fmt.Sprintf("the host with MAC address %s has it: give the guest another address, or, if the guest is a copy of that host, stop the original", result.Host))
}

// endStandby leaves an address that the guest didn't answer for until its next use.
func (c *candidate) endStandby(check Check) {
	c.due = check.began // a frame from the time of the check may have yet to be reported
	c.failures = 0
	c.contest = contest{}
	c.stage = rejected
	if c.lastUsed.After(check.began) {
		c.stage = waiting
	}
}

// standByForLost puts the addresses on standby that a new offer takes away, although the guest has not abandoned them.
func (p *Port) standByForLost(now time.Time, offer *podnet.Adoption) {
	abandoned := p.Claims().Abandoned
	isLost := func(addr netip.Addr) bool {
		_, inRange := offer.RangeOf(addr)
		return inRange && !offer.Grants(addr) && !slices.Contains(abandoned, addr)
	}
	for _, granted := range p.offer.Addrs() {
		if addr := granted.Addr(); isLost(addr) && !p.Tracks(addr) {
			// The pause lets the new holder's port begin to work.
			lost := &candidate{addr: addr, lastUsed: now, due: now.Add(takeover.StandbyInterval), standby: true, hasPartner: true}
			lost.contest = p.contests[addr].afterLoss(now)
			if lost.contest.yields(now) {
				lost.due = now // a guest that has given the address up must be seen without it before a fail-back
			}
			p.candidates = append(p.candidates, lost)
		}
	}
}

// Without a gateway, the nodes on both sides of a partition find the other guest silent. The earlier holder wins
// that contest: its node takes the address back at once, and a node that loses an address so soon after taking it yields.
// It tries again at growing intervals, because the holder may fail before the partition ends. A node that hears the
// DHCP server knows that its node is not cut off, and never yields, so it wins even against the earlier holder.

const (
	// contestTime is how soon after a takeover the loss of the address makes a node yield. It is longer than the controller
	// delays a takeover.
	contestTime = 20 * time.Second
	// firstYield is longer than contestTime, so that the winner doesn't yield to the next attempt.
	firstYield, longestYield = 30 * time.Second, 5 * time.Minute
)

var errContested = errors.New("another VM has taken it back but doesn't answer, so its node or this one may be cut off from the network")

// contest is the history of an address that was taken over while the node may have been cut off. It ends when the guest removes
// the address, or the other holder answers.
type contest struct {
	taken      time.Time
	losses     int
	yieldUntil time.Time
}

// afterLoss returns the contest after another NIC has taken the address.
func (c contest) afterLoss(now time.Time) contest {
	if now.Sub(c.taken) >= contestTime {
		return contest{}
	}
	return contest{losses: c.losses + 1, yieldUntil: now.Add(backoff.Delay(firstYield, longestYield, c.losses))}
}

// yields reports whether the holder's silence is to be ignored.
func (c contest) yields(now time.Time) bool { return now.Before(c.yieldUntil) }
