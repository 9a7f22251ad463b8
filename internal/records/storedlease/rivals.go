// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package storedlease

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Records of different NICs are rivals if they have the same address on the same segment. A zone withdraws its record when
// the address goes to another port, but it may be down at that time. So the zone of the new holder removes it as well.

// addressHash returns what rivals have in common. The record must have a lease.
func (r Record) addressHash() string {
	return hashedName("address", r.segment().Key()+"/"+r.Lease.Addr.Addr().String())
}

// mayPrecede reports whether there is a sign that r got the address before its rival did. Both must have a lease.
func (r Record) mayPrecede(rival Record) bool {
	endsEarlier := !r.Lease.Expires.IsZero() && r.Lease.Expires.Before(rival.Lease.Expires)
	return endsEarlier || r.PodCreated.Before(rival.PodCreated)
}

// removeRivals removes the rivals of a record, and reports whether the record is the latest of them all. If that is in
// doubt, as after a delayed write, none should be published. The real holder publishes again when it renews its lease.
func (s *Store) removeRivals(ctx context.Context, r Record) (isLatest bool, err error) {
	selector := addressLabel + "=" + r.addressHash()
	list, err := s.api.List(ctx, metav1.ListOptions{LabelSelector: selector, ResourceVersion: "0"}) // from the server's cache
	if err != nil {
		return false, err
	}
	isLatest = true
	for _, lease := range list.Items {
		rival, _ := decode(&lease) // an invalid record counts as none
		if rival.Lease == nil || rival.NIC == r.NIC {
			continue
		}
		if r.mayPrecede(rival) {
			isLatest = false
		}
		if err := s.deleteUnchanged(ctx, &lease); err != nil {
			return false, err
		}
	}
	return isLatest, nil
}
