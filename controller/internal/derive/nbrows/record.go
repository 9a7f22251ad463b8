// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"maps"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Most rows can be derived from the objects alone. Where it matters which port came first, or what a NAD used to say,
// the controller copies what it needs from the port's row into the pod's annotation entry. This port record replaces the
// row as evidence if the database is lost. It exists only while it is needed (see portrows.Records.needsRecord), so an
// ordinary pod costs no extra write.

// recordField is the field of an annotation entry that holds a PortRecord.
const recordField = entry.Extra[PortRecord](entry.PortRecord)

// PortRecord is the copy of a port's row in the pod's annotation. It is a stored format, so new fields must be optional.
type PortRecord struct {
	// Plugin and Zone name the controller that manages the port. PodUID keeps a copy of the pod from inheriting this
	// data.
	Plugin string `json:"plugin"`
	Zone   string `json:"zone,omitempty"`
	PodUID string `json:"pod_uid"`

	Network  string               `json:"network"`
	Settings netsettings.Settings `json:"settings"`
	// These fields are copied from the port's Summary.
	MAC        string `json:"mac"`
	ClientID   string `json:"client_id,omitempty"`
	Addresses  string `json:"addresses,omitempty"`
	VirtualIPs string `json:"virtual_ips,omitempty"`
	Stations   string `json:"stations,omitempty"`
	Disabled   bool   `json:"disabled,omitempty"`
	// StartedInConflict means that the port was admitted while another one wanted one of its addresses. That tells it from
	// a port that was already running beside a duplicate on another network.
	StartedInConflict bool `json:"started_in_conflict,omitempty"`

	// Policies lists the names of the namespace's policies that stay on the network although their NAD is deleted or
	// rejected, separated by spaces.
	Policies string `json:"policies,omitempty"`
}

// Row returns the summary of the row that the record is a copy of.
func (r *PortRecord) Row() Summary {
	return Summary{Present: true, Network: r.Network, MAC: r.MAC, ClientID: r.ClientID, Addrs: r.Addresses, Virtual: r.VirtualIPs, Stations: r.Stations, Disabled: r.Disabled}
}

// ParseRecords returns the valid backup copies of ports' rows in a pod's annotation, by NAD key.
func ParseRecords(annotation string) map[string]*PortRecord {
	records := recordField.Read(annotation)
	maps.DeleteFunc(records, func(nadKey string, r *PortRecord) bool {
		return r.Settings.NetConf(r.Network, podnet.NADName(nadKey)) == nil
	})
	return records
}

// A node removes an address from a guest's entry without waiting for the controller, and the guest may go on sending from it
// until the row has changed. So a zone's controller lists the leased addresses of a guest's row in the entry, where the other
// zones see them even while it is stopped. A pod needs no such list, because its node takes the address off its interface.

// LeasesField is the field of an annotation entry that holds a PortLeases.
const LeasesField = entry.Extra[PortLeases](entry.PortLeases)

// PortLeases lists the leased IPv4 addresses in the row of a guest's port. It is a stored format, so new fields must be optional.
type PortLeases struct {
	// Plugin names the controller that manages the port.
	Plugin string `json:"plugin"`
	// MACs maps each address to the MAC address of the NIC or station that has it.
	MACs map[netip.Addr]string `json:"addresses"`
}

// RecordEdit changes what a pod's annotation says about a port's database row.
type RecordEdit struct {
	NADKey string
	// Each of these is written only if its flag is set. nil removes the field.
	Record                               *PortRecord
	Leases                               *PortLeases
	VMLabels                             *vmlabels.Record
	SetsRecord, SetsLeases, SetsVMLabels bool
}

// Apply returns the value of a pod's annotation after the edit. It changes nothing if the attachment's entry is gone or
// unreadable.
func (edit RecordEdit) Apply(annotation string) (_ string, err error) {
	if edit.SetsRecord {
		annotation, err = recordField.Write(annotation, edit.NADKey, edit.Record)
	}
	if err == nil && edit.SetsVMLabels {
		annotation, err = vmlabels.Field.Write(annotation, edit.NADKey, edit.VMLabels)
	}
	if err != nil || !edit.SetsLeases {
		return annotation, err
	}
	return LeasesField.Write(annotation, edit.NADKey, edit.Leases)
}
