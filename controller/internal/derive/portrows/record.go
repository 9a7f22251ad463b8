// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
)

// Records decides what the controller writes about a port into the pod's annotation: a backup copy of the port's
// database row, a guest's leased addresses, its VirtualMachine's labels, and the port's problems.
type Records struct {
	objects    *input.Objects
	rows       *nbrows.Existing
	networks   *netdef.Networks
	arbiter    *arbiter.Arbiter
	policies   *policyrows.Policies
	migrations *guests.Migrations
}

// NewRecords returns the rules for port records and reports of problems.
func NewRecords(
	in input.Facts,
	nets *netdef.Networks,
	arb *arbiter.Arbiter,
	policies *policyrows.Policies,
	mig *guests.Migrations,
) *Records {
	return &Records{
		objects:    in.Objects,
		rows:       in.Rows,
		networks:   nets,
		arbiter:    arb,
		policies:   policies,
		migrations: mig,
	}
}

// RecordEdit returns the edit that makes what the pod's annotation says about a port's row match the row that the port should
// have, or nil if no edit is needed.
func (pr *Records) RecordEdit(k rowgroup.Key, out derived.Outcome) *nbrows.RecordEdit {
	p, e, ok := pr.objects.EntryOf(k)
	if !ok || e.Record == nil && pr.objects.LocationOf(p) != input.InOurZone {
		return nil
	}
	row := pr.rows.Get(k)
	if !out.Keep {
		row = nbrows.Summarize(k, out.Rows)
	}
	if out.Keep && !row.Present {
		return nil // the row is lost, so its backup copy must be kept
	}
	edit := nbrows.RecordEdit{NADKey: k.NADKey()}
	isOurs := row.Present && row.Plugin == pr.objects.Plugin
	if pr.mayEditRecord(p, e) {
		if isOurs && pr.needsRecord(k, p, e, row) {
			edit.Record = pr.recordFor(k, p, e, row)
		}
		edit.SetsRecord = !derivation.DeepEqual(edit.Record, e.Record)
	}
	if pr.objects.LocationOf(p) == input.InOurZone && (isOurs || e.Leases != nil && e.Leases.Plugin == pr.objects.Plugin) {
		edit.Leases = pr.leasesFor(e, row)
		edit.SetsLeases = !derivation.DeepEqual(edit.Leases, e.Leases)
	}
	if pr.objects.LocationOf(p) == input.InOurZone && isOurs && e.IsVM {
		edit.VMLabels = vmlabels.ParseRecord(p.VMLabels)
		edit.SetsVMLabels = e.HasWrongVMLabels
	}
	if !edit.SetsRecord && !edit.SetsLeases && !edit.SetsVMLabels {
		return nil
	}
	return &edit
}

// leasesFor returns the leased addresses of a guest's row for the other zones, or nil if there are none.
func (pr *Records) leasesFor(e input.Entry, row nbrows.Summary) *nbrows.PortLeases {
	if !e.IsVM || !pr.objects.HasZones() {
		return nil
	}
	macs := map[netip.Addr]string{}
	for _, client := range row.Clients() {
		for _, a := range client.OwnIPv4() {
			macs[a] = client.MAC
		}
	}
	for _, a := range e.GrantedAddrs() {
		delete(macs, a)
	}
	if len(macs) == 0 {
		return nil
	}
	return &nbrows.PortLeases{Plugin: pr.objects.Plugin, MACs: macs}
}

// mayEditRecord reports whether this controller, and not another one, is responsible for the backup copy of a port's
// row in the pod's annotation.
func (pr *Records) mayEditRecord(p *input.Pod, e input.Entry) bool {
	if e.Record == nil {
		return pr.objects.LocationOf(p) == input.InOurZone
	}
	return pr.objects.MayOverwriteAnnotation(p, e.Record.Plugin, e.Record.Zone)
}

