// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Each start of a VM is a new pod, possibly on another node. To let a VM start while the DHCP server is down, its lease
// is stored in a place that outlasts pods and controllers, and that no tenant can write to: a row of DHCP_Options. No
// port refers to this row, so it never reaches the southbound database.
//
// The VM's next pod can be in any zone. So the VM's zone also publishes the lease, and the next zone reads it when the VM
// starts (lease_zones.go). If either zone can't do so, the next zone has a row of its own, as it has for all VMs of such
// zones.
//
// A zone can't wait until a pod ends to store its lease, because that may happen while no controller is running. Nor can
// it skip renewals: a client renews when half of its lease is left, so a row that has missed one renewal expires at the next.
//
// The row follows the VM's annotation entry while there is one, and is kept afterwards. It is deleted when the lease
// expires, when another port gets the address, or when the network is deleted. So there is at most one row for each
// address. The published record is removed with the row, unless the VM has moved to another zone that publishes it.

// storedLeases derives the rows that store the lease of a VM from one of its pods to the next.
type storedLeases struct {
	derivations *graph
	objects     *sourceObjects
	rows        *existingRows
	ports       *portIndexes
	networks    *networks
	arbiter     *addressArbiter
	learner     *AddressLearner

	// enabled means that the caller can write a stored lease into the annotation of a new pod.
	enabled bool
	// publishes means that the caller writes and reads published records.
	publishes bool
	reads     *factMap[rowgroup.Key, *LeaseRead] // by port
}

func newStoredLeases(st *State, o Options) *storedLeases {
	return &storedLeases{
		derivations: st.derivations,
		objects:     st.objects,
		rows:        st.rows,
		ports:       st.ports,
		networks:    st.networks,
		arbiter:     st.arbiter,
		learner:     st.learner,
		enabled:     o.PreviousAddresses,
		publishes:   o.PublishLeases,
		reads:       facts.NewMap[rowgroup.Key, *LeaseRead](st.derivations, equal),
	}
}

// leaseKey is the key of external_ids that holds a leaseRow, as JSON.
const leaseKey = "ovn-dhcp-ipam/lease"

// leaseRow is a stored lease, together with the VLAN or layer2 subnet on which it is valid. The lease is nil if there is
// no row.
type leaseRow struct {
	*podnet.StoredLease
	storedlease.Segment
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
		ExternalIDs: map[string]string{nbdb.OwnIDKey: k.String(), leaseKey: string(text)},
	}}}
}

func leaseSegmentOf(conf *podnet.NetConf) storedlease.Segment {
	if router, ok := topology.RouterOf(conf); ok {
		return storedlease.Segment{Subnet: router.Subnet().String()}
	}
	return storedlease.Segment{PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID}
}

// beginTrackingLease starts to maintain the row that keeps a VM's lease for its next pod, if the port is a VM's and the
// pod's annotation has a DHCP state for it.
func (sl *storedLeases) beginTrackingLease(port rowgroup.Key) {
	p, e, ok := sl.objects.annotationEntryOf(port)
	if !sl.enabled || !ok || p.vm == "" || e.State == "" || !sl.objects.storesLeasesOf(p) {
		return
	}
	sl.ports.byMAC.DependOn(e.mac) // the lease returns to this pod if a migration to another zone fails
	if network := sl.networks.networkOfPort(port); network != "" {
		sl.derivations.Begin(rowgroup.Lease(network, port.Namespace(), e.mac))
	}
}

// desiredLease returns the row and the published record for the network, namespace and MAC address in k.
func (sl *storedLeases) desiredLease(k rowgroup.Key) Outcome {
	existing := parseLeaseRow(sl.rows.Get(k).leaseJSON)
	nads := sl.networks.served.Get(k.Network())
	if len(nads) == 0 {
		if sl.rows.Get(rowgroup.Network(k.Network())).present {
			return Outcome{Keep: sl.rows.Get(k).present}
		}
		return Outcome{Publish: sl.withdrawal(k, existing)}
	}
	conf := nads[0].conf
	p, e := sl.newestReport(k)
	if p != nil {
		return sl.reportedLease(k, p, e, conf, existing)
	}
	if sl.isStillValid(k, existing.StoredLease, existing.Segment, conf) {
		return Outcome{Rows: existing.rows(k)}
	}
	return Outcome{Publish: sl.withdrawal(k, existing)}
}

