// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package traceview

import (
	"reflect"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Changes returns the text of what has changed since some earlier traces, or "" if no check has.
func (t Attachment) Changes(before []Attachment, now time.Time, width int) string {
	changed := changedFindings(before, t)
	if len(changed) == 0 {
		return ""
	}
	news := newAdvice(before, t)
	return findingsText(news, now, width) + checkLines(changed, news, width)
}

// changedFindings returns an attachment's findings that have a new verdict or remedy, or count further dropped frames.
// The evidence of other findings has times that change with each check.
func changedFindings(before []Attachment, now Attachment) []tracerow.Finding {
	shown := func(t Attachment) []tracerow.Finding {
		return append(tracerow.Relevant(t.Findings), t.Packets...)
	}
	known := shown(earlierTrace(before, now))
	return slices.DeleteFunc(shown(now), func(f tracerow.Finding) bool {
		return slices.ContainsFunc(known, func(old tracerow.Finding) bool {
			if f.Place != finding.PlaceDrops && f.Place != finding.PlaceAudit {
				old.Evidence = f.Evidence
			}
			return old == f
		})
	})
}

// newAdvice returns the part of an attachment's assessment that has a new reason, impact or remedy.
func newAdvice(before []Attachment, now Attachment) []finding.Finding {
	known := earlierTrace(before, now).Assessment
	return slices.DeleteFunc(slices.Clone(now.Assessment), func(f finding.Finding) bool {
		return slices.ContainsFunc(known, func(old finding.Finding) bool {
			return old.Reason == f.Reason && old.Impact == f.Impact && reflect.DeepEqual(old.Remedies, f.Remedies)
		})
	})
}

// earlierTrace returns the last trace of the same attachment, or the zero value.
func earlierTrace(before []Attachment, now Attachment) Attachment {
	for _, t := range before {
		if t.Pod == now.Pod && t.Network == now.Network {
			return t
		}
	}
	return Attachment{}
}
