// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Outcome is what was derived for one port, network, policy or other group of rows: the rows that it should have, and
// the problems found.
type Outcome struct {
	Rows nbdb.Rows
	// Keep leaves existing rows as they are, because too little is known to change them.
	Keep     bool
	Problems []problem.Problem
	// Previous is the pod's previous address, which must be written into its annotation before the port is created. It
	// is nil if there is nothing to write.
	Previous *PreviousAddress
	// ReadLease is the read that the caller has to start before the port can be created; nil for none.
	ReadLease *LeaseRead
	// Publish is what other zones should read about a stored lease. nil leaves the published record as it is.
	Publish *storedlease.Record
	// Edit is to be made in the pod's annotation once the port's row is written; nil for none.
	Edit EntryEdit
	// Audit is to be made once the port's row is written, like Edit.
	Audit *AuditEdit
	// SurveyRelay is the new value of sitesurvey.RelayField, or nil if that stays.
	SurveyRelay *sitesurvey.ID
	// Uplink is to be written into the entry once the port's row is written; nil if there is nothing to write.
	Uplink *uplink.Settings
	// NodeSubnet is to be made once the port's row is written; nil for none.
	NodeSubnet *NodeSubnetEdit
	// Record updates the backup copy of the port's row in the pod's annotation. Unlike Edit, it is also applied if the
	// port has no row or its row is kept unchanged.
	Record *nbrows.RecordEdit
	// Adoption is taken at once, whatever becomes of the rows.
	Adoption AdoptionStep
	// Outage says why a network is cut off from the physical network; "" if it isn't, or if that is not known.
	Outage string
	// Router is set for a transit switch.
	Router *RouterLocation
	// SilentNextHop is the next hop of a port's router if the node reports the site as unreachable, and otherwise nil.
	SilentNextHop *Neighbor
	// Addrs are a port's own addresses, its virtual IPs and the addresses of its stations. Policies match the port by them.
	Addrs []netip.Addr
}

// EntryEdit changes a port's entry in its pod's annotation. It may be called more than once, and on any goroutine.
type EntryEdit func(*podnet.Entry)

// Then returns an edit that applies first and then second. Either may be nil.
func (first EntryEdit) Then(second EntryEdit) EntryEdit {
	if first == nil {
		return second
	}
	if second == nil {
		return first
	}
	return func(e *podnet.Entry) {
		first(e)
		second(e)
	}
}

// AuditEdit sets the field of a port's entry that grants audit mode. A nil Grant removes it.
type AuditEdit struct{ Grant *audit.Grant }

// NodeSubnetEdit sets nodesubnet.Field in a port's entry. IsAwaited means that an ADD may be waiting for it.
type NodeSubnetEdit struct {
	Subnet    netip.Prefix
	IsAwaited bool
}

// RouterLocation says behind which port of a transit switch the network's router is. Both are named by their tunnel keys.
type RouterLocation struct {
	MAC                string
	SwitchKey, PortKey int
	// IsUnsettled says that another zone may still have the router too, and remove it at any moment.
	IsUnsettled bool
}

// Neighbor is a host on the uplink of a layer2 network's router.
type Neighbor struct {
	Network, Topology string
	Addr              netip.Addr
}

// AdoptionStep is what to do next about the adopted addresses of a port. It doesn't wait for the port's rows.
type AdoptionStep struct {
	// Edit is nil if the entry is up to date.
	Edit *AdoptionEdit
	// Write is nil if there is none. A port writes one record at a time, so that its limits count those before.
	Write *AdoptionWrite
}

// AdoptionEdit replaces the controller's part of an entry.
type AdoptionEdit struct {
	MAC      string
	Adoption podnet.Adoption
}

// Apply edits an entry, and returns how many of its claims are newly granted and rejected.
func (edit *AdoptionEdit) Apply(e *podnet.Entry) (granted, rejected int) {
	if e.MAC.String() != edit.MAC {
		return 0, 0 // a newer sandbox has replaced the entry
	}
	now := edit.Adoption
	for _, a := range e.Claims.Addrs {
		if now.Grants(a) && !e.Adoption.Grants(a) {
			granted++
		}
		if FinalRejectionOf(&now, a) != nil && FinalRejectionOf(e.Adoption, a) == nil {
			rejected++
		}
	}
	e.Adoption = &now
	return granted, rejected
}

// RejectionOf returns the rejection of a claim, or nil if there is none. adoption may be nil.
func RejectionOf(adoption *podnet.Adoption, a netip.Addr) *podnet.RejectedClaim {
	if adoption == nil {
		return nil
	}
	if i := slices.IndexFunc(adoption.Rejected, func(r podnet.RejectedClaim) bool { return r.Addr == a }); i >= 0 {
		return &adoption.Rejected[i]
	}
	return nil
}

// FinalRejectionOf is like RejectionOf, but ignores a rejection that offers a takeover.
func FinalRejectionOf(adoption *podnet.Adoption, a netip.Addr) *podnet.RejectedClaim {
	if r := RejectionOf(adoption, a); r != nil && r.Takeover.IsZero() {
		return r
	}
	return nil
}

// AdoptionVerb says what to do with the record of an adopted address.
type AdoptionVerb string

// The writes of a record. An update and a deletion depend on the record's version.
const (
	CreateRecord AdoptionVerb = "create"
	UpdateRecord AdoptionVerb = "update"
	DeleteRecord AdoptionVerb = "delete"
)

// AdoptionWrite is a write to the store of adopted addresses. The caller passes it to State.BeginAdoptionWrite, makes it,
// and passes the result to State.EndAdoptionWrite. The State itself changes only when the store's watch shows a change.
type AdoptionWrite struct {
	Verb   AdoptionVerb
	Record adopted.Record
}

// LeaseRead is the read of a NIC's published record, for which a new port waits.
type LeaseRead struct {
	NIC    storedlease.NIC
	Result *storedlease.Record // nil until the read has ended
}

// DHCPClient identifies a DHCP client by its network, namespace and MAC address. The namespace is included so that a pod
// can't get the previous address of a pod in another namespace.
type DHCPClient struct{ Network, Namespace, MAC string }

// PreviousAddress is the address to write into the annotation of a port's pod before the port is created.
type PreviousAddress struct {
	Client DHCPClient
	Addr   netip.Addr
	// NeverUsed says that no guest has used the address, so that its lease was released.
	NeverUsed bool
	// Lease is the stored lease of a virtual machine; nil for none.
	Lease *podnet.StoredLease
}

// Edit writes the previous address into the pod's annotation, where the node daemon reads it.
func (f PreviousAddress) Edit(e *podnet.Entry) {
	if len(e.Addrs) == 0 && e.DHCP.State == "" { // otherwise it is too late, because the pod already has or had a lease
		e.DHCP.Former = f.Addr
		e.DHCP.FormerUnused = f.NeverUsed
		e.DHCP.Stored = f.Lease
	}
}
