// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// NeedsAdoptions reports whether the caller has to watch the store of adopted addresses. Once true, it stays so.
func (st *State) NeedsAdoptions() bool { return st.adopted.Needed }

// SetAdoptions replaces all records of adopted addresses, which are given by the names of their Leases.
func (st *State) SetAdoptions(records map[string]*adopted.Record) {
	st.adopted.ReplaceAll(records)
	st.InvalidateGrantStatuses()
}

// SetAdoption stores the record in a Lease; nil means that it is gone. Calls must be in the order of the store's watch.
func (st *State) SetAdoption(name string, r *adopted.Record) {
	at := st.adopted.Set(name, r)
	st.grantStatus.Usage.Update(at)
}

// SetAdoptionsError records why SetAdoptions hasn't been called yet.
func (st *State) SetAdoptionsError(err error) { st.adopted.SetReadError(err) }

// TakeAdoptionWrites returns the writes that DeriveDue has found the records to need. Those of a port are in its Outcome.
func (st *State) TakeAdoptionWrites() []*derived.AdoptionWrite {
	return st.adoptions.TakeWrites()
}

// BeginAdoptionWrite records that the caller is about to make a write.
func (st *State) BeginAdoptionWrite(w *derived.AdoptionWrite) { st.adopted.BeginWrite(w) }

// EndAdoptionWrite records the result of a write, and reports whether it is a failure that is worth logging.
func (st *State) EndAdoptionWrite(w *derived.AdoptionWrite, err error) (failed bool) {
	return st.adopted.EndWrite(w, err)
}

// AdoptionMetrics returns the collector that counts adopted addresses. The collector is safe for concurrent use.
func (st *State) AdoptionMetrics() prometheus.Collector { return st.adopted.Gauge }
