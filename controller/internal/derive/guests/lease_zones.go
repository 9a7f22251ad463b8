// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file finds the leases that other zones have stored and published (see package storedlease).

// ForgetReads forgets what was read for the ports of a pod, except for those whose ADD still has no result. now is the
// current pod of that name, or nil.
func (sl *StoredLeases) ForgetReads(old, now *input.Pod) {
	if old == nil {
		return
	}
	for _, e := range old.Entries {
		if now != nil && now.UID == old.UID {
			if e, ok := now.Entry(e.Key); ok && e.State == "" {
				continue
			}
		}
		sl.reads.Set(e.Key, nil, false)
	}
}

// leaseToStartOn returns the lease with key k on which a new port may start, or nil if there is none. If the port has to
// wait for the published record, it returns the port's outcome instead.
func (sl *StoredLeases) leaseToStartOn(port, k rowgroup.Key) (lease *podnet.StoredLease, wait *derived.Outcome) {
	nads := sl.networks.Served.Get(k.Network())
	if len(nads) == 0 {
		return nil, nil
	}
	conf := nads[0].Conf
	if p, e := sl.newestReport(k); p != nil {
		return sl.leaseInEntry(k, p, e, conf), nil
	}
	row := parseLeaseRow(sl.rows.Get(k).LeaseJSON)
	if sl.isStillValid(k, row.StoredLease, row.Scope, conf) {
		return row.StoredLease, nil
	}
	if !sl.publishes {
		return nil, nil
	}
	switch read := sl.reads.Get(port); {
	case read == nil || read.NIC != nicOfLease(k):
		return nil, &derived.Outcome{Keep: true, ReadLease: &derived.LeaseRead{NIC: nicOfLease(k)}}
	case read.Result == nil:
		return nil, &derived.Outcome{Keep: true}
	case sl.isStillValid(k, read.Result.Lease, read.Result.Scope, conf):
		return read.Result.Lease, nil
	}
	return nil, nil
}

func nicOfLease(k rowgroup.Key) storedlease.NIC {
	return storedlease.NIC{Network: k.Network(), Namespace: k.Namespace(), MAC: k.Name()}
}

// BeginRead records that the caller has started the read in a port's Outcome.
func (sl *StoredLeases) BeginRead(port rowgroup.Key, read *derived.LeaseRead) {
	sl.reads.Set(port, read, true)
}

// EndRead stores the result of a read, unless the port no longer waits for it.
func (sl *StoredLeases) EndRead(port rowgroup.Key, read *derived.LeaseRead, result storedlease.Record) {
	if sl.reads.Peek(port) == read {
		sl.reads.Set(port, &derived.LeaseRead{NIC: read.NIC, Result: &result}, true)
	}
}
