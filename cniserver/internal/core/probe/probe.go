// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package probe sends all of the node daemon's questions by ARP, neighbor discovery and ICMP, except those within an exchange of
// package dhcp. The main ones are:
//
//   - [Prober.AskGuest]: does this guest still have these addresses?
//   - [Prober.AskNetwork] and [DetectConflict]: does another host answer for this address?
//   - [Sender] and [Capture]: does the site answer a workload, or the node?
//   - [Prober.CallRoll]: which hosts are still behind this port?
//
// A question must change nothing. So none pairs an IP and a MAC address that the workload hasn't paired itself (pairing.go), and
// measurements are paced for the whole node (framebudget.WaitToProbe).
//
// Silence alone proves nothing, since a guest may be paused and a node may be cut off. So a question can name addresses that
// are known to reply, such as the gateway's, and its answer is [Unknown] if they are silent too.
// The timings are the policies of package neigh.
package probe

import (
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
)

// Answer is the answer to a question about one address.
type Answer int

const (
	// Unknown means that the question could not be asked, or that nothing shows that it was heard.
	Unknown Answer = iota
	// Yes means that there was a reply.
	Yes
	// No means that there was none.
	No
)

// Prober asks the questions. A node has only one, because it paces some of them. It is safe for concurrent use.
type Prober struct {
	links links.Opener
	// standby paces StillAnswers.
	standby *rate.Limiter
	// background has the turns of AskInBackground.
	background *semaphore.Weighted
	broadcasts broadcastLog

	mu sync.Mutex
	// foundFree says when AskForAudit has found no host for an address.
	foundFree map[auditedAddress]time.Time
}

// New returns a Prober.
func New(opener links.Opener) *Prober {
	return &Prober{
		links: opener, standby: rate.NewLimiter(standbyRate, 1),
		background: semaphore.NewWeighted(backgroundAtOnce), foundFree: map[auditedAddress]time.Time{},
	}
}

// A guest remembers the sender of an ordinary ARP request. So the node sends those from addresses that no host has.

// OnLinkSender returns the lowest address in the subnet of a guest's IPv4 address, unless a host may have it. Linux before 5.14
// takes it for a broadcast address, and stays silent.
func OnLinkSender(addr netip.Prefix) (sender netip.Addr, ok bool) {
	const longestWithUnusedAddress = 30
	return addr.Masked().Addr(), addr.Bits() <= longestWithUnusedAddress && addr != addr.Masked()
}

// OffLinkSender returns the dummy address of RFC 7600, which a guest reaches by its default route.
func OffLinkSender() netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 0, 8}) }
