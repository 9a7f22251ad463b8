// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestMisplacedPluginIsFaultOrWarning(t *testing.T) {
	working := ListedAttachment{Workload: "a", Node: "n1", Works: true}
	failing := ListedAttachment{Workload: "b", Node: "n1", Findings: []finding.Finding{
		{Subject: finding.Subject{Kind: finding.Workload, Name: "b"}, Reason: podevent.FailedCreatePodSandBox, Impact: finding.Outage},
	}}
	for name, c := range map[string]struct {
		lookup      assess.PluginLookup
		attachments []ListedAttachment
		want        finding.Impact // of the first finding; Advice stands for a warning
	}{
		"before the first pod":           {assess.LookupMayFail, nil, finding.AtRisk},
		"a pod shows that it is found":   {assess.LookupMayFail, []ListedAttachment{working}, finding.Advice},
		"a pod has failed":               {assess.LookupMayFail, []ListedAttachment{working, failing}, finding.Outage},
		"an earlier copy serves the pod": {assess.LookupFails, []ListedAttachment{working}, finding.AtRisk},
		"a pod fails for another reason": {assess.LookupSucceeds, []ListedAttachment{failing}, finding.Advice},
	} {
		misplaced := map[string]*assess.MisplacedPlugin{"n1": {Dir: "/opt/cni/bin", Lookup: c.lookup}, "n2": {Dir: "/opt/cni/bin", Lookup: c.lookup}}
		h := OfCluster(Cluster{Attachments: c.attachments, Prerequisites: &assess.Prerequisites{MisplacedPlugins: misplaced}})
		got := finding.Advice
		if len(h.Findings) > 0 && h.Findings[0].Reason == podevent.PluginNotInstalled {
			got = h.Findings[0].Impact
		}
		if got != c.want || (len(h.Warnings) == 1) != (c.want == finding.Advice) {
			t.Errorf("%s: findings %+v and warnings %q, want the impact %v", name, h.Findings, h.Warnings, c.want)
		}
	}
}
