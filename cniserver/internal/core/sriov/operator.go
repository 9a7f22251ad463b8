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
)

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
