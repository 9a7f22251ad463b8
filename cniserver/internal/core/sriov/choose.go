// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sriov

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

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

// appliedConfigs is the directory on the host in which the SR-IOV Network Operator has a file for each physical
// function that it manages, named by the PCI address. That holds in its systemd mode and for externally managed
// functions too. After the operator is uninstalled, an administrator must delete the directory, or the functions still
// count as managed.
const appliedConfigs = "etc/sriov-operator/pci"

// Operator says whether the SR-IOV Network Operator manages a physical function, as far as the node can tell. The zero
// value says that the operator doesn't manage the function.
type Operator struct {
	Manages bool
	// Unknown is the reason why the node can't tell, or nil if it can.
	Unknown error
}

// FindOperator finds out whether the SR-IOV Network Operator manages the physical function at a PCI address. proc is a
// procfs with the host's processes. The host's files are read through the root directory of its first process. That
// needs no further mount, and no privilege beyond those for finding out which process has a device open.
func FindOperator(proc, pf string) Operator {
	host, err := os.OpenRoot(filepath.Join(proc, "1/root"))
	if err != nil {
		return Operator{Unknown: err}
	}
	defer host.Close()
	// An absolute symbolic link is an error in an os.Root. Otherwise it would lead into the daemon's container.
	files, err := fs.ReadDir(host.FS(), appliedConfigs)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Operator{}
	case err != nil:
		return Operator{Unknown: err}
	case len(files) == 0:
		// The operator deletes all files when the node's SriovNetworkNodeState is created again. In its systemd mode
		// they stay missing until the next boot, although it keeps checking the drivers.
		return Operator{Unknown: fmt.Errorf("its directory /%s exists, but is empty", appliedConfigs)}
	}
	return Operator{Manages: slices.ContainsFunc(files, func(file fs.DirEntry) bool { return file.Name() == pf })}
}
