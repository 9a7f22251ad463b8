// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
)

func TestReportClaimsNoMoreThanWasSeen(t *testing.T) {
	began, found := time.Now(), []string{"foreign_mac"}
	for name, c := range map[string]struct {
		age       time.Duration
		earlier   []string
		isSampled bool
		want      audit.Report
	}{
		"just begun":             {time.Second, nil, true, audit.Report{}},
		"observed":               {time.Minute, nil, true, audit.Report{Observed: true}},
		"without a sampler":      {time.Minute, nil, false, audit.Report{}},
		"after a restart":        {time.Minute, found, true, audit.Report{WouldDrop: found, Observed: true}},
		"long after the restart": {2 * time.Hour, found, true, audit.Report{Observed: true}},
	} {
		p := &port{learner: &learner{began: began, earlier: audit.Report{WouldDrop: slices.Clone(c.earlier)}}}
		if got := p.wantedReport(began.Add(c.age), nil, c.isSampled); !got.Equal(&c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestFindingWithoutSamplesOutlastsRestart(t *testing.T) {
	began := time.Now()
	earlier := audit.Report{WouldDrop: []string{"forwarded"}, Findings: map[string]audit.Finding{"forwarded": {First: began, Last: began}}, Observed: true}
	p := &port{learner: &learner{began: began, earlier: earlier.Merge(audit.Report{})}}
	if got := p.wantedReport(began.Add(24*time.Hour), nil, true); !got.Equal(&earlier) {
		t.Errorf("a day later: got %+v, want %+v", got, earlier)
	}
	if got := p.wantedReport(began.Add(audit.FindingLifetime), nil, true); !got.Equal(&audit.Report{Observed: true}) {
		t.Errorf("after its lifetime: got %+v", got)
	}
}
