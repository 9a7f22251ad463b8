// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bynetwork

import (
	"regexp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NewFindings returns the gauge on which the alerts are built. daemon tells the node's from the controller's, since one process can
// have both. list returns the present findings, and may be called at any time, also concurrently.
func NewFindings(daemon string, list func() []finding.Finding) prometheus.Collector {
	opts := prometheus.GaugeOpts{
		Name:        "ovn_dhcp_ipam_findings",
		Help:        "Workloads, VLANs and other objects that have a problem now, by impact: outage, at-risk or advice.",
		ConstLabels: prometheus.Labels{"daemon": daemon},
	}
	return NewCensus(opts, []string{"kind", "reason", "impact"}, func(one func(Place, ...string)) {
		for _, f := range worstOfEachReason(list()) {
			one(PlaceOf(f.Subject), string(f.Subject.Kind), reasonLabel(f.Reason), string(f.Impact))
		}
	})
}

var validReason = regexp.MustCompile(`^[A-Za-z0-9]{1,64}$`)

// reasonLabel allows the reasons of newer versions, but not every text that a pod's annotation can have.
func reasonLabel(reason string) string {
	if !validReason.MatchString(reason) {
		return others
	}
	return reason
}

// PlaceOf returns where a subject is.
func PlaceOf(s finding.Subject) Place {
	return Place{Node: s.Node, Network: podnet.NADName(s.Network), Segment: s.Segment}
}

// worstOfEachReason leaves each subject one finding for each reason. A workload may have one for each of its addresses.
func worstOfEachReason(findings []finding.Finding) (worst []finding.Finding) {
	type key struct {
		subject finding.Subject
		reason  string
	}
	finding.SortByImpact(findings)
	seen := map[key]bool{}
	for _, f := range findings {
		if k := (key{f.Subject, f.Reason}); !seen[k] {
			seen[k] = true
			worst = append(worst, f)
		}
	}
	return worst
}
