// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package traceview

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func TestTraceEndsWithItsConclusion(t *testing.T) {
	const width = 80
	long := strings.Repeat("a frame is dropped, ", 40)
	for impact, fails := range map[finding.Impact]bool{finding.Outage: true, finding.Advice: false} {
		traced := Attachment{
			Findings:   []tracerow.Finding{{Place: finding.PlaceDrops, Verdict: assess.Warning, Evidence: long}},
			Assessment: []finding.Finding{{Impact: impact, Remedies: []finding.Remedy{{Text: long + "so grant it"}}}},
		}
		text := traced.Text(time.Now(), width)
		if (traced.Failure() != nil) != fails || strings.Contains(text, "nothing has failed") == fails || !strings.HasSuffix(text, "it\n") {
			t.Errorf("%s: the error is %v after:\n%s", impact, traced.Failure(), text)
		}
		for line := range strings.SplitSeq(text, "\n") {
			if len(line) > width {
				t.Errorf("this line is longer than %d characters: %s", width, line)
			}
		}
	}
}
