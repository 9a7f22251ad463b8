// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sriov

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AllowFlag is the flag of the node daemon that sets PathInput.AllowManaged.
const AllowFlag = "--allow-borrowing-managed-vfs"

// PathInput holds the inputs of ChooseDHCPPath for an ADD with a virtual function on vfio-pci.
type PathInput struct {
	Kind state.AddressKind
	// Migrating says that the guest brings its address along from another pod.
	Migrating bool
	// Setting is the network's ipam.borrowVF.
	Setting string
	// PF is the PCI address of the physical function, and Operator what FindOperator has returned for it.
	PF       string
	Operator Operator
	// AllowManaged says that the node's administrator allows borrowing from vfio-pci a virtual function that the SR-IOV
	// Network Operator manages, if the network asks for that. Tenants can write NetworkAttachmentDefinitions, and must
	// not be able to cause a node drain.
	AllowManaged bool
}

// ChooseDHCPPath returns how the ADD asks the DHCP server, and why.
func ChooseDHCPPath(f PathInput) state.DHCPPath {
	const alwaysReason = "ipam.borrowVF is " + podnet.BorrowAlways
	drainRisk := f.drainRisk()
	switch {
	case !f.Kind.IsLeased() || f.Migrating:
		return state.DHCPPath{}
	case f.Kind == state.GuestOVN:
		return state.DHCPPath{Way: state.WayNodePort, Reason: "ipam.answer is " + podnet.AnswerOVN}
	case f.Setting == podnet.BorrowNever:
		return state.DHCPPath{Way: state.WayNodePort, Reason: "ipam.borrowVF is " + podnet.BorrowNever}
	case drainRisk == "":
		return state.DHCPPath{Way: state.WayHandoff, Reason: "the SR-IOV Network Operator doesn't manage physical function " + f.PF}
	case f.Setting != podnet.BorrowAlways:
		return state.DHCPPath{Way: state.WayNodePort, Reason: drainRisk}
	case f.AllowManaged:
		return state.DHCPPath{Way: state.WayHandoff, Reason: alwaysReason}
	}
	return state.DHCPPath{Way: state.WayNodePort, Reason: fmt.Sprintf("%s; %s, but that needs the node daemon's %s", drainRisk, alwaysReason, AllowFlag)}
}

// drainRisk returns why borrowing the virtual function from vfio-pci might make the SR-IOV Network Operator drain the
// node, or "" if there is no such risk.
func (f PathInput) drainRisk() string {
	switch {
	case f.Operator.Unknown != nil:
		return fmt.Sprintf("the SR-IOV Network Operator may manage physical function %s (%v)", f.PF, f.Operator.Unknown)
	case f.Operator.Manages:
		return "the SR-IOV Network Operator manages physical function " + f.PF
	}
	return ""
}
