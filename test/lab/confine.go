// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// confineScript runs a command with the directory $1 as its /var/lib and with the host name $2.
const confineScript = `set -e
mount --bind "$1" /var/lib
cd /var/lib
hostname "$2"
echo "$2" | md5sum | cut -c -32 >machine-id
mount --bind -o ro /etc /etc
mount --bind machine-id /etc/machine-id
mount -t tmpfs tmpfs /run
mount -t sysfs -o ro sysfs /sys # without udev, as in a container
shift 2
exec "$@"
`

// confined returns the arguments with which unshare(1) runs a shell command as if on a machine of its own. It can't
// change this machine's host name, /etc, /run or /var/lib, and all its processes end with unshare. dir is its
// /var/lib and its working directory.
func confined(dir, hostName, command string) []string {
	return []string{
		"--mount", "--propagation=private", "--uts", "--pid", "--mount-proc", "--kill-child",
		"sh", "-c", confineScript, "sh", dir, hostName, "sh", "-ec", command,
	}
}

// signalConfined sends a signal to the command of a confined daemon, since unshare doesn't pass signals on.
func (d *daemon) signalConfined(s syscall.Signal) error {
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", d.process.Pid))
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(children)))
	if err != nil {
		return fmt.Errorf("find the process of %s: %w", d.name, err)
	}
	return syscall.Kill(pid, s)
}

// endConfined ends the command of a confined daemon by a signal, and returns when all its processes are gone.
func (d *daemon) endConfined(s syscall.Signal) error {
	d.stopping.Store(true)
	if err := d.signalConfined(s); err != nil {
		return err
	}
	return d.wait()
}
