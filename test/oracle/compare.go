// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func isOutage(f finding.Finding) bool { return f.Impact == finding.Outage }

// firstCause returns the name of a finding's first cause, or "" if its observation is itself the cause.
func firstCause(f finding.Finding) string {
	if len(f.Causes) == 0 {
		return ""
	}
	return f.Causes[0].Name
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
	case !slices.Contains([]string{"", finding.UnknownCause.Name, trueCauses[t.Site.Fault]}, firstCause(f)):
		return "wrong cause " + firstCause(f)
	}
	return ""
}
