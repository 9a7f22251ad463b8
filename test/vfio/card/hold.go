// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package card

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// qemuUser is the user and group as which KubeVirt runs a virtual machine.
const qemuUser = 107

// A Holder is a process of another user than root that has a device open.
type Holder struct{ *exec.Cmd }

// Hold opens a device and leaves it to a Holder. No other process has it open then.
func Hold(device string) (*Holder, error) {
	use, err := Open(device)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("busybox", "sleep", "86400")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: qemuUser, Gid: qemuUser}}
	for _, fd := range use.fds {
		file := os.NewFile(uintptr(fd), device)
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("hold %s: %w", device, err)
	}
	return &Holder{cmd}, nil
}

// Close ends the process, which closes the device.
func (h *Holder) Close() error {
	if err := h.Process.Kill(); err != nil {
		return err
	}
	_, err := h.Process.Wait()
	return err
}
