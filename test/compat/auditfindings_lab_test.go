// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// withoutAuditFindings is v0.6.0, which stored only the reasons of its findings.
const withoutAuditFindings = "025d0162"

// auditReport returns the report in a pod's entry, or the zero value.
func (s testSite) auditReport(box sandbox) audit.Report {
	pod, err := s.GetPod("default", box.Pod)
	must(s.t, err)
	if report := audit.Read(pod.Annotations[s.Annotation()])["default/lan"].Report; report != nil {
		return *report
	}
	return audit.Report{}
}

// checkAuditContinues checks that the current build goes on with a recorded audit. It would find the same senders by itself,
// so only the times show that it has taken the findings over.
func (s testSite) checkAuditContinues(box sandbox, stored audit.Report) {
	if len(stored.Findings) == 0 || stored.Watch.Since.IsZero() {
		s.t.Fatalf("the current build reads no findings or no time watched in the recorded report: %+v", stored)
	}
	var now audit.Report
	poll.Eventually(s.t, poll.True("the upgrade to show as a gap in the audit of pod "+box.Pod, func() bool {
		now = s.auditReport(box)
		return now.Watch.GapCount > stored.Watch.GapCount
	}))
	if !now.Watch.Since.Equal(stored.Watch.Since) {
		s.t.Errorf("the audit began at %v, want %v", now.Watch.Since, stored.Watch.Since)
	}
	for reason, want := range stored.Findings {
		got := now.Findings[reason]
		isLost := func(old audit.Sample) bool {
			return !slices.ContainsFunc(got.Samples, func(sample audit.Sample) bool {
				return sample.SourceMAC == old.SourceMAC && sample.Source == old.Source && sample.First.Equal(old.First)
			})
		}
		if !got.First.Equal(want.First) || len(want.Samples) == 0 || slices.ContainsFunc(want.Samples, isLost) {
			s.t.Errorf("the finding %s is %+v, want the beginning and the senders of %+v", reason, got, want)
		}
	}
}
