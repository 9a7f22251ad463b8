//go:build lab && kernel

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const (
	backlogSysctl  = "net.core.netdev_max_backlog"
	defaultBacklog = 1000
)

// TestBacklog shrinks the node and its backlog, since ports are slow to add in an emulator.
func TestBacklog(t *testing.T) { testBacklog(t, 17, 128) }

// TestBacklogOnFullNode has the most ports that OVN 23.03 allows, and the kernel's default.
func TestBacklogOnFullNode(t *testing.T) { testBacklog(t, 310, defaultBacklog) }

// testBacklog checks that bursts of broadcasts are lost with a backlog of this size, that the node daemon says so,
// and that none are lost with the value that it recommends.
func testBacklog(t *testing.T, ports, size int) {
	b := newBacklogLab(t)
	b.setBacklog(size)
	first := b.attachMember("default", "first", 0, nil)
	b.assertNoEvent(first.pod, "NodeBacklogTooSmall")
	b.plugVeths(ports - 2)
	last := b.attachMember("default", "last", 0, nil)
	b.waitForFlows()
	b.listen(b.Lab.NetnsPath("sandbox-default-first"), b.Lab.NetnsPath("sandbox-default-last"), b.Lab.NetnsPath("bulk"))

	problem := fmt.Sprintf("%s is %d, too small for the %d ports", backlogSysctl, size, ports)
	b.waitForPodEvent(last.pod, "NodeBacklogTooSmall", problem)
	report := b.waitForReport(0, b.traceArgs(last.pod, 0), problem)
	advice := regexp.MustCompile(backlogSysctl + `=(\d+)`).FindStringSubmatch(report)
	if advice == nil {
		t.Fatalf("trace recommends no value:\n%s", report)
	}
	recommended, err := strconv.Atoi(advice[1])
	b.must(err)
	if got := strings.TrimSpace(b.runOnNode(0, "sysctl", "-n", backlogSysctl)); got != strconv.Itoa(size) {
		t.Fatalf("the daemon has changed %s to %s", backlogSysctl, got)
	}

	b.must(b.StopNode(0, syscall.SIGTERM)) // Its DHCP messages must not be counted among the dropped frames.
	for _, burst := range []int{1, 3, 4, 8, 64} {
		fits := burst*(ports+1) <= size // The physical bridge's own interface gets a copy too.
		lost := b.measureLostCopies(burst, ports)
		if fits != (lost == 0) {
			t.Errorf("with a backlog of %d, %d broadcasts for %d ports lose %d copies", size, burst, ports, lost)
		}
	}
	b.setBacklog(recommended)
	if lost := b.measureLostCopies(64, ports); lost > 0 {
		t.Errorf("the recommended backlog of %d loses %d copies", recommended, lost)
	}
	b.must(b.StartNode(t.Context(), 0))
	if report := b.waitForReport(0, b.traceArgs(last.pod, 0), "ports in use"); strings.Contains(report, backlogSysctl) {
		t.Errorf("trace still warns:\n%s", report)
	}
}

// backlogLab is a node in the emulated machine's first network namespace, the only one that has the sysctl.
type backlogLab struct {
	*floodLab
	size int
	// counters count the broadcasts that reach the pods' ends.
	counters []*packet.Conn
}

func newBacklogLab(t *testing.T) *backlogLab {
	netns := os.Getenv(testenv.MachineNetnsEnv)
	if netns == "" {
		t.Fatal("this test changes a sysctl of the whole kernel, so only make test-kernel can run it")
	}
	b := &backlogLab{floodLab: &floodLab{world: newWorld(t, site.Options{Lab: lab.Options{NodeNetns: netns}}), ports: 2}}
	b.outside = b.openStationIn(b.Lab.PhysNetns(), b.Lab.Phys.Bridge, net.HardwareAddr{2, 0, 0, 0, 0, 9}, b.Lab.Phys.Host(9))
	t.Cleanup(func() { b.setBacklog(defaultBacklog) })
	return b
}

