// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package trace follows a pod's attachment to a network through everything that it needs to get an address, and names the
// first place where that stops. Others collect the evidence. This package has the types in which the node daemon and the
// controller report what they know, and shows the conclusions from them as a list of checks.
//
// Both daemons answer on unix sockets, to root and their own user. "ovn-dhcp-ipam ask", run in a
// daemon's pod, asks there and prints the answer. So the API server is the only way to the daemons.
package trace

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/tracerow"
)

// Finding is what was found out at one place.
type Finding = tracerow.Finding

// Verdict is the state of an attachment at one place.
type Verdict = tracerow.Verdict

// These are the verdicts.
const (
	OK      = assess.OK
	Failed  = assess.Failed
	Warning = assess.Warning
	Unknown = assess.Unknown
	Pending = assess.Pending
	Skipped = assess.Skipped
)

// Diagnose follows an attachment from the pod to the DHCP server and back. It looks at every place. The attachment stops at
// the first place that Failed, and later findings can be consequences of that.
func Diagnose(now time.Time, e Evidence) []Finding { return assess.Diagnose(now, e) }

// Stop returns the first finding that Failed, nil if there is none.
func Stop(findings []Finding) *Finding { return tracerow.Stop(findings) }

// Packets returns the packets that test an attachment: an ARP request, an ICMP echo request, and DHCP.
// Of these, policies can stop only the echo request. Without an address or a network there are none.
func Packets(e Evidence) []Packet { return assess.Packets(e) }

// Needs returns what the site must provide for an attachment's network, as far as its configuration says.
func Needs(e Evidence) []string { return assess.Needs(e) }
