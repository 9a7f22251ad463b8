// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Each start of a VM is a new pod, possibly on another node. To let a VM start while the DHCP server is down, its lease
// is stored in a place that outlasts pods and controllers, and that no tenant can write to: a row of DHCP_Options. No
// port refers to this row, so it never reaches the southbound database.
//
// The VM's next pod can be in any zone. So the VM's zone also publishes the lease, and the next zone reads it when the VM
// starts. If either zone can't do so, the next zone has a row of its own, as it has for all VMs of such
// zones.
//
// A zone can't wait until a pod ends to store its lease, because that may happen while no controller is running. Nor can
// it skip renewals: a client renews when half of its lease is left, so a row that has missed one renewal expires at the next.
//
// The row follows the VM's annotation entry while there is one, and is kept afterwards. It is deleted when the lease
// expires, when another port gets the address, or when the network is deleted. So there is at most one row for each
// address. The published record is removed with the row, unless the VM has moved to another zone that publishes it.

// StoredLeases derives the rows that store the lease of a VM from one of its pods to the next.
type StoredLeases struct {
	derivations *derivation.Graph
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	networks    *netdef.Networks
	arbiter     *arbiter.Arbiter
	learner     *learning.Learner

	// enabled means that the caller can write a stored lease into the annotation of a new pod.
	enabled bool
	// publishes means that the caller writes and reads published records.
	publishes bool
	reads     *derivation.Map[rowgroup.Key, *derived.LeaseRead] // by port
}

// NewStoredLeases returns the rules for stored leases. enabled means that the controller can write annotations, and
// publishes that it exchanges leases with other zones.
func NewStoredLeases(in input.Facts, nets *netdef.Networks, arb *arbiter.Arbiter, learner *learning.Learner, enabled, publishes bool) *StoredLeases {
	return &StoredLeases{
		derivations: in.Derivations,
		objects:     in.Objects,
		rows:        in.Rows,
		ports:       in.Ports,
		networks:    nets,
		arbiter:     arb,
		learner:     learner,
		enabled:     enabled,
		publishes:   publishes,
		reads:       facts.NewMap[rowgroup.Key, *derived.LeaseRead](in.Derivations, derivation.Equal),
	}
}

// leaseRow is a stored lease, together with the VLAN or layer2 subnet on which it is valid. The lease is nil if there is
// no row.
type leaseRow struct {
	*podnet.StoredLease
	storedlease.Scope
	// PublishedFor is the PodCreated of the record that this zone has published, or nil if it has published none.
	PublishedFor *time.Time `json:"published_for,omitempty"`
}

// parseLeaseRow returns the zero value if text is empty or invalid.
func parseLeaseRow(text string) leaseRow {
	var row leaseRow
	if json.Unmarshal([]byte(text), &row) != nil || row.Validate() != nil {
		return leaseRow{}
	}
	return row
}

func (row leaseRow) rows(k rowgroup.Key) nbdb.Rows {
	if row.StoredLease == nil {
		return nbdb.Rows{}
	}
	text, _ := json.Marshal(row) // can't fail, because the lease was read from JSON
	return nbdb.Rows{DHCPOptions: []nbdb.DHCPOptions{{
		CIDR:        row.Addr.Masked().String(),
		ExternalIDs: map[string]string{nbdb.OwnIDKey: k.String(), nbrows.LeaseKey: string(text)},
	}}}
}

func leaseScopeOf(conf *podnet.NetConf) storedlease.Scope {
	if router, ok := topology.RouterOf(conf, ""); ok {
		return storedlease.Scope{Subnet: router.Subnet().String()}
	}
	return storedlease.Scope{PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID}
}

// BeginTrackingLease starts to maintain the row that keeps a VM's lease for its next pod, if the port is a VM's and the
// pod's annotation has a DHCP state for it.
func (sl *StoredLeases) BeginTrackingLease(port rowgroup.Key) {
	p, e, ok := sl.objects.EntryOf(port)
	if !sl.enabled || !ok || p.VM == "" || e.State == "" || !sl.objects.StoresLeasesOf(p) {
		return
	}
	sl.ports.ByMAC.DependOn(e.MAC) // the lease returns to this pod if a migration to another zone fails
	if network := sl.networks.NetworkOfPort(port); network != "" {
		sl.derivations.Begin(rowgroup.Lease(network, port.Namespace(), e.MAC))
	}
}

