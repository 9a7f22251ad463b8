// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Check is work for the caller, who passes its result to Port.Finish.
type Check struct {
	// Addr is an address that the guest uses.
	Addr netip.Addr
	// Probe says to find out whether another host has Addr.
	Probe bool
	// Ask are adopted addresses for which to ask the guest, unless another host has Addr.
	Ask []netip.Addr
	// Standby says to ask the guest first whether it still has Addr.
	Standby bool
	// HasPartner says that another VM holds Addr. The probe then has to prove that this VM is silent.
	HasPartner bool
	// LastHost is the MAC address that has answered for an address on standby in the previous check, or nil. It is asked first.
	LastHost net.HardwareAddr
	// IsRetry says that an address is on standby although no host has answered, as on a node that is cut off.
	IsRetry bool
	// MayBeFailover says that a guest with a working address has just begun to use Addr too.
	MayBeFailover bool
	// LastHostIsPartner says that the silence of LastHost is enough for a claim, since the controller has its record of Addr.
	LastHostIsPartner bool
	// IdentifyAgain says to set Result.HostKind even if LastHost answers.
	IdentifyAgain bool

	began    time.Time
	takeover podnet.Takeover
}

// HostKind is what the API says about a host that answers for an address.
type HostKind int

const (
	// Partner is another VM of the namespace that has adopted the address on the same link.
	Partner HostKind = iota + 1
	// Stranger is any other host.
	Stranger
	// Unidentified means that the API can't tell.
	Unidentified
)

// Result is what a Check has found.
type Result struct {
	// Host is the MAC address of another host that has the address, or nil.
	Host net.HardwareAddr
	// HostKind says who Host is. It is 0 if the API was not asked, because Host is Check.LastHost.
	HostKind HostKind
	// Abandoned are those of Check.Ask for which the guest was silent, while it answered for Check.Addr.
	Abandoned []netip.Addr
	// Removed says that the guest didn't answer for an address on standby.
	Removed bool
	// MayBeCutOff says that no gateway or DHCP server could show that the question for a partner has left the node.
	MayBeCutOff bool
	Err         error
}

// Advance does what is due at the time now, and returns a check to begin. The caller repeats it until there is none.
func (p *Port) Advance(now time.Time) (check Check, ok bool) {
	p.remove(func(c *candidate) bool { return c.stage == rejected && !now.Before(c.lastUsed.Add(forgetAfter)) })
	for _, c := range p.candidates {
		at := p.dueTime(c)
		if at.IsZero() || now.Before(at) {
			continue
		}
		if c.stage == claimed && c.takeover.Begin(now) {
			p.running++
			return Check{Addr: c.addr, Probe: true, HasPartner: true, takeover: c.takeover.Offer}, true
		}
		if cause := p.whyUncheckable(c); cause != "" {
			p.reject(now, c, cause)
			continue
		}
		c.stage = checking
		c.asked = p.askFirst(c)
		p.running++
		check = Check{Addr: c.addr, Probe: true, Ask: c.asked, Standby: c.standby, began: now}
		check.MayBeFailover = p.HasAddress && !c.standby && c.failures == 0
		if c.standby {
			check.IsRetry = c.lastHost == nil && c.failures > 0
			check.HasPartner = c.isShared()
			check.LastHostIsPartner = c.lastHost != nil && c.hostKind == Partner
			check.IdentifyAgain = c.hostKind != Partner && c.failures == quickStandbyChecks // its own claim may have been pending
			check.LastHost = c.lastHost
		}
		c.lastHost = nil
		return check, true
	}
	for p.running == 0 && len(p.newAddrs) > 0 && !now.Before(p.settled) {
		check = Check{Addr: p.newAddrs[0], Ask: p.othersThan(p.newAddrs[0])}
		p.newAddrs = p.newAddrs[1:]
		if len(check.Ask) > 0 {
			p.running++
			return check, true
		}
	}
	return Check{}, false
}

