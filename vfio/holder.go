// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// hostPIDs is the name of the host's PID namespace, which is the kernel's first one.
// Its inode never changes (PROC_PID_INIT_INO in linux/proc_ns.h).
const hostPIDs = "pid:[4026531836]"

// remedy ends the errors of a daemon that lacks access to the host's processes.
const remedy = "which the chart's vfio.enabled and the kustomize component vfio grant"

// Unused fails if a process has the device open, such as the virtual machine that the
// device is passed to. It also fails if Config.Proc doesn't show all processes.
func (h *Handoffs) Unused(pci string) (err error) {
	defer explain(&err, "PCI device", pci)
	d, err := h.device(pci)
	if err != nil {
		return err
	}
	return h.checkUnused(d)
}

// checkUnused fails if a process has the device open, by its IOMMU group or by itself.
// An open group is in use even if this device of it is not: the kernel then binds none
// of the group's devices to a NIC driver.
func (h *Handoffs) checkUnused(d Device) error {
	if err := h.checkProc(); err != nil {
		return err
	}
	links, err := filepath.Glob(filepath.Join(h.cfg.Proc, "[0-9]*", "fd"))
	if err != nil {
		return err
	}
	for _, dir := range links {
		open, err := hasOpen(dir, d)
		if err != nil {
			return searchError(err)
		}
		if open {
			var name string
			process := filepath.Dir(dir)
			// The process may end at this moment; then its name is empty.
			_ = readFile(filepath.Join(process, "comm"), &name)
			// Remedy: Stop the VM or program that still uses the virtual function.
			return fmt.Errorf("it is open in process %s (%s)", filepath.Base(process), name)
		}
	}
	return nil
}

// checkProc fails if a process that can't be seen may have the device open. That is so
// in a container without the host's PID namespace.
func (h *Handoffs) checkProc() error {
	var pids string
	if err := readLink(filepath.Join(h.cfg.Proc, "1/ns/pid"), &pids); err != nil {
		return searchError(err)
	}
	if pids != hostPIDs {
		// Error: can't see which process has it open: …
		// Remedy: [Enable VFIO](../guides/sr-iov.md#enabling-vfio) in the installation.
		return fmt.Errorf("can't see which process has it open: %s shows the processes of PID namespace %q, not the host's, %s; that needs hostPID, %s", h.cfg.Proc, pids, hostPIDs, remedy)
	}
	return nil
}

// searchError explains why the processes can't be searched for the device.
func searchError(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("can't see which process has it open: %w; that needs the capabilities SYS_PTRACE and DAC_READ_SEARCH, %s", err, remedy)
	}
	return fmt.Errorf("look for processes that have it open: %w", err)
}

// hasOpen reports whether one of the files in a process's fd folder is the device's. A
// process that ends meanwhile has none.
func hasOpen(dir string, d Device) (bool, error) {
	fds, err := os.ReadDir(dir)
	for _, fd := range fds {
		link := filepath.Join(dir, fd.Name())
		target, err := os.Readlink(link)
		// The kernel also denies access to the links of a process that has just ended.
		if errors.Is(err, fs.ErrPermission) {
			if _, statErr := os.Lstat(link); !isGone(statErr) {
				return false, err
			}
		}
		if err == nil && isDeviceFile(target, d) {
			return true, nil
		}
	}
	if isGone(err) {
		return false, nil
	}
	return false, err
}

// isGone reports whether an error of procfs means that the process or its file is gone.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

// isDeviceFile reports whether a file gives access to the device. The path may be from
// another mount namespace, so only its end counts.
func isDeviceFile(path string, d Device) bool {
	for _, file := range []string{d.IOMMUGroup, "noiommu-" + d.IOMMUGroup, "devices/" + d.VFIODevice} {
		if strings.HasSuffix(path, "/vfio/"+file) {
			return true
		}
	}
	return false
}