func (b *backlogLab) setBacklog(size int) {
	b.size = size
	b.must(ns.WithNetNSPath(os.Getenv(testenv.MachineNetnsEnv), func(ns.NetNS) error {
		return os.WriteFile("/proc/sys/net/core/netdev_max_backlog", []byte(strconv.Itoa(size)), 0)
	}))
}

// plugVeths is floodLab.plug with veth pairs, whose other ends share the network namespace "bulk".
func (b *backlogLab) plugVeths(n int) {
	b.runIn(b.addNetns("bulk"), "sysctl", "-w", "net.ipv6.conf.default.disable_ipv6=1")
	var onNode, inPods strings.Builder
	for i := range n {
		name := fmt.Sprint("bulk", b.ports+1+i)
		fmt.Fprintf(&onNode, "link add %s type veth peer name %[1]s netns %s\n", name, b.Lab.NetnsPath("bulk"))
		fmt.Fprintf(&onNode, "link set %s addrgenmode none\nlink set %[1]s up\n", name)
		fmt.Fprintf(&inPods, "link set %s up\n", name)
	}
	b.runOnNode(0, "sh", "-c", `echo "$0" | ip -batch -`, onNode.String())
	b.runIn("bulk", "sh", "-c", `echo "$0" | ip -batch -`, inPods.String())
	b.plugAs("system", "lan", n)
}

// listen opens a counter in each network namespace. The kernel also counts the frames that find the socket full, so
// nobody has to read them.
func (b *backlogLab) listen(paths ...string) {
	fromOutside, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(b.outside.mac[2:]), SkipTrue: 1},
		bpf.RetConstant{},
		bpf.RetConstant{Val: 1},
	})
	b.must(err)
	for _, path := range paths {
		b.must(ns.WithNetNSPath(path, func(ns.NetNS) error {
			conn, err := packet.Listen(&net.Interface{}, packet.Raw, unix.ETH_P_ARP, &packet.Config{Filter: fromOutside})
			if err != nil {
				return err
			}
			b.t.Cleanup(func() { conn.Close() })
			b.counters = append(b.counters, conn)
			return nil
		}))
	}
}

// measureLostCopies returns how many copies the pods miss when ARP requests from the physical network arrive together.
func (b *backlogLab) measureLostCopies(burst, ports int) int {
	b.t.Helper()
	// The slots of netem release the frames in one batch, as a NIC does.
	b.must(b.Lab.InPhys(b.t.Context(), "tc", "qdisc", "replace", "dev", b.Lab.Phys.Bridge, "root", "netem", "slot", "500ms").Run())
	// Until the kernel has a flow, ovs-vswitchd sends the frames one by one.
	b.sendBurst(1, ports)
	arrived := b.sendBurst(burst, ports)
	b.t.Logf("backlog %d, %d ports, %d broadcasts: %d of %d copies arrived", b.size, ports, burst, arrived, burst*ports)
	return burst*ports - arrived
}

// sendBurst waits until each copy has either arrived or been dropped by the backlog, and returns how many have arrived.
func (b *backlogLab) sendBurst(burst, ports int) (arrived int) {
	b.t.Helper()
	before := b.backlogDrops()
	for range burst {
		b.send(b.outside, broadcast, b.outside.arpRequest(b.Lab.Phys.Host(8)))
	}
	b.eventually(func() string {
		for _, counter := range b.counters {
			stats, err := counter.Stats() // Reading resets them.
			b.must(err)
			arrived += int(stats.Packets)
		}
		dropped := b.backlogDrops() - before
		if arrived+dropped < burst*ports {
			return fmt.Sprintf("of %d copies, %d have arrived and the backlog has dropped %d", burst*ports, arrived, dropped)
		}
		return ""
	})
	return arrived
}

// backlogDrops returns how many frames the backlogs of all processors have dropped.
func (b *backlogLab) backlogDrops() (sum int) {
	stat, err := os.ReadFile("/proc/net/softnet_stat")
	b.must(err)
	for line := range strings.Lines(string(stat)) {
		dropped, err := strconv.ParseInt(strings.Fields(line)[1], 16, 64)
		b.must(err)
		sum += int(dropped)
	}
	return sum
}