// DesiredLease returns the row and the published record for the network, namespace and MAC address in k.
func (sl *StoredLeases) DesiredLease(k rowgroup.Key) derived.Outcome {
	existing := parseLeaseRow(sl.rows.Get(k).LeaseJSON)
	nads := sl.networks.Served.Get(k.Network())
	if len(nads) == 0 {
		if sl.rows.Get(rowgroup.Network(k.Network())).Present {
			return derived.Outcome{Keep: sl.rows.Get(k).Present}
		}
		return derived.Outcome{Publish: sl.withdrawal(k, existing)}
	}
	conf := nads[0].Conf
	p, e := sl.newestReport(k)
	if p != nil {
		return sl.reportedLease(k, p, e, conf, existing)
	}
	if sl.isStillValid(k, existing.StoredLease, existing.Scope, conf) {
		return derived.Outcome{Rows: existing.rows(k)}
	}
	return derived.Outcome{Publish: sl.withdrawal(k, existing)}
}

// reportedLease is DesiredLease for a NIC whose newest pod is p.
func (sl *StoredLeases) reportedLease(k rowgroup.Key, p *input.Pod, e input.Entry, conf *podnet.NetConf, existing leaseRow) derived.Outcome {
	if p.VM != "" && !sl.objects.StoresLeasesOf(p) {
		// The VM has moved to a zone that takes over its record, so only the row is removed.
		return derived.Outcome{}
	}
	row := leaseRow{StoredLease: sl.leaseInEntry(k, p, e, conf), Scope: leaseScopeOf(conf)}
	if !sl.publishes || sl.objects.LocationOf(p) != input.InOurZone {
		return derived.Outcome{Rows: row.rows(k), Publish: sl.withdrawal(k, existing)}
	}
	record := &storedlease.Record{NIC: nicOfLease(k), Scope: row.Scope, Lease: row.StoredLease, PodCreated: p.Created.UTC()}
	row.PublishedFor = &record.PodCreated
	return derived.Outcome{Rows: row.rows(k), Publish: record}
}

// withdrawal returns the record that removes what this zone has published for a row, or nil if it has published nothing.
func (sl *StoredLeases) withdrawal(k rowgroup.Key, row leaseRow) *storedlease.Record {
	if !sl.publishes || row.PublishedFor == nil {
		return nil
	}
	return &storedlease.Record{NIC: nicOfLease(k), PodCreated: *row.PublishedFor}
}

// isStillValid reports whether a stopped VM still has a lease, which may be nil. It has not if the lease has expired, if
// the network has moved to another VLAN or layer2 subnet, or if another port has the address.
func (sl *StoredLeases) isStillValid(k rowgroup.Key, lease *podnet.StoredLease, on storedlease.Scope, conf *podnet.NetConf) bool {
	if lease == nil || on != leaseScopeOf(conf) || sl.hasExpired(lease.Expires) {
		return false
	}
	return !sl.arbiter.IsListedByOtherNIC("", k.Network(), lease.Addr.Addr())
}

func (sl *StoredLeases) hasExpired(expires time.Time) bool {
	return !expires.IsZero() && sl.derivations.Passed(expires)
}

// newestReport returns the newest pod that has the MAC address in k and whose ADD has written a DHCP state, and its
// annotation entry. The pod is nil if there is none.
func (sl *StoredLeases) newestReport(k rowgroup.Key) (newest *input.Pod, newestEntry input.Entry) {
	for _, port := range slices.SortedFunc(sl.ports.ByMAC.Get(k.Name()), rowgroup.Key.Compare) {
		p, e, ok := sl.objects.EntryOf(port)
		if !ok || port.Namespace() != k.Namespace() || e.MAC != k.Name() || e.State == "" || sl.networks.NetworkOfPort(port) != k.Network() {
			continue
		}
		if newest == nil || p.Created.After(newest.Created) {
			newest, newestEntry = p, e
		}
	}
	return newest, newestEntry
}

// leaseInEntry returns the lease in a pod's annotation entry, or nil if that lease has expired or ends with the pod.
func (sl *StoredLeases) leaseInEntry(k rowgroup.Key, p *input.Pod, e input.Entry, conf *podnet.NetConf) *podnet.StoredLease {
	if p.VM == "" || !e.LeaseOutlastsPod(sl.learner.GuestsMayChooseAddress(conf)) || sl.hasExpired(e.Expires) {
		return nil
	}
	allowed, _, _ := sl.arbiter.AllowedAddresses(e, k.Network())
	if !allowed.Has(e.IPv4Prefix().Addr(), portaddr.Address.IsOwn) {
		return nil
	}
	lease := &podnet.StoredLease{Addr: e.IPv4Prefix(), Server: e.Server, Expires: e.Expires, Answer: e.Answer}
	if e.Renewal.Identity != "" {
		lease.Identity = dhcpidentity.Encode(dhcpidentity.Decode(e.Renewal.Identity)) // This limits its size.
	}
	if i := slices.IndexFunc(e.Gateways, netip.Addr.Is4); i >= 0 {
		lease.Gateway = e.Gateways[i]
	}
	return lease
}

// The following functions find the leases that other zones have stored and published (see package storedlease).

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
