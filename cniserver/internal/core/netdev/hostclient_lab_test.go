//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// networkdScript runs systemd-networkd with the settings that Flatcar's zz-default.network has for all NICs. A read-only
// sysfs tells it not to wait for udev.
const networkdScript = `
mount -t tmpfs tmpfs /run
mount -t sysfs -o ro sysfs /sys
echo 0123456789abcdef0123456789abcdef >/run/machine-id
mount --bind /run/machine-id /etc/machine-id
mkdir -p /run/systemd/network
printf '[Match]\nName=nic-*\n[Network]\nDHCP=yes\nIPv6AcceptRA=true\n' >/run/systemd/network/zz-default.network
/lib/systemd/systemd-networkd &
wait`

// startConfined runs a script in the thread's network namespace, with mounts and processes of its own.
func startConfined(t *testing.T, script string) {
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() }) // It has been killed.
}

// TestHostDHCPClient has a host that runs DHCP on every interface. The server must not even hear from the isolated ones.
func TestHostDHCPClient(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	cnitest.RunIP(t, "link add lan up type bridge")
	cnitest.RunIP(t, "addr add 192.0.2.1/24 dev lan")
	const isolatedMACs = "02:00:00:00:01:"
	plug := func(ifname, mac string) {
		cnitest.RunIP(t, "link add", "to-"+ifname, "up master lan type veth peer name", ifname, "address", mac)
	}
	addresses := func(ifname string) string { return cnitest.RunIP(t, "-4 -o addr show dev", ifname) }
	plug("nic-port", isolatedMACs+"01")
	must(t, netdev.Isolate("nic-port"))
	plug("eth9", isolatedMACs+"02")
	must(t, netdev.IsolateBorrowed("eth9"))
	cnitest.RunIP(t, "link set eth9 name nic-vf") // udev may rename it at any time.

	log := filepath.Join(t.TempDir(), "log")
	startConfined(t, "dnsmasq --no-daemon --conf-file=/dev/null --port=0 --interface=lan --leasefile-ro --no-ping "+
		"--dhcp-broadcast --dhcp-range=192.0.2.100,192.0.2.200 2>"+log)
	startConfined(t, networkdScript)

	// These interfaces show that the host has had time to get leases. They also stand for a host that is faster than we are.
	for i, isolate := range []func(string) error{netdev.Isolate, netdev.IsolateBorrowed} {
		ifname := fmt.Sprint("nic-late", i)
		plug(ifname, fmt.Sprint("02:00:00:00:02:0", i))
		routes := func() string { return cnitest.RunIP(t, "-4 route show dev", ifname) }
		poll.Eventually(t, func() error {
			if !strings.Contains(routes(), "default") {
				return fmt.Errorf("the host has not configured %s", ifname)
			}
			return nil
		})
		must(t, isolate(ifname))
		if left := addresses(ifname) + routes(); left != "" {
			t.Errorf("%s keeps what the host has configured:\n%s", ifname, left)
		}
	}

	if got := addresses("nic-port") + addresses("nic-vf"); got != "" {
		t.Errorf("the host has configured an isolated interface:\n%s", got)
	}
	heard, err := os.ReadFile(log)
	must(t, err)
	if strings.Contains(string(heard), isolatedMACs) {
		t.Errorf("the server has heard from an isolated interface:\n%s", heard)
	}
}

// TestIsolateBorrowed checks that only the daemon's own link gets through.
func TestIsolateBorrowed(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	neighbor := netip.MustParseAddr("192.0.2.1")
	cnitest.RunIP(t, "link set lo up")
	cnitest.RunIP(t, "addr add", neighbor, "dev other")
	for range 2 { // A hand-off repeats the call after a rename.
		must(t, netdev.IsolateBorrowed("net1"))
	}
	own, err := netdev.OpenIsolated("net1")
	must(t, err)
	defer own.Close()
	if _, err := dhcp.Resolve(t.Context(), own, own.HardwareAddr(), neighbor); err != nil {
		t.Errorf("the daemon's link gets no answer: %v", err)
	}
	foreign, err := dhcp.OpenLink("", "net1")
	must(t, err)
	defer foreign.Close()
	if _, err := dhcp.Resolve(t.Context(), foreign, foreign.HardwareAddr(), neighbor); err == nil {
		t.Error("another program's link gets an answer")
	}
}
