// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
)

// A pod on a dead node can't release its addresses, and its Pod object can remain forever. Other pods may therefore take
// its addresses once Kubernetes has begun to delete it. On a live node, the daemon releases the addresses and records
// that in the annotation.

// latestLeaseExpiry returns the latest time at which an attachment's lease can expire, given that its node has not
// renewed it since the node died. Not every renewal is written to the annotation, so the last one may have happened
// just before the node died.
func latestLeaseExpiry(p *input.Pod, e input.Entry, died time.Time) time.Time {
	if p.VM != "" || died.Before(e.Renews) {
		return e.Expires // for a guest, the node writes every renewal that it sees
	}
	leaseTime := time.Duration(e.LeaseTime) * time.Second
	if leaseTime == 0 && !p.Created.IsZero() {
		leaseTime = e.Expires.Sub(p.Created) // an upper bound for annotations that don't record the lease time
	}
	if end := died.Add(leaseTime); end.After(e.Expires) {
		return end
	}
	return e.Expires
}

// LeaseExpiredOnDeadNode reports whether a pod is on a dead node and its lease has expired. A node that only seems dead
// may keep renewing the lease. That is safe, because the DHCP server then gives the address to no other pod.
func (arb *Arbiter) LeaseExpiredOnDeadNode(p *input.Pod, e input.Entry) bool {
	if !arb.objects.OnDeadNode(p) || e.Expires.IsZero() {
		return false
	}
	return arb.derivations.Passed(latestLeaseExpiry(p, e, arb.objects.Nodes.Get(p.Node).DeadSince))
}

// isAbandoned reports whether a client's pod is on a dead node, and is being deleted or has an expired lease.
func (arb *Arbiter) isAbandoned(p *input.Pod, e input.Entry) bool {
	return arb.LeaseExpiredOnDeadNode(p, e) || arb.objects.IsTerminatingOnDeadNode(e.Key)
}
