// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
)

// The status of a NetworkGrant is the record of what has been in effect. All zones read the same one, also after a restart.
// It only decides whether a spec applies, and never adds to it: every zone can write a status, but none can write a spec.

// Standing says whether a grant has been in effect on its network. In a conflict, the lower value takes precedence.
type Standing uint8

const (
	// InEffect means that the present spec has been in effect.
	InEffect Standing = iota
	// Edited means that the previous spec has been in effect.
	Edited
	// Unproven means that the grant is new to the network, or has been void.
	Unproven
)

// readStatus sets the fields of an Object that come from its status.
func (o *Object) readStatus(from *unstructured.Unstructured) {
	o.Standing = Unproven
	var status v1alpha1.NetworkGrantStatus
	fields, _ := from.Object["status"].(map[string]any)
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &status)
	if err != nil || status.Network != o.Network {
		return
	}
	o.confirmedNAD = status.NetworkAttachmentDefinition
	o.RecordedMode = status.PortSecurity
	ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady)
	if ready == nil || ready.Status != metav1.ConditionTrue {
		return
	}
	o.Standing = Edited
	if ready.ObservedGeneration == from.GetGeneration() {
		o.Standing = InEffect
	}
	for _, text := range status.Reserved {
		if a, err := netip.ParseAddr(text); err == nil {
			o.ceded = append(o.ceded, a)
		}
	}
}

// ConfirmedNAD returns the NAD that a grant names if that defines the grant's network or has done so, and "" otherwise.
// defined is the network that the NAD defines now, or "" for none.
func (o Object) ConfirmedNAD(defined string) string {
	if defined == o.Network || o.confirmedNAD == o.NAD {
		return o.NAD
	}
	return ""
}

// MeansNetwork reports whether a grant is meant for Network, and not for another one that its NAD defines or will define.
// Once that is settled, no change of the NAD undoes it, or the NAD's owner could switch the grant off for other tenants.
func (o Object) MeansNetwork(defined string) bool {
	if o.NAD == "" || o.ConfirmedNAD(defined) != "" {
		return true
	}
	// Version 0.5.0 recorded no NAD, and the CRD of that version drops the record.
	wasAccepted := o.Standing != Unproven && o.confirmedNAD == ""
	if defined == "" {
		return o.namesNetwork || wasAccepted
	}
	return o.namesNetwork && wasAccepted
}

// Ceded returns the sorted addresses of the ranges that only the other ranges keep from workloads, such as their gateways.
func (all Ranges) Ceded(others Ranges) (ceded []netip.Addr) {
	for _, r := range others {
		for _, a := range r.reserved() {
			if all.Contains(a) && !all.hasRole(a) {
				ceded = append(ceded, a)
			}
		}
	}
	slices.SortFunc(ceded, netip.Addr.Compare)
	return slices.Compact(ceded)
}