// Deadline returns when Advance has something to do, or the zero Time if it has to wait for other input.
func (p *Port) Deadline() time.Time {
	var times []time.Time
	for _, c := range p.candidates {
		times = append(times, p.dueTime(c))
	}
	if len(p.newAddrs) > 0 && p.running == 0 {
		times = append(times, p.settled)
	}
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// dueTime returns when Advance has to act on a candidate, or the zero Time if that waits for the end of a check or
// for the controller.
func (p *Port) dueTime(c *candidate) time.Time {
	_, isRejected := p.rejection(c.addr) // a rejection stays until the controller has seen that the claim is withdrawn
	switch {
	case c.stage == rejected:
		return c.lastUsed.Add(forgetAfter)
	case c.stage == claimed && !c.takeover.Due.IsZero():
		return c.takeover.Due
	case c.stage == claimed:
		return c.due
	case c.stage == checking, isRejected:
		return time.Time{}
	case p.running > 0 && (!p.HasAddress || len(p.askFirst(c)) > 0):
		return time.Time{} // only further addresses are checked side by side, since a failover can bring many at once
	case len(p.askFirst(c)) > 0 && p.settled.After(c.due):
		return p.settled
	}
	return c.due
}

// whyUncheckable returns why a candidate that is due can't be checked, or "" if it can.
func (p *Port) whyUncheckable(c *candidate) string {
	r, inRange := p.offer.RangeOf(c.addr)
	switch {
	case c.stage == claimed:
		return fmt.Sprintf("the controller has not answered within %v: check that it runs, and see the pod's other Events", answerTimeout)
	case c.addr.Is4() && p.NoIPv4:
		return "the VM was attached without IPv4: change the network's ipam.ipv4 and restart the VM, or remove the address from the guest"
	case c.addr.Is6() && p.NoIPv6:
		return "the VM was attached without IPv6: set the network's ipam.ipv6 and restart the VM, or remove the address from the guest"
	case c.addr == r.Gateway, !inRange && p.isGatewayOfRange(c.addr):
		return "it is the gateway's address: give the guest another address; " + granttext.GatewayNeeds
	case !inRange && c.hint != "":
		return p.describeRanges(c.addr) + "; " + c.hint
	case !inRange:
		return p.describeRanges(c.addr)
	}
	return ""
}

// describeRanges is the cause and the remedy for an address outside the ranges.
func (p *Port) describeRanges(addr netip.Addr) string {
	var ranges []string
	for _, r := range rangesOf(p.offer) {
		if r.First.Is4() == addr.Is4() {
			ranges = append(ranges, r.First.String()+"-"+r.Last.String())
		}
	}
	if len(ranges) == 0 {
		return "no range for it is open to the VM's namespace: ask a cluster administrator to open one, or let the guest use DHCP"
	}
	const outside = "it is outside the ranges that are open to the VM's namespace: ask a cluster administrator to open a range for it"
	switch adopted := len(p.othersThan(addr)); {
	case adopted >= podnet.MaxAdoptedPerFamily:
		return fmt.Sprintf("%s, and remove another address from the guest, since a NIC can adopt only %d", outside, podnet.MaxAdoptedPerFamily)
	case adopted > 0:
		return fmt.Sprintf("%s, with addressesPerNIC: %d if the guest also keeps what it has adopted", outside, adopted+1)
	}
	return fmt.Sprintf("%s, or give the guest an address in %s if one is free", outside, strings.Join(ranges, " or "))
}

// askFirst returns the addresses for which to ask the guest before a claim, because the NIC is at its limit.
func (p *Port) askFirst(c *candidate) []netip.Addr {
	r, inRange := p.offer.RangeOf(c.addr)
	others := p.othersThan(c.addr)
	pending := p.count(func(other *candidate) bool { return other.stage == claimed && other.addr.Is4() == c.addr.Is4() })
	if !inRange || len(others)+pending < r.PerNIC {
		return nil
	}
	return others
}

// Finish applies the result of the check that Advance has returned.
func (p *Port) Finish(now time.Time, check Check, result Result) {
	p.running--
	if !check.takeover.IsZero() {
		p.finishTakeover(now, check, result)
		return
	}
	// A guest that has begun to check its addresses again may have been unable to answer.
	disturbed := len(result.Abandoned) > 0 && now.Before(p.settled)
	if !check.Probe && disturbed {
		p.addNewAddress(check.Addr)
		return
	}
	if !check.Probe {
		p.abandoned = append(p.abandoned, result.Abandoned...)
		return
	}
	c := p.find(check.Addr)
	if c == nil {
		return // it has been granted or leased meanwhile
	}
	_, isRejected := p.rejection(c.addr)
	switch {
	case result.Removed:
		c.endStandby(check)
	case result.Err != nil, result.Host != nil:
		p.rejectAfterCheck(now, c, result)
	case c.contest.yields(now):
		p.rejectAfterCheck(now, c, Result{Err: errContested})
	case disturbed, isRejected:
		c.stage = waiting
	default:
		c.stage = claimed
		c.takeover = takeover.Progress{}
		c.due = now.Add(answerTimeout)
		c.replaces = slices.Clone(result.Abandoned)
	}
}
