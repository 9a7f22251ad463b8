// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Audit describes an attachment that a NetworkGrant puts into audit mode.
type Audit struct {
	// State says whether the workload is ready for port security to be enforced: see assess.AuditReadiness.
	State string `json:"state"`
	// WouldDrop has the reasons for which port security would have dropped frames since the mode began, unless a grant
	// allows them now. The trace command explains them.
	WouldDrop []string `json:"wouldDrop,omitempty"`
	// Seen says when, by reason. Older node daemons don't report that.
	Seen map[string]Period `json:"seen,omitempty"`
}

// Period has the times of the first and the last of some frames. Last may lag by ten minutes.
type Period struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
}

// setAudit describes an attachment's audit mode.
func (a *Attachment) setAudit(record assess.Record) {
	if record.Audit.Grant == nil {
		return
	}
	a.Audit = &Audit{State: assess.AuditReadiness(record)}
	if a.Audit.State != assess.AuditNotReady {
		return
	}
	a.Audit.WouldDrop = record.Audit.Report.WouldDrop
	a.Audit.Seen = map[string]Period{}
	for reason, f := range record.Audit.Report.Findings {
		a.Audit.Seen[reason] = Period{First: f.First, Last: f.Last}
	}
}

// reconsider lets further findings about the attachment change its state. a may be nil.
func (a *Audit) reconsider(findings []finding.Finding) {
	if a != nil {
		a.State = assess.CorrectAuditReadiness(a.State, findings)
	}
}

// olderFindings returns the findings whose frames have stopped, with their age, for the table. a may be nil.
func (a *Audit) olderFindings(now time.Time) (texts []string) {
	if a == nil {
		return nil
	}
	for _, reason := range a.WouldDrop {
		if seen, ok := a.Seen[reason]; ok && now.Sub(seen.Last) > audit.TimeResolution+time.Minute {
			texts = append(texts, fmt.Sprintf("would-drop:%s (%v ago)", reason, now.Sub(seen.Last).Round(time.Minute)))
		}
	}
	return texts
}