// recordFor returns the backup copy of a port's row for the pod's annotation, or nil if the network's settings are not
// known.
func (pr *Records) recordFor(k rowgroup.Key, p *input.Pod, e input.Entry, row nbrows.Summary) *nbrows.PortRecord {
	s := pr.rows.LastKnownSettings(row.Network)
	if nads := pr.networks.Served.Get(row.Network); len(nads) > 0 {
		s = pr.networks.SettingsToStore(nads[0])
	}
	s = s.OnlyFor(p.Node)
	if s.NetConf(row.Network, k.NAD()) == nil {
		return nil
	}
	isStarting := !pr.networks.AnyPodOfNIC(p, e, (*input.Pod).WasAttached)
	return &nbrows.PortRecord{
		Plugin:     pr.objects.Plugin,
		Zone:       pr.objects.Zone,
		PodUID:     p.UID,
		Network:    row.Network,
		Settings:   s,
		MAC:        row.MAC,
		ClientID:   row.ClientID,
		Addresses:  row.Addrs,
		VirtualIPs: row.Virtual,
		Stations:   row.Stations,
		Disabled:   row.Disabled,
		Policies:   strings.Join(slices.Sorted(pr.policies.Retained.Get(input.NamespaceOnNetwork{Network: row.Network, Namespace: k.Namespace()}.String())), " "),

		StartedInConflict: (isStarting || pr.arbiter.StartedInConflict(k)) && pr.arbiter.HasAddressConflict(k, e, row.Network),
	}
}

// needsRecord reports whether a port needs a backup copy of its row in the pod's annotation. It does if its row, or its
// network's, might be derived differently after the database was lost.
func (pr *Records) needsRecord(k rowgroup.Key, p *input.Pod, e input.Entry, row nbrows.Summary) bool {
	n := pr.objects.NADs.Get(k.NAD())
	if n == nil || pr.networks.NADs.Get(k.NAD()).Conf == nil || n.Conf == nil || n.HasInvalidJSONKey() || n.Conf.Name != row.Network {
		return true // the NAD no longer shows which network the port is on
	}
	d := pr.networks.Disputes.Get(row.Network)
	if d.RejectedNADHasPods || d.RejectedNAD && !p.WasAttached(e) || slices.Contains(d.Ports, k) {
		return true
	}
	return pr.policies.Retained.Has(input.NamespaceOnNetwork{Network: row.Network, Namespace: k.Namespace()}.String()) ||
		len(p.WithPortNameOf(k)) > 0 ||
		slices.ContainsFunc(e.Clients(), func(c input.Entry) bool { return pr.arbiter.HasAddressConflict(k, c, row.Network) }) ||
		!row.Disabled && pr.migrations.WaitsForSourceZone(p, e)
}

// RecordedProblems returns the problems that this controller, or an earlier run of it, has written into the pod's
// annotation for a port.
func (pr *Records) RecordedProblems(k rowgroup.Key) []entryproblem.Problem {
	_, e, ok := pr.objects.EntryOf(k)
	if !ok || e.Report.Plugin != pr.objects.Plugin || e.Report.Zone != pr.objects.Zone {
		return nil
	}
	return e.Report.Problems
}

// ReportFor returns the report of a port's problems, and whether it has to be written into the pod's annotation.
func (pr *Records) ReportFor(k rowgroup.Key, problems []entryproblem.Problem) (r entryproblem.Report, write bool) {
	p, e, ok := pr.objects.EntryOf(k)
	if !ok || slices.Equal(problems, e.Report.Problems) {
		return r, false
	}
	r = entryproblem.Report{Plugin: pr.objects.Plugin, Zone: pr.objects.Zone, Problems: problems}
	if len(e.Report.Problems) == 0 {
		return r, pr.objects.LocationOf(p) == input.InOurZone
	}
	return r, pr.objects.MayOverwriteAnnotation(p, e.Report.Plugin, e.Report.Zone)
}
