// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// portRecords decides what the controller writes about a port into the pod's annotation: a backup copy of the port's
// database row, and the port's problems.
type portRecords struct {
	objects    *sourceObjects
	rows       *existingRows
	networks   *networks
	arbiter    *addressArbiter
	policies   *policyObjects
	migrations *migrations
}

func newPortRecords(st *State) *portRecords {
	return &portRecords{
		objects:    st.objects,
		rows:       st.rows,
		networks:   st.networks,
		arbiter:    st.arbiter,
		policies:   st.policies,
		migrations: st.migrations,
	}
}

// recordEdit returns the edit that makes the backup copy of a port's row in the pod's annotation match the row that the
// port should have, or nil if no edit is needed.
func (pr *portRecords) recordEdit(k rowgroup.Key, out Outcome) *RecordEdit {
	p, e, ok := pr.objects.annotationEntryOf(k)
	if !ok || !pr.mayEditRecord(p, e) {
		return nil
	}
	row := pr.rows.Get(k)
	if !out.Keep {
		row = summarizeRows(k, out.Rows)
	}
	if out.Keep && !row.present {
		return nil // the row is lost, so its backup copy must be kept
	}
	var want *portRecord
	if row.present && row.plugin == pr.objects.plugin && pr.needsRecord(k, p, e, row) {
		want = pr.recordFor(k, p, e, row)
	}
	if deepEqual(want, e.record) {
		return nil
	}
	return &RecordEdit{nadKey: k.NADKey(), record: want}
}

// mayEditRecord reports whether this controller, and not another one, is responsible for the backup copy of a port's
// row in the pod's annotation.
func (pr *portRecords) mayEditRecord(p *pod, e annotationEntry) bool {
	if e.record == nil {
		return pr.objects.locationOf(p) == inOurZone
	}
	return pr.objects.mayOverwriteAnnotation(p, e.record.Plugin, e.record.Zone)
}

// recordFor returns the backup copy of a port's row for the pod's annotation, or nil if the network's settings are not
// known.
func (pr *portRecords) recordFor(k rowgroup.Key, p *pod, e annotationEntry, row rowSummary) *portRecord {
	s := pr.rows.lastKnownSettings(row.network)
	if nads := pr.networks.served.Get(row.network); len(nads) > 0 {
		s = nads[0].settings()
	}
	if s.netConf(row.network, k.NAD()) == nil {
		return nil
	}
	isStarting := !pr.networks.anyPodOfNIC(p, e, (*pod).wasAttached)
	return &portRecord{
		Plugin:     pr.objects.plugin,
		Zone:       pr.objects.zone,
		PodUID:     p.uid,
		Network:    row.network,
		Settings:   s,
		MAC:        row.mac,
		ClientID:   row.clientID,
		Addresses:  row.addrs,
		VirtualIPs: row.virtual,
		Stations:   row.stations,
		Disabled:   row.disabled,
		Policies:   strings.Join(slices.Sorted(pr.policies.retained.Get(namespaceOnNetwork{row.network, k.Namespace()}.String())), " "),

		StartedInConflict: (isStarting || pr.arbiter.startedInConflict(k)) && pr.arbiter.hasAddressConflict(k, e, row.network),
	}
}

// needsRecord reports whether a port needs a backup copy of its row in the pod's annotation. It does if its row, or its
// network's, might be derived differently after the database was lost.
func (pr *portRecords) needsRecord(k rowgroup.Key, p *pod, e annotationEntry, row rowSummary) bool {
	n := pr.objects.nads.Get(k.NAD())
	if n == nil || pr.networks.nads.Get(k.NAD()).conf == nil || n.conf == nil || n.hasInvalidJSONKey() || n.conf.Name != row.network {
		return true // the NAD no longer shows which network the port is on
	}
	d := pr.networks.disputes.Get(row.network)
	if d.rejectedNADHasPods || d.rejectedNAD && !p.wasAttached(e) || slices.Contains(d.ports, k) {
		return true
	}
	return pr.policies.retained.Has(namespaceOnNetwork{row.network, k.Namespace()}.String()) ||
		p.hasPortNameCollision(k) ||
		slices.ContainsFunc(e.clients(), func(c annotationEntry) bool { return pr.arbiter.hasAddressConflict(k, c, row.network) }) ||
		!row.disabled && pr.migrations.waitsForSourceZone(p, e)
}
