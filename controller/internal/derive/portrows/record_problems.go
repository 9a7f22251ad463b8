// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
)

// RecordedProblems returns the problems that this controller, or an earlier run of it, has written into the pod's
// annotation for a port.
func (pr *Records) RecordedProblems(k rowgroup.Key) []entryproblem.Problem {
	_, e, ok := pr.objects.EntryOf(k)
	if !ok || e.Report.Plugin != pr.objects.Plugin || e.Report.Zone != pr.objects.Zone {
		return nil
	}
	return e.Report.Problems
}

// ReportFor returns the report of a port's problems, and whether it has to be written into the pod's annotation.
func (pr *Records) ReportFor(k rowgroup.Key, problems []entryproblem.Problem) (r entryproblem.Report, write bool) {
	p, e, ok := pr.objects.EntryOf(k)
	if !ok || slices.Equal(problems, e.Report.Problems) {
		return r, false
	}
	r = entryproblem.Report{Plugin: pr.objects.Plugin, Zone: pr.objects.Zone, Problems: problems}
	if len(e.Report.Problems) == 0 {
		return r, pr.objects.LocationOf(p) == input.InOurZone
	}
	return r, pr.objects.MayOverwriteAnnotation(p, e.Report.Plugin, e.Report.Zone)
}
