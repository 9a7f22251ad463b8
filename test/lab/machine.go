// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/image"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// qemuScript is the script, in the checkout, that fetches QEMU and a kernel.
const qemuScript = "test/qemu.sh"

// machineApplets are the applets of busybox that an emulated machine has.
var machineApplets = [...]string{"cat", "insmod", "ip", "mkdir", "mount", "sh", "udhcpc", "usleep"}

// machineInit sets the machine up and then becomes its DHCP client. There is no device manager,
// so it loads the NIC's driver by name.
const machineInit = `#!/bin/sh
export PATH=/bin
mkdir -p /proc /sys /dev
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs dev /dev
for module in $(cat /modules/order); do insmod /modules/$module; done
until test -e /sys/class/net/eth0; do usleep 10000; done
ip link set lo up; ip link set eth0 up
exec udhcpc -f -i eth0 -s /script -x hostname:%s
`

// AddMachine is AddGuest for an emulated machine: a PC with Debian's kernel and a NIC on a tap.
// It takes some seconds to start. test/qemu.sh must have been run before, since there is no
// network inside a lab. The error says so if it was not.
func (l *Lab) AddMachine(ctx context.Context, pod, ifname string, mac net.HardwareAddr, hostName string) (*Guest, error) {
	qemu, err := cached(qemuScript, "qemu")
	if err != nil {
		return nil, err
	}
	g := &Guest{MAC: mac, lab: l, pod: l.NetnsPath(pod), ifname: ifname, name: "machine-" + pod}
	disk := filepath.Join(l.Dir, g.name+".cpio")
	machine, err := machineImage(qemu, hostName)
	if err == nil {
		err = machine.Write(disk)
	}
	if err != nil {
		return nil, fmt.Errorf("image of an emulated machine: %w", err)
	}
	share := filepath.Join(qemu, "root/usr/share")
	g.command = func() *exec.Cmd {
		// With csum=off the guest computes all checksums: Open vSwitch's userspace datapath
		// forwards frames as they are.
		//
		// The boot needs about ten seconds of one processor. With only an equal share among the labs' many processes,
		// it can take minutes, so QEMU gets a higher priority. If that is not permitted, nice only prints a warning.
		return nsenter(context.Background(), []string{"--net=" + g.pod}, "nice", append([]string{
			"-n", "-10", filepath.Join(qemu, "bin/qemu-system-x86_64"),
			"-L", share + "/qemu", "-L", share + "/seabios",
			"-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-serial", "stdio",
			"-machine", "q35", "-accel", "tcg", "-cpu", "max", "-smp", "1", "-m", "256",
			"-netdev", "tap,id=tap,ifname=" + kubevirt.LinksOf(g.ifname).Tap + ",script=no,downscript=no",
			"-device", "virtio-net-pci,netdev=tap,csum=off,romfile=,mac=" + mac.String(),
			"-kernel", filepath.Join(qemu, "vmlinuz"), "-initrd", disk, "-append", "console=ttyS0 quiet panic=-1 no_timer_check",
			"-qmp", "unix:" + g.controlSocket() + ",server=on,wait=off",
		}, g.incoming...))
	}
	return g, l.bridgeMachine(ctx, pod, ifname)
}

// bridgeMachine is bridgeGuest for an emulated machine.
func (l *Lab) bridgeMachine(ctx context.Context, pod, ifname string) error {
	return l.bridgeGuest(ctx, pod, ifname, "tuntap", "add", "dev", kubevirt.LinksOf(ifname).Tap, "mode", "tap")
}

// controlSocket returns the socket of a machine's QMP, the protocol that controls QEMU.
func (g *Guest) controlSocket() string { return filepath.Join(g.lab.Dir, g.name+".qmp") }

// MigrateMachine has QEMU live-migrate an emulated machine to another pod, and returns when it
// runs there. The machine gets a new console there, so Events starts over.
func (g *Guest) MigrateMachine(ctx context.Context, pod, ifname string) error {
	if err := g.lab.bridgeMachine(ctx, pod, ifname); err != nil {
		return err
	}
	source, control := g.process, g.controlSocket()
	to := filepath.Join(g.lab.Dir, "to-"+pod)
	g.pod, g.name, g.incoming = g.lab.NetnsPath(pod), "machine-"+pod, []string{"-incoming", "unix:" + to}
	g.ifname = ifname
	g.process = nil
	if err := g.Start(ctx); err != nil {
		return err
	}
	// QEMU takes the first connection for the migrating machine, so the socket must not be tried.
	if err := await(ctx, to, func() bool { _, err := os.Stat(to); return err == nil }); err != nil {
		return err
	}
	if err := migrateMachine(ctx, control, to); err != nil {
		return fmt.Errorf("migrate %s: %w", g.name, err)
	}
	source.signal(syscall.SIGKILL)
	return source.wait()
}

// migrateMachine has a machine migrate to the QEMU that listens on a socket.
func migrateMachine(ctx context.Context, control, to string) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", control)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	replies := json.NewDecoder(conn)
	// execute runs a QMP command and skips the events that come meanwhile.
	execute := func(command string, arguments map[string]any) (status string, err error) {
		if err := json.NewEncoder(conn).Encode(map[string]any{"execute": command, "arguments": arguments}); err != nil {
			return "", err
		}
		for {
			var reply struct {
				Return *struct{ Status string }
				Error  *struct{ Desc string }
			}
			switch err := replies.Decode(&reply); {
			case err != nil:
				return "", err
			case reply.Error != nil:
				return "", fmt.Errorf("%s: %s", command, reply.Error.Desc)
			case reply.Return != nil:
				return reply.Return.Status, nil
			}
		}
	}
	_, err = execute("qmp_capabilities", map[string]any{})
	if err == nil {
		_, err = execute("migrate", map[string]any{"uri": "unix:" + to})
	}
	for err == nil {
		var status string
		switch status, err = execute("query-migrate", map[string]any{}); status {
		case "completed":
			return nil
		case "failed", "cancelled":
			return fmt.Errorf("the migration has %s", status)
		}
		time.Sleep(pollInterval)
	}
	return err
}

// machineImage returns the initial RAM disk of an emulated machine. The machine has no other disk.
func machineImage(qemu, hostName string) (*image.Image, error) {
	const busybox = "/bin/busybox"
	m := image.New()
	for _, applet := range machineApplets {
		m.Link("/bin/"+applet, busybox)
	}
	m.Add("/init", fmt.Appendf(nil, machineInit, hostName))
	m.Add("/script", []byte(guestScript))
	return m, errors.Join(m.File(busybox, filepath.Join(qemu, "busybox")), m.Modules(filepath.Join(qemu, "modules"), "virtio_net"))
}
