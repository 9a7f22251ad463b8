// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import "time"

// A pod on a dead node can't release its addresses, and its Pod object can remain forever. Other pods may therefore take
// its addresses once Kubernetes has begun to delete it. On a live node, the daemon releases the addresses and records
// that in the annotation.

// latestLeaseExpiry returns the latest time at which an attachment's lease can expire, given that its node has not
// renewed it since the node died. Not every renewal is written to the annotation, so the last one may have happened
// just before the node died.
func latestLeaseExpiry(p *pod, e annotationEntry, died time.Time) time.Time {
	if p.vm != "" || died.Before(e.Renews) {
		return e.Expires // for a guest, the node writes every renewal that it sees
	}
	leaseTime := time.Duration(e.LeaseTime) * time.Second
	if leaseTime == 0 && !p.created.IsZero() {
		leaseTime = e.Expires.Sub(p.created) // an upper bound for annotations that don't record the lease time
	}
	if end := died.Add(leaseTime); end.After(e.Expires) {
		return end
	}
	return e.Expires
}

// leaseExpiredOnDeadNode reports whether a pod is on a dead node and its lease has expired. A node that only seems dead
// may keep renewing the lease. That is safe, because the DHCP server then gives the address to no other pod.
func (arb *addressArbiter) leaseExpiredOnDeadNode(p *pod, e annotationEntry) bool {
	if !arb.objects.onDeadNode(p) || e.Expires.IsZero() {
		return false
	}
	return arb.derivations.Passed(latestLeaseExpiry(p, e, arb.objects.nodes.Get(p.node).deadSince))
}

// isAbandoned reports whether a client's pod is on a dead node, and is being deleted or has an expired lease.
func (arb *addressArbiter) isAbandoned(p *pod, e annotationEntry) bool {
	return arb.leaseExpiredOnDeadNode(p, e) || arb.objects.isTerminatingOnDeadNode(e.key)
}
