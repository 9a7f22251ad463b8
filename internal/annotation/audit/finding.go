// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// FindingLifetime is how long a finding stays open after its last frame, unless a grant allows the frames. It covers weekly jobs.
	FindingLifetime = 8 * 24 * time.Hour
	// TimeResolution is by how much Finding.Last may lag, so that steady traffic causes few writes.
	TimeResolution = 10 * time.Minute
	// MaxSamples is how many samples the findings of one report have together.
	MaxSamples = 8
)

// Finding describes the frames that port security would have dropped for one reason.
type Finding struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Samples has one frame of each sender, or none if they are too many. By these, the next daemon can tell when all is granted.
	Samples []Sample `json:"samples,omitempty"`
}

// Sample is the stored form of a sampler.Sample.
type Sample struct {
	SourceMAC      string     `json:"source_mac"`
	DestinationMAC string     `json:"destination_mac"`
	Tagged         bool       `json:"tagged,omitempty"`
	VLAN           int        `json:"vlan,omitempty"`
	Protocol       string     `json:"protocol"`
	Source         netip.Addr `json:"source,omitzero"`
	Destination    netip.Addr `json:"destination,omitzero"`
	ARPSenderMAC   string     `json:"arp_sender_mac,omitempty"`
}

// isCloseTo reports whether the difference between two findings is not worth a write.
func (f Finding) isCloseTo(other Finding) bool {
	return f.First.Equal(other.First) && f.Last.Sub(other.Last).Abs() < TimeResolution && len(f.Samples) == len(other.Samples)
}

// mergeFindings returns the findings of two reports. Of two with one reason, it takes the newer one and the earlier beginning.
func mergeFindings(a, b map[string]Finding) map[string]Finding {
	merged := map[string]Finding{}
	maps.Copy(merged, a)
	for reason, f := range b {
		first := earlier(f.First, a[reason].First)
		if a[reason].Last.After(f.Last) {
			f = a[reason]
		}
		f.First = first
		merged[reason] = f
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
