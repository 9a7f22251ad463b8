// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding/objectrules"
)

// storeFindings keeps the findings about an object for the metric. Those about a pod are in its entries, where its node counts them.
func (l *loop) storeFindings(o object.Ref, messages map[string]string) {
	if o.Kind == object.KindPod || len(messages) == 0 {
		l.findings.Delete(o)
		return
	}
	var findings []finding.Finding
	for reason, message := range messages {
		f := objectrules.OfObject(l.state.DescribeProblem(o, reason, message))
		f.Subject.Segment = "" // It can change without a change of the problem, and would then be out of date.
		findings = append(findings, f)
	}
	l.findings.Store(o, findings)
}

// listFindings is safe for concurrent use. It returns nothing while the loop follows no changes.
func (l *loop) listFindings() (all []finding.Finding) {
	if !l.inStep.Load() {
		return nil
	}
	for _, findings := range l.findings.Range {
		all = append(all, findings.([]finding.Finding)...)
	}
	return all
}

// countNodeAttachments updates the gauge by which an alert knows which nodes need a daemon.
func (l *loop) countNodeAttachments() {
	gauge := l.metrics.nodeAttachments
	for node, count := range l.state.TakeAttachmentCounts() {
		isOurs := l.zone.name == "" || l.zone.nodes[node] != ""
		if isOurs && count > 0 {
			gauge.WithLabelValues(node).Set(float64(count))
			continue
		}
		existed := gauge.DeleteLabelValues(node)
		if existed && l.zone.name != "" {
			// The alert goes by the last value of a zone's series that has vanished, since the controller may have gone with the daemon.
			gauge.WithLabelValues(node).Set(0)
		}
	}
}
