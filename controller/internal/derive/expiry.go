// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// A pod on a dead node can't give anything back, and its object can stay for ever. So others may
// take what it has once Kubernetes has begun to delete the pod. On a live node, the daemon gives
// things back, and says so in the annotation.

// givenUp reports whether a port's pod is being deleted, but its node is dead and can't finish that.
func (s *sourceObjects) givenUp(k rowgroup.Key) bool {
	p := s.pods.Get(k.PodName())
	return p != nil && p.leaving && s.onDeadNode(p)
}

func (s *sourceObjects) onDeadNode(p *pod) bool {
	n := s.nodes.Get(p.node)
	return n != nil && n.dead
}

// lapsed reports whether the lease of a pod on a dead node has ended. A node that only seems dead may
// go on renewing it. But then the DHCP server gives the address to no other pod.
func (r *rights) lapsed(p *pod, e entry) bool {
	if !r.objects.onDeadNode(p) || e.Expires.IsZero() {
		return false
	}
	return r.derivations.Passed(latestEnd(p, e, r.objects.nodes.Get(p.node).deadSince))
}

// latestEnd returns the latest time at which a lease ends that nobody has renewed since its node died. Not every
// renewal is written to the annotation, so the last one may have been just before that.
func latestEnd(p *pod, e entry, died time.Time) time.Time {
	if p.vm != "" || died.Before(e.Renews) {
		return e.Expires // for a guest, the node writes every renewal that it sees
	}
	leaseTime := time.Duration(e.LeaseTime) * time.Second
	if leaseTime == 0 && !p.created.IsZero() {
		leaseTime = e.Expires.Sub(p.created) // an upper bound for entries that don't say
	}
	if end := died.Add(leaseTime); end.After(e.Expires) {
		return end
	}
	return e.Expires
}
