// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func isOutage(f finding.Finding) bool { return f.Impact == finding.Outage }

// maxCandidates is how many causes a finding may name.
const maxCandidates = 3

// rankOfTruth returns the index of the fault among a finding's causes, or -1.
func (t *Trial) rankOfTruth(f finding.Finding) int {
	return slices.IndexFunc(f.Causes, func(c finding.Cause) bool { return c.Name == trueCauses[t.Site.Fault] })
}

// compare returns how findings differ from what the traffic has shown in the present phase.
func (t *Trial) compare(found Findings) error {
	errs := []error{t.findUntruths(found)}
	for _, w := range t.Site.Workloads {
		if t.isHarmed(w) && !slices.ContainsFunc(found[w.Name], isOutage) && t.Site.blindSpot(w) == "" {
			errs = append(errs, fmt.Errorf("missed outage of %s", w.Name))
		}
	}
	return errors.Join(errs...)
}

func (t *Trial) isHarmed(w Workload) bool { return slices.Contains(t.harmed, w.Name) }

// findUntruths returns the false alarms and wrong causes.
func (t *Trial) findUntruths(found Findings) error {
	var errs []error
	for _, w := range t.Site.Workloads {
		for _, f := range found[w.Name] {
			if untruth := t.untruthIn(w, f); untruth != "" {
				errs = append(errs, fmt.Errorf("%s on %s: %s %s: %s", untruth, w.Name, f.Impact, f.Reason, f.Message()))
			}
		}
	}
	return errors.Join(errs...)
}

func (t *Trial) untruthIn(w Workload, f finding.Finding) string {
	isAffected := t.isHarmed(w) || t.hasFault && w.Kind == IdleNIC && t.Site.wouldHarm(w)
	switch {
	case f.Impact == finding.Advice:
		return ""
	case f.Impact == finding.AtRisk && t.hasFault && t.Site.Fault == ServerDown: // Leases will end.
		return ""
	case !isAffected:
		return "false alarm"
	case len(f.Causes) > maxCandidates:
		return "too many causes"
	case len(f.Causes) == 0 && f.Reason != podevent.SiteUnreachable: // The observation is itself the cause.
		return ""
	case t.rankOfTruth(f) < 0:
		return "wrong cause"
	}
	return ""
}
