// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// TimeResolution is by how much Violation.Last may lag, so that steady traffic causes few writes.
	TimeResolution = 10 * time.Minute
	// MaxSamples is how many samples the violations of one report have together.
	MaxSamples = 16
)

// Violation describes the frames that port security would have dropped for one reason. It stays open until they are allowed.
type Violation struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Samples has one frame of each sender, the oldest sender first. By these, the next daemon can tell when all is granted.
	Samples []Sample `json:"samples,omitempty"`
	// Incomplete says that there were further senders. No grant closes such a violation, since nobody knows what they need.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Sample is the newest frame of one sender.
type Sample struct {
	Frame
	Activity
}

// Activity sums up all frames of one sender.
type Activity struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Claimed says that a frame has named its source as the sender's own address, as ARP does.
	Claimed bool `json:"claimed,omitempty"`
}

// Merge sums up two records of a sender's activity. Either may be the zero value.
func (s Activity) Merge(other Activity) Activity {
	return Activity{First: earlier(s.First, other.First), Last: later(s.Last, other.Last), Claimed: s.Claimed || other.Claimed}
}

// Frame is the stored form of a sampler.Sample.
type Frame struct {
	SourceMAC      string     `json:"source_mac"`
	DestinationMAC string     `json:"destination_mac"`
	Tagged         bool       `json:"tagged,omitempty"`
	VLAN           int        `json:"vlan,omitempty"`
	Protocol       string     `json:"protocol"`
	Source         netip.Addr `json:"source,omitzero"`
	Destination    netip.Addr `json:"destination,omitzero"`
	ARPSenderMAC   string     `json:"arp_sender_mac,omitempty"`
}

// isCloseTo reports whether the difference between two violations is not worth a write.
func (v Violation) isCloseTo(other Violation) bool {
	if v.Incomplete != other.Incomplete || !v.First.Equal(other.First) || v.Last.Sub(other.Last).Abs() >= TimeResolution {
		return false
	}
	return v.Incomplete || slices.EqualFunc(v.Samples, other.Samples, Sample.isCloseTo) // The senders of a flood keep changing.
}

func (s Sample) isCloseTo(other Sample) bool {
	return s.First.Equal(other.First) && s.Claimed == other.Claimed && s.Last.Sub(other.Last).Abs() < TimeResolution
}

// mergeViolations returns the violations of two reports. Of two with one reason, it takes the newer one and the earlier beginning.
func mergeViolations(a, b map[string]Violation) map[string]Violation {
	merged := map[string]Violation{}
	maps.Copy(merged, a)
	for reason, v := range b {
		first := earlier(v.First, a[reason].First)
		if a[reason].Last.After(v.Last) {
			v = a[reason]
		}
		v.First = first
		merged[reason] = v
	}
	return merged
}

// earlier returns the earlier of two times. The zero Time stands for an unknown one.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
