// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file finds the leases that other zones have stored and published (see package storedlease).

// SetZonePublishes records whether a zone publishes the leases of its VMs. If that has changed, it returns the zone's
// pods, which the caller has to store again with SetPod.
func (st *State) SetZonePublishes(zone string, publishes bool) (pods []object.Ref) {
	s := st.objects
	if !s.publishingZones.Set(zone, publishes, publishes) {
		return nil
	}
	for name, n := range s.nodes.All() {
		if !n.inZone(zone) {
			continue
		}
		for pod := range s.podsByNode.Peek(name) {
			pods = append(pods, object.Pod(pod))
		}
		if !publishes { // otherwise the packed pods stay packed
			pods = append(pods, s.pods.packedOnNode(name)...)
		}
	}
	return pods
}

// storesLeasesOf reports whether this zone stores a pod's leases. It does unless another zone publishes them.
func (s *sourceObjects) storesLeasesOf(p *pod) bool {
	return !s.isInOtherPublishingZone(s.nodes.Get(p.node))
}

// isInOtherPublishingZone reports whether a node exists, and is in another zone that publishes its leases.
func (s *sourceObjects) isInOtherPublishingZone(n *node) bool {
	return s.zone != "" && n != nil && !n.inZone(s.zone) && slices.ContainsFunc(n.zones, s.publishingZones.Get)
}

// LeaseRead is the read of a NIC's published record, for which a new port waits.
type LeaseRead struct {
	NIC    storedlease.NIC
	result *storedlease.Record // nil until the read has ended
}

// BeginLeaseRead records that the caller has started the read in a port's Outcome.
func (st *State) BeginLeaseRead(port rowgroup.Key, read *LeaseRead) {
	st.leases.reads.Set(port, read, true)
}

// EndLeaseRead stores the result of a read, unless the port no longer waits for it.
func (st *State) EndLeaseRead(port rowgroup.Key, read *LeaseRead, result storedlease.Record) {
	if st.leases.reads.Peek(port) == read {
		st.leases.reads.Set(port, &LeaseRead{NIC: read.NIC, result: &result}, true)
	}
}

// forgetReads forgets what was read for the ports of a pod, except for those whose ADD still has no result. now is the
// current pod of that name, or nil.
func (sl *storedLeases) forgetReads(old, now *pod) {
	if old == nil {
		return
	}
	for _, e := range old.entries {
		if now != nil && now.uid == old.uid {
			if e, ok := now.entry(e.key); ok && e.State == "" {
				continue
			}
		}
		sl.reads.Set(e.key, nil, false)
	}
}

// leaseToStartOn returns the lease with key k on which a new port may start, or nil if there is none. If the port has to
// wait for the published record, it returns the port's outcome instead.
func (sl *storedLeases) leaseToStartOn(port, k rowgroup.Key) (lease *podnet.StoredLease, wait *Outcome) {
	nads := sl.networks.served.Get(k.Network())
	if len(nads) == 0 {
		return nil, nil
	}
	conf := nads[0].conf
	if p, e := sl.newestReport(k); p != nil {
		return sl.leaseInEntry(k, p, e, conf), nil
	}
	row := parseLeaseRow(sl.rows.Get(k).leaseJSON)
	if sl.isStillValid(k, row.StoredLease, row.Segment, conf) {
		return row.StoredLease, nil
	}
	if !sl.publishes {
		return nil, nil
	}
	switch read := sl.reads.Get(port); {
	case read == nil || read.NIC != nicOfLease(k):
		return nil, &Outcome{Keep: true, ReadLease: &LeaseRead{NIC: nicOfLease(k)}}
	case read.result == nil:
		return nil, &Outcome{Keep: true}
	case sl.isStillValid(k, read.result.Lease, read.result.Segment, conf):
		return read.result.Lease, nil
	}
	return nil, nil
}

func nicOfLease(k rowgroup.Key) storedlease.NIC {
	return storedlease.NIC{Network: k.Network(), Namespace: k.Namespace(), MAC: k.Name()}
}
