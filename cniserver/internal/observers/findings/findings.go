// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package findings gives the alerts the same findings that the commands draw from the entries. It works from what the node daemon has in
// memory, which may be newer than the entries.
package findings

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/problems"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/startrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Lister lists the findings of a node.
type Lister struct {
	Node        string
	Attachments *state.Store
	Pods        *podapi.Writer
	Syncer      *portsync.Syncer
	Ports       *portlimit.Gate
	Problems    *problems.Monitor
	Starts      *starts.Tracker
	// CheckDaemon returns an error while the daemon lacks capabilities, or can't see the network namespace of a pod.
	CheckDaemon func() error
}

// portUsageTimeout is how long a scrape waits for a session with Open vSwitch.
const portUsageTimeout = 200 * time.Millisecond

// List returns the findings about the node, its segments and its workloads. It doesn't ask the API, which may be down.
func (l *Lister) List() []finding.Finding {
	var all []finding.Finding
	segments := map[state.Segment]bool{}
	l.surveyCurrent(func(a state.Attachment) {
		segments[a.Segment()] = true
		for _, f := range finding.WithoutConsequences(assess.Recorded(l.RecordOf(a))) {
			f.Subject = problems.SubjectOf(l.Node, a) // A fault of a segment or network counts once for each attachment that it affects.
			all = append(all, f)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), portUsageTimeout)
	defer cancel()
	for on, usage := range l.Ports.UsageOfAll(ctx, segments) {
		all = append(all, assess.OfPortUsage(l.Node, bynetwork.SegmentName(on), usage)...)
	}
	if err := l.CheckDaemon(); err != nil {
		all = append(all, assess.OfUnreadyDaemon(l.Node, err))
	}
	return append(all, startrules.OfFailedStarts(l.Starts.List())...)
}

// surveyCurrent visits the live attachments that no newer sandbox has replaced.
func (l *Lister) surveyCurrent(visit func(state.Attachment)) {
	l.Attachments.Survey(func(a state.Attachment) {
		if a.IsLive() && !l.Attachments.IsReplaced(a) {
			visit(a)
		}
	})
}

// CountUnleased counts the workloads on a segment that can't start or work for lack of a lease.
func (l *Lister) CountUnleased(on state.Segment) (count int) {
	count = len(l.Starts.WithoutLease(on))
	l.surveyCurrent(func(a state.Attachment) {
		if a.Segment() == on && assess.LacksLease(l.RecordOf(a)) {
			count++
		}
	})
	return count
}

// RecordOf returns what the API will say about an attachment once the node has written all that it knows.
func (l *Lister) RecordOf(a state.Attachment) assess.Record {
	known := l.Problems.Latest(a)
	pod := known.Pod
	if pod == nil {
		pod = assess.StandInPod(a.VM) // The daemon has not been able to read the pod since its start.
	}
	record := assess.RecordOf(pod, a.NADKey, l.Syncer.CurrentEntry(a, l.Pods.Annotation().Value(pod)))
	if known.IsInspected {
		record.NodeProblems = known.Problems
	}
	return record
}
