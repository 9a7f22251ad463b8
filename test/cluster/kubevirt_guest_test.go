//go:build cluster && kubevirt

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/image"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// guestTimeout limits the wait for KubeVirt or an emulated guest on a busy machine.
const guestTimeout = 10 * time.Minute

// guestImage is the container image with the guest's kernel and initial RAM disk. Its tag is 1.
const guestImage = "localhost/guest"

// guestInit runs a DHCP client on each NIC that appears, and a shell for each connection to port 23. Port 22 greets.
// The guest computes its own checksums, because Open vSwitch's userspace datapath forwards frames as they are.
const guestInit = `#!/bin/sh
export PATH=/bin:/usr/sbin
mkdir -p /proc /sys /dev
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs dev /dev
for module in $(cat /modules/order); do insmod /modules/$module; done
sysctl -q -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
ip link set lo up
nc -ll -p 23 -e sh &
nc -ll -p 22 -e sh -c "echo greeting" &
while sleep 1; do
	for nic in /sys/class/net/eth*; do
		read -r state <$nic/operstate && [ $state = down ] || continue
		ethtool -K ${nic##*/} tx off >/dev/null
		ip link set ${nic##*/} up
		udhcpc -f -i ${nic##*/} -s /script -A 3 &
	done
done
`

// guestScript configures a lease. Several NICs can be on one subnet, so each address gets a routing table of its own.
const guestScript = `#!/bin/sh
case $1 in
deconfig) ip -4 address flush dev $interface ;;
bound)
	echo $serverid >/server
	ip address add $ip/$mask dev $interface
	ip route replace default dev $interface table 10${interface#eth}
	ip rule add from $ip table 10${interface#eth} ;;
esac
echo "guest: $1 $interface $ip"
`

// importGuest builds the guest's image from Debian's kernel and busybox, and imports it into the nodes.
// A migration's target pod names the image by its digest.
func importGuest(t *testing.T) {
	t.Helper()
	qemu := shell(t, "test/qemu.sh 2>/dev/null")
	busybox := shell(t, "command -v busybox")
	initrd := image.New()
	for _, applet := range strings.Fields("cat insmod ip ls mkdir mount nc sh sleep sysctl udhcpc") {
		initrd.Link("/bin/"+applet, busybox)
	}
	initrd.Add("/init", []byte(guestInit))
	initrd.Add("/script", []byte(guestScript))
	work := t.TempDir()
	err := errors.Join(
		initrd.Programs(busybox),
		initrd.Programs("ethtool"),
		initrd.Modules(filepath.Join(qemu, "modules"), "virtio_net", "8021q"),
		os.MkdirAll(filepath.Join(work, "root/boot"), 0o755),
		initrd.Write(filepath.Join(work, "root/boot/initrd")))
	if err != nil {
		t.Fatal(err)
	}
	shell(t, fmt.Sprintf(`
		cp %[1]s/vmlinuz %[2]s/root/boot/
		chmod -R a+rX %[2]s/root
		test/cluster/archive.sh %[2]s/root %[3]s:1 %[2]s/guest.tar
		for node in n1 n2; do
			node $node ctr --namespace k8s.io images import --local --digests --base-name %[3]s - <%[2]s/guest.tar
		done`, qemu, work, guestImage))
}

// A session is one TCP connection from the physical network to a shell in a guest.
type session struct {
	commands io.Writer
	replies  *os.File
}

// connect opens a session that lasts until the test ends.
func connect(t *testing.T, address string) session {
	t.Helper()
	cmd := exec.Command(filepath.Join(dir, "bin/phys"), "busybox", "nc", address, "23")
	commands, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	replies, output, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	cmd.Stdout = output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		commands.Close()
		replies.Close()
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()         // The error is the signal.
	})
	return session{commands, replies}
}

// ask runs a command in the guest, and returns its output as one line.
func (s session) ask(t *testing.T, command string) string {
	t.Helper()
	if _, err := fmt.Fprintf(s.commands, "echo $(%s)\n", command); err != nil {
		t.Fatalf("send %q to the guest: %v", command, err)
	}
	if err := s.replies.SetReadDeadline(time.Now().Add(guestTimeout)); err != nil {
		t.Fatal(err)
	}
	answer, err := bufio.NewReader(s.replies).ReadString('\n')
	if err != nil {
		t.Fatalf("read the guest's answer to %q: %v", command, err)
	}
	return strings.TrimSpace(answer)
}

// bootID returns a value that changes whenever the guest boots.
func (s session) bootID(t *testing.T) string {
	t.Helper()
	return s.ask(t, "cat /proc/sys/kernel/random/boot_id")
}

// answers waits until a guest answers pings from the physical network.
func answers(t *testing.T, address string) {
	t.Helper()
	succeeds(t, "phys ping -c 1 -W 3 "+address)
}

// succeeds repeats a script until it succeeds, and returns its output. The pause spares the processor
// that the emulated guest needs.
func succeeds(t *testing.T, script string) string {
	t.Helper()
	var out string
	poll.Within(t, guestTimeout, func() (err error) {
		out, err = try("trap '[ $? = 0 ] || sleep 1' EXIT\n" + script)
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	})
	return out
}