// reportedLease is desiredLease for a NIC whose newest pod is p.
func (sl *storedLeases) reportedLease(k rowgroup.Key, p *pod, e annotationEntry, conf *podnet.NetConf, existing leaseRow) Outcome {
	if p.vm != "" && !sl.objects.storesLeasesOf(p) {
		// The VM has moved to a zone that takes over its record, so only the row is removed.
		return Outcome{}
	}
	row := leaseRow{StoredLease: sl.leaseInEntry(k, p, e, conf), Segment: leaseSegmentOf(conf)}
	if !sl.publishes || sl.objects.locationOf(p) != inOurZone {
		return Outcome{Rows: row.rows(k), Publish: sl.withdrawal(k, existing)}
	}
	record := &storedlease.Record{NIC: nicOfLease(k), Segment: row.Segment, Lease: row.StoredLease, PodCreated: p.created.UTC()}
	row.PublishedFor = &record.PodCreated
	return Outcome{Rows: row.rows(k), Publish: record}
}

// withdrawal returns the record that removes what this zone has published for a row, or nil if it has published nothing.
func (sl *storedLeases) withdrawal(k rowgroup.Key, row leaseRow) *storedlease.Record {
	if !sl.publishes || row.PublishedFor == nil {
		return nil
	}
	return &storedlease.Record{NIC: nicOfLease(k), PodCreated: *row.PublishedFor}
}

// isStillValid reports whether a stopped VM still has a lease, which may be nil. It has not if the lease has expired, if
// the network has moved to another VLAN or layer2 subnet, or if another port has the address.
func (sl *storedLeases) isStillValid(k rowgroup.Key, lease *podnet.StoredLease, on storedlease.Segment, conf *podnet.NetConf) bool {
	if lease == nil || on != leaseSegmentOf(conf) || sl.hasExpired(lease.Expires) {
		return false
	}
	return !sl.arbiter.isListedByOtherNIC("", k.Network(), lease.Addr.Addr())
}

func (sl *storedLeases) hasExpired(expires time.Time) bool {
	return !expires.IsZero() && sl.derivations.Passed(expires)
}

// newestReport returns the newest pod that has the MAC address in k and whose ADD has written a DHCP state, and its
// annotation entry. The pod is nil if there is none.
func (sl *storedLeases) newestReport(k rowgroup.Key) (newest *pod, newestEntry annotationEntry) {
	for _, port := range slices.SortedFunc(sl.ports.byMAC.Get(k.Name()), rowgroup.Key.Compare) {
		p, e, ok := sl.objects.annotationEntryOf(port)
		if !ok || port.Namespace() != k.Namespace() || e.mac != k.Name() || e.State == "" || sl.networks.networkOfPort(port) != k.Network() {
			continue
		}
		if newest == nil || p.created.After(newest.created) {
			newest, newestEntry = p, e
		}
	}
	return newest, newestEntry
}

// leaseInEntry returns the lease in a pod's annotation entry, or nil if that lease has expired or ends with the pod.
func (sl *storedLeases) leaseInEntry(k rowgroup.Key, p *pod, e annotationEntry, conf *podnet.NetConf) *podnet.StoredLease {
	if p.vm == "" || !e.leaseOutlastsPod(sl.learner.guestsMayChooseAddress(conf)) || sl.hasExpired(e.Expires) {
		return nil
	}
	allowed, _, _ := sl.arbiter.allowedAddresses(e, k.Network())
	if !allowed.Has(e.ipv4Prefix().Addr(), portaddr.Address.IsOwn) {
		return nil
	}
	lease := &podnet.StoredLease{Addr: e.ipv4Prefix(), Server: e.Server, Expires: e.Expires, Answer: e.Answer}
	if i := slices.IndexFunc(e.gateways, netip.Addr.Is4); i >= 0 {
		lease.Gateway = e.gateways[i]
	}
	return lease
}
