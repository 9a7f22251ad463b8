// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// SilenceError reports that no server gave a lease in time, with all that is known about the reason.
type SilenceError struct {
	Interface string
	// Elapsed is the time since the first DISCOVER.
	Elapsed time.Duration
	// Discovers and Requests count the messages sent.
	Discovers, Requests int
	// Received is how many frames of any kind the interface has received since
	// the first wait for an answer timed out.
	Received uint64
	// Discarded counts the DHCP messages that arrived but were not accepted as an answer, by reason.
	Discarded map[string]int
	// NAKs counts the servers' NAKs. NAK holds the server and the text of the last one.
	NAKs int
	NAK  string
	// Conflict describes the last declined address, which another host uses.
	Conflict string
	// SendErr is the error of the last send, if that failed.
	SendErr error
	// Err is the context's error.
	Err error
}

// Unwrap returns the context's error.
func (e *SilenceError) Unwrap() error { return e.Err }

// Error describes all fields in one line.
func (e *SilenceError) Error() string {
	var b strings.Builder
	// Remedy: Look for the pod's MAC address in the DHCP server's log. If the server saw no request, check the network's VLAN. If the server
	// replied, check that it honors
	// the broadcast flag.
	fmt.Fprintf(&b, "no lease on %s in %s: sent %d DISCOVER and %d REQUEST", e.Interface, e.Elapsed.Round(time.Millisecond), e.Discovers, e.Requests)
	switch {
	case e.NAKs > 0:
		fmt.Fprintf(&b, ", rejected by %d NAK, last: %s", e.NAKs, e.NAK)
	case len(e.Discarded) > 0:
	case e.Received == 0:
		b.WriteString(", received nothing at all")
	default:
		fmt.Fprintf(&b, ", no DHCP reply among %d frames received", e.Received)
	}
	separator := ", discarded DHCP messages: "
	for _, reason := range slices.Sorted(maps.Keys(e.Discarded)) {
		fmt.Fprintf(&b, "%s%d %s", separator, e.Discarded[reason], reason)
		separator = ", "
	}
	if e.Conflict != "" {
		fmt.Fprintf(&b, ", declined: %s", e.Conflict)
	}
	if e.SendErr != nil {
		fmt.Fprintf(&b, ", sending failed: %v", e.SendErr)
	}
	if !errors.Is(e.Err, context.DeadlineExceeded) { // The text begins with the time that has passed.
		fmt.Fprintf(&b, ": %v", e.Err)
	}
	return b.String()
}
