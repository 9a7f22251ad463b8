// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Verdict is the state of an attachment at one place.
type Verdict string

// These are the verdicts.
const (
	OK      Verdict = "ok"
	Failed  Verdict = "failed"
	Warning Verdict = "warning"
	// Unknown says that the evidence could not be obtained.
	Unknown Verdict = "unknown"
	// Pending says that the attachment has not come to this place yet.
	Pending Verdict = "pending"
	// Skipped says that the check doesn't apply to this kind of attachment.
	Skipped Verdict = "skipped"
)

// Row is a Result as the command trace prints it, also in its JSON.
type Row struct {
	Place    string  `json:"place"`
	Verdict  Verdict `json:"verdict"`
	Evidence string  `json:"evidence"`
	// Remedy says what to do, "" for nothing.
	Remedy string `json:"remedy,omitempty"`
	// TurnedOff names the observer without which the check was not made. The verdict is then Unknown.
	TurnedOff observer.Name `json:"turnedOff,omitempty"`
}

// Stop returns the first row that Failed, nil if there is none.
func Stop(rows []Row) *Row {
	for i := range rows {
		if rows[i].Verdict == Failed {
			return &rows[i]
		}
	}
	return nil
}

// Summary returns the line that ends a diagnosis, or "" if it stops somewhere.
func Summary(rows []Row) string {
	off := slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return r.TurnedOff == "" })
	switch {
	case Stop(rows) != nil:
		return ""
	case slices.ContainsFunc(rows, func(r Row) bool { return r.Place == finding.PlaceGateway && r.Verdict == Unknown && r.TurnedOff == "" }):
		return "nothing has failed, but the node could not confirm that the workload reaches the physical network\n"
	case len(off) > 0:
		return fmt.Sprintf("nothing has failed, but the node has %s turned off\n", plaintext.Count(len(off), "check"))
	case slices.ContainsFunc(rows, func(r Row) bool { return r.Verdict != OK && r.Verdict != Skipped }):
		return "nothing has failed\n"
	}
	return "all in order\n"
}

// Relevant returns the rows up to the place where the attachment stops, and those about frames that are or would be dropped.
func Relevant(rows []Row) (relevant []Row) {
	hasStopped := false
	for _, r := range rows {
		if !hasStopped || (r.Place == finding.PlaceDrops || r.Place == finding.PlaceAudit) && r.Verdict != OK {
			relevant = append(relevant, r)
		}
		hasStopped = hasStopped || r.Verdict == Failed
	}
	return relevant
}

// Columns returns the verdict and the place, which begin the line of a finding.
func Columns(r Row) string {
	mark := string(r.Verdict)
	if r.Verdict == Failed {
		mark = "FAILED"
	}
	if r.TurnedOff != "" {
		mark = "off"
	}
	return fmt.Sprintf("  %-8s %-20s ", mark, r.Place)
}
