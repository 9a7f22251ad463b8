// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Each start of a VM is a new pod, possibly on another node. To let a VM start while the DHCP server is down, its lease
// is stored in a place that outlasts pods and controllers, and that no tenant can write to: a row of DHCP_Options. No
// port refers to this row, so it never reaches the southbound database.
//
// Each zone stores the leases of all zones, because the VM's next pod can be in any of them. A zone can't wait until a
// pod ends to store its lease, because that may happen while no controller is running. Nor can it skip renewals: a
// client renews when half of its lease is left, so a row that has missed one renewal expires at the next.
//
// The row follows the VM's annotation entry while there is one, and is kept afterwards. It is deleted when the lease
// expires, when another port gets the address, or when the network is deleted. So there is at most one row for each
// address.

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
}

func newStoredLeases(st *State, enabled bool) *storedLeases {
	return &storedLeases{
		derivations: st.derivations,
		objects:     st.objects,
		rows:        st.rows,
		ports:       st.ports,
		networks:    st.networks,
		arbiter:     st.arbiter,
		learner:     st.learner,
		enabled:     enabled,
	}
}

// leaseKey is the key of external_ids that holds a leaseRecord, as JSON.
const leaseKey = "ovn-dhcp-ipam/lease"

// leaseRecord is a stored lease, together with the VLAN or layer2 subnet on which it is valid.
type leaseRecord struct {
	podnet.StoredLease
	leaseSegment
}

// leaseSegment identifies a network segment: a VLAN, or the subnet of a layer2 network.
type leaseSegment struct {
	PhysicalNetwork string `json:"physical_network"`
	VLAN            int    `json:"vlan,omitempty"`
	Subnet          string `json:"subnet,omitempty"`
}

func leaseSegmentOf(conf *podnet.NetConf) leaseSegment {
	if router, ok := topology.RouterOf(conf); ok {
		return leaseSegment{Subnet: router.Subnet().String()}
	}
	return leaseSegment{PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID}
}

// beginTrackingLease starts to maintain the row that keeps a VM's lease for its next pod, if the port is a VM's and the
// pod's annotation has a DHCP state for it.
func (sl *storedLeases) beginTrackingLease(port rowgroup.Key) {
	p, e, ok := sl.objects.annotationEntryOf(port)
	if !sl.enabled || !ok || p.vm == "" || e.State == "" {
		return
	}
	if network := sl.networks.networkOfPort(port); network != "" {
		sl.derivations.Begin(rowgroup.Lease(network, port.Namespace(), e.mac))
	}
}

func (sl *storedLeases) desiredLease(k rowgroup.Key) Outcome {
	nads := sl.networks.served.Get(k.Network())
	if len(nads) == 0 {
		return Outcome{Keep: sl.rows.Get(rowgroup.Network(k.Network())).present && sl.rows.Get(k).present}
	}
	lease := sl.storedLease(k)
	if lease == nil {
		return Outcome{}
	}
	text, _ := json.Marshal(leaseRecord{*lease, leaseSegmentOf(nads[0].conf)}) // can't fail, because the lease was read from JSON
	return Outcome{Rows: nbdb.Rows{DHCPOptions: []nbdb.DHCPOptions{{
		CIDR:        lease.Addr.Masked().String(),
		ExternalIDs: map[string]string{nbdb.OwnIDKey: k.String(), leaseKey: string(text)},
	}}}}
}

// storedLease returns the lease that should be stored for the network, namespace and MAC address in k, or nil if there
// is none.
func (sl *storedLeases) storedLease(k rowgroup.Key) *podnet.StoredLease {
	nads := sl.networks.served.Get(k.Network())
	if len(nads) == 0 {
		return nil
	}
	lease, reported := sl.leaseInAnnotation(k, nads[0].conf)
	if !reported {
		lease = parseLeaseRecord(sl.rows.Get(k).leaseJSON, nads[0].conf)
	}
	if lease == nil || !lease.Expires.IsZero() && sl.derivations.Passed(lease.Expires) {
		return nil
	}
	if !reported && sl.arbiter.isListedByOtherNIC("", k.Network(), lease.Addr.Addr()) {
		return nil
	}
	return lease
}

// leaseInAnnotation returns the lease in the annotation entry of the newest pod that has the MAC address in k, or nil if
// that lease ends with the pod. reported is false if there is no such entry, or if its ADD has not yet written a DHCP
// state.
func (sl *storedLeases) leaseInAnnotation(k rowgroup.Key, conf *podnet.NetConf) (lease *podnet.StoredLease, reported bool) {
	var newest *pod
	var newestEntry annotationEntry
	for _, port := range slices.SortedFunc(sl.ports.byMAC.Get(k.Name()), rowgroup.Key.Compare) {
		p, e, ok := sl.objects.annotationEntryOf(port)
		if !ok || port.Namespace() != k.Namespace() || e.mac != k.Name() || e.State == "" || sl.networks.networkOfPort(port) != k.Network() {
			continue
		}
		if newest == nil || p.created.After(newest.created) {
			newest, newestEntry = p, e
		}
	}
	if newest == nil {
		return nil, false
	}
	allowed, _, _ := sl.arbiter.allowedAddresses(newestEntry, k.Network())
	if newest.vm == "" || !allowed.Has(newestEntry.ipv4Prefix().Addr(), portaddr.Address.IsOwn) || !newestEntry.leaseOutlastsPod(sl.learner.guestsMayChooseAddress(conf)) {
		return nil, true
	}
	lease = &podnet.StoredLease{Addr: newestEntry.ipv4Prefix(), Server: newestEntry.Server, Expires: newestEntry.Expires, Answer: newestEntry.Answer}
	if i := slices.IndexFunc(newestEntry.gateways, netip.Addr.Is4); i >= 0 {
		lease.Gateway = newestEntry.gateways[i]
	}
	return lease, true
}

// parseLeaseRecord returns the lease in a leaseRecord's JSON. It returns nil if the record is invalid, or if the network
// has since moved to another VLAN or layer2 subnet.
func parseLeaseRecord(text string, conf *podnet.NetConf) *podnet.StoredLease {
	var r leaseRecord
	if json.Unmarshal([]byte(text), &r) != nil || r.Validate() != nil {
		return nil
	}
	if r.leaseSegment != leaseSegmentOf(conf) {
		return nil
	}
	return &r.StoredLease
}
