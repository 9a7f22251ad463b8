// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
