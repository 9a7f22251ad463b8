// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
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

// lapsed reports whether the lease of a pod on a dead node has ended, as far as the annotation
// shows. The lease may last longer, since not every renewal is written there. But then the DHCP
// server gives the address to no other pod.
func (r *rights) lapsed(p *pod, e entry) bool {
	return r.objects.onDeadNode(p) && !e.Expires.IsZero() && r.derivations.Passed(e.Expires)
}
