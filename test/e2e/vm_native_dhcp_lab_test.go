//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// answeringWorld is a world with a network on which OVN answers the guests' DHCP messages. The test can change
// what the site's DHCP server gives out.
type answeringWorld struct {
	*world
	dir string
	vm  *vm
	// gateway is the gateway of the server's current pool.
	gateway netip.Addr
	guest   *lab.Guest
	seen    map[string]int // number of the guest's DHCP events so far, by kind
}

func newAnsweringWorld(t *testing.T) *answeringWorld {
	t.Helper()
	dir := t.TempDir()
	w := &answeringWorld{dir: dir, seen: map[string]int{}, world: newWorld(t, site.Options{Lab: lab.Options{
		Nodes: 2, LeaseTime: 10 * time.Minute,
		DNSMasqArgs: append([]string{fmt.Sprintf("--dhcp-range=%v,static,255.255.255.0,600", newSubnet.Masked().Addr()), "--dhcp-optsfile=" + filepath.Join(dir, "options"), "--dhcp-hostsfile=" + filepath.Join(dir, "hosts")}, quickRenewalArgs...),
	}})}
	w.gateway = w.Lab.Phys.Gateway
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
	w.must(w.PutNetwork(w.lan))
	w.configureServer("192.0.2.53", "")
	return w
}

// TestNativeDHCP has OVN answer guests. They must get what the site's server has leased to their nodes, even
// while that server is down. None of their DHCP messages may reach the physical network.
func TestNativeDHCP(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newAnsweringWorld(t)
	w.testLifecycle()
	w.testShortLease()
}

// TestNativeDHCPWithOtherClients has OVN answer ISC dhclient and systemd-networkd, which TestNativeDHCP doesn't need.
// Both must get the node's lease, and none of their messages may reach the physical network.
func TestNativeDHCPWithOtherClients(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newAnsweringWorld(t)
	w.vm = w.newVM("vm1", 0)
	checkFrames := w.startCapture(w.vm.mac)
	w.waitForDHCPOptions("192.0.2.53")
	w.bootGuest()
	w.restartClient(w.testOtherClients)
	checkFrames()
}

// TestAnsweredClientsMoveAtRenewal gives running guests reservations. Their clients must move before the old leases end.
func TestAnsweredClientsMoveAtRenewal(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newAnsweringWorld(t)
	var vms []*vm
	var hosts string
	for i, kind := range []string{lab.Networkd, lab.Dhcpcd, lab.Dhclient} {
		v := w.newVM(kind, 0)
		client, err := w.Lab.NewDHCPClient(kind, kind)
		w.must(err)
		g := w.addGuest(v)
		w.must(client.Start(g.Netns))
		w.waitForPing(physicalNetwork, v.addr.Addr().String())
		w.runIn(g.Netns, "ip", "route", "replace", "default", "via", w.gateway.String()) // A renewal needs a route to OVN's address.
		vms = append(vms, v)
		hosts += fmt.Sprintf("%s,%s\n", v.mac, w.Lab.Phys.Host(byte(70+i)))
	}
	w.configureServer("192.0.2.53", hosts)
	time.Sleep(75 * time.Second) // This is the T1 that OVN gives the guests.
	for i, v := range vms {
		w.waitForPing(physicalNetwork, w.Lab.Phys.Host(byte(70+i)).String())
		w.assertNoEvent(v.pod, "DHCPLeaseLost")
	}
}

// configureServer changes the DNS server and the reserved addresses that the DHCP server gives out. OVN can't tell a
// guest the route to that DNS server. The server rereads its files without a break, since a client without an answer
// would pause for minutes.
func (w *answeringWorld) configureServer(dns, hosts string) {
	w.t.Helper()
	options := fmt.Sprintf("option:mtu,1400\noption:dns-server,%s\noption:domain-name,site.example\noption:domain-search,site.example,example\noption:ntp-server,192.0.2.123\noption:classless-static-route,0.0.0.0/0,%[2]s,198.51.100.0/24,%[2]s,%[2]s/32,0.0.0.0,%[1]s/32,127.0.0.1\n", dns, w.gateway)
	w.must(os.WriteFile(filepath.Join(w.dir, "options"), []byte(options), 0o644))
	w.must(os.WriteFile(filepath.Join(w.dir, "hosts"), []byte(hosts), 0o644))
	file := "read " + filepath.Join(w.dir, "options")
	read := strings.Count(w.Lab.DHCP.Log(), file)
	w.must(w.Lab.DHCP.Reload())
	w.waitForDHCPLog(file, read+1)
}

// testShortLease checks that a machine starts on a lease as short as a failover pair's first one, with an Event.
func (w *answeringWorld) testShortLease() {
	w.t.Helper()
	mac := podnet.DeriveVMMAC("site", "default", "short", "default/lan")
	w.configureServer("192.0.2.53", mac.String()+",5m\n")
	v := w.newVM("short", 0)
	w.waitForPodEvent(v.pod, "DHCPLeaseShort", "5m0s")
}

// testLifecycle follows a guest from its ADD to its DEL.
func (w *answeringWorld) testLifecycle() {
	w.vm = w.newVM("vm1", 0)
	frames := w.startCapture(w.vm.mac)
	w.waitForDHCPOptions("192.0.2.53")
	w.waitForPodEvent(w.vm.pod, "DHCPOptionOmitted", "192.0.2.53/32 via 127.0.0.1")
	w.bootGuest()
	w.testChangedLease()
	w.testConflict()
	w.testGuestMigration()
	w.testMovedPool()
	w.testOutage()
	frames()
	w.must(w.Lab.DHCP.Start(w.t.Context()))
	w.vm.call.Command = "DEL"
	w.callCNI(1, w.vm.call)
	w.waitForDHCPLog("DHCPRELEASE(br0) "+w.vm.addr.Addr().String(), 1)
	w.must(w.Delete("pod", "default", w.vm.pod.Name))
	w.eventually(func() string { return w.nbctl("--bare", "--columns=_uuid", "find", "DHCP_Options") })
}

// startCapture captures DHCP messages of a guest, and OVN's to it, on the physical network. check stops
// that, and fails if there were any. It sends one of each itself, to show that they would be seen.
func (w *answeringWorld) startCapture(mac net.HardwareAddr) (check func()) {
	w.t.Helper()
	server, err := net.ParseMAC(podnet.AnsweringMAC)
	w.must(err)
	out := filepath.Join(w.dir, "frames.pcap") // AppArmor lets tcpdump write only files with such names.
	capture := w.Lab.InPhys(w.t.Context(), "tcpdump", "-U", "-i", w.Lab.Phys.Bridge, "-w", out,
		fmt.Sprintf("(ether src %s or ether src %s) and (port 67 or port 68)", mac, server))
	w.must(capture.Start())
	w.eventually(func() string {
		if _, err := os.Stat(out); err != nil {
			return err.Error()
		}
		return ""
	})
	return func() {
		w.t.Helper()
		bridge := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{})
		defer bridge.conn.Close()
		nobody, size := netip.IPv4Unspecified(), int64(24) // of the file's header
		for _, frame := range [][]byte{
			udpFrame(broadcast, mac, nobody, broadcastIPv4, [2]uint16{68, 67}, "guest"),
			offerFrame(broadcast, server, netip.MustParseAddr(podnet.AnsweringServer), "OVN"),
		} {
			w.send(bridge, broadcast, frame)
			size += int64(16 + len(frame)) // with the record's header
		}
		w.eventually(func() string {
			if file, err := os.Stat(out); err != nil || file.Size() < size {
				return fmt.Sprintf("the capture has not seen the frames that the test has sent: %v, %v", file, err)
			}
			return ""
		})
		w.must(capture.Process.Signal(os.Interrupt))
		w.must(capture.Wait())
		if frames := w.runIn(w.guest.Netns, "tcpdump", "-nn", "-e", "-r", out); strings.Count(frames, "BOOTP") != 2 {
			w.t.Errorf("on the physical network, with two frames of the test:\n%s", frames)
		}
	}
}

// waitForDHCPLog waits until a message is in the DHCP server's log n times.
func (w *answeringWorld) waitForDHCPLog(message string, n int) {
	w.t.Helper()
	w.eventually(func() string {
		if got := strings.Count(w.Lab.DHCP.Log(), message); got < n {
			return fmt.Sprintf("%d of %d %s in the server's log", got, n, message)
		}
		return ""
	})
}

// waitForGuestEvent waits for the next DHCP event of this kind, in which the guest must get the machine's address.
func (w *answeringWorld) waitForGuestEvent(kind string) {
	w.t.Helper()
	w.seen[kind]++
	w.waitForDHCPEvent(w.guest, w.vm.addr, kind, w.seen[kind])
}

// bootGuest starts the guest with a client identifier that the site's server doesn't know.
func (w *answeringWorld) bootGuest() {
	g, err := w.Lab.AddGuest(w.t.Context(), w.vm.netns, w.vm.call.IfName, w.vm.mac, "guest")
	w.must(err)
	w.guest = g
	g.ClientArgs = []string{"-x", "0x3d:ff00000001000100012a2b2c2d" + strings.ReplaceAll(w.vm.mac.String(), ":", "")} // a DUID (RFC 4361)
	w.must(g.Start(w.t.Context()))
	w.waitForGuestEvent("bound")
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
	w.must(g.Renew())
	w.waitForGuestEvent("renew")
	w.restartClient(func() {})
}

// restartClient stops the guest's DHCP client, calls meanwhile, and starts the client again. The site's server must
// still have only one lease.
func (w *answeringWorld) restartClient(meanwhile func()) {
	w.must(w.guest.Stop(w.t.Context()))
	meanwhile()
	w.must(w.guest.Start(w.t.Context()))
	w.waitForGuestEvent("bound")
	if leases, err := w.Lab.DHCP.Leases(); err != nil || len(leases) != 1 {
		w.t.Errorf("the server has leases %+v, %v", leases, err)
	}
}

// testOutage restarts all daemons and the guest while the site's server is down. The guest must get its address,
// and be reachable from the physical network.
func (w *answeringWorld) testOutage() {
	w.must(w.Lab.DHCP.Stop())
	w.must(w.guest.Stop(w.t.Context()))
	w.restartControllers(1, 2)
	w.must(w.StopNode(1, syscall.SIGKILL))
	w.must(w.StartNode(w.t.Context(), 1))
	w.must(w.guest.Start(w.t.Context()))
	w.waitForGuestEvent("bound")
	w.waitForPing(physicalNetwork, w.vm.addr.Addr().String())
}

// testChangedLease has the server give out another DNS server, and then another address. OVN's answers must follow. The
// guest keeps the old address until it gives it up. It must not use it after that, even while there is no controller.
func (w *answeringWorld) testChangedLease() {
	w.configureServer("192.0.2.54", "")
	w.waitForDHCPOptions("192.0.2.54")
	w.waitForPodEvent(w.vm.pod, "DHCPOptionOmitted", "192.0.2.54/32 via 127.0.0.1")
	w.must(w.guest.Signal(syscall.SIGSTOP)) // Its client must not renew yet.
	w.reserveOther(w.hostPrefix(77), "192.0.2.54")
	w.must(w.StopController(0, syscall.SIGKILL))
	w.startOver(w.guest, w.vm.pod, w.vm.addr)
	w.assertOldAddressBlocked("without a controller")
	w.must(w.StartController())
	w.waitForDHCPOptions("192.0.2.54")
	w.assertOldAddressBlocked("before it renews its lease")
	w.must(w.guest.Signal(syscall.SIGCONT))
	w.must(w.guest.Renew())
	w.restartControllers(0, 1)
	w.waitForGuestEvent("bound")
	w.waitForPing(w.guest.Netns, w.Lab.Phys.Gateway.String())
}

// reserveOther has the server refuse the guest's address. That must cost no ping from outside, and OVN must stop answering.
func (w *answeringWorld) reserveOther(addr netip.Prefix, dns string) {
	w.t.Helper()
	w.waitForPing(physicalNetwork, w.vm.addr.Addr().String())
	stopPings := w.startLosslessPings(physicalNetwork, w.vm.addr.Addr())
	w.configureServer(dns, fmt.Sprintf("%s,%s\n", w.vm.mac, addr.Addr()))
	w.waitForRefusal(w.vm.pod, addr.Addr())
	w.waitForReport(w.vm.node, w.traceArgs(w.vm.pod, w.vm.node), "refuses to renew", "offers "+addr.Addr().String())
	w.eventually(func() string { return w.nbctlOn(w.vm.node, "dhcp-options-list") })
	w.waitForFlows(w.vm.node)
	stopPings()
	w.vm.addr = addr
}

// assertOldAddressBlocked checks that the guest, which still has its old address, can't speak from it.
func (w *answeringWorld) assertOldAddressBlocked(when string) {
	w.t.Helper()
	if err := w.checkNoPingReply(w.guest.Netns, w.Lab.Phys.Gateway.String()); err != nil {
		w.t.Errorf("%s, the guest must not be able to use its previous address: %v", when, err)
	}
}

// restartControllers kills and starts a node's ovn-controller, and the controller, which is the n-th one.
func (w *answeringWorld) restartControllers(node, n int) {
	w.t.Helper()
	w.must(w.Lab.Nodes[node].StopController())
	w.must(w.StopController(n, syscall.SIGKILL))
	w.must(w.Lab.Nodes[node].StartController())
	w.must(w.StartController())
}

// testConflict has the guest find its address in use. The address must be declined, and the guest must get another.
func (w *answeringWorld) testConflict() {
	w.must(w.guest.Stop(w.t.Context()))
	taken := w.vm.addr
	w.changePhysAddr("add", netip.PrefixFrom(taken.Addr(), 32))
	w.guest.ClientArgs = []string{"-a", "-A", "3"}
	w.must(w.guest.Start(w.t.Context()))
	w.waitForDHCPLog("DHCPDECLINE(br0) "+taken.Addr().String(), 1)
	w.eventually(func() string {
		e, _ := w.entry(w.vm.pod, "default/lan")
		if len(e.Addrs) != 1 || e.Addrs[0] == taken {
			return fmt.Sprintf("annotation entry %+v", e)
		}
		w.vm.addr = e.Addrs[0]
		return ""
	})
	w.waitForGuestEvent("bound")
	w.configureServer("192.0.2.54", "") // without the reservation: a restarted server forgets the DECLINE
}

// testGuestMigration migrates the guest to another node, which must then renew the lease.
func (w *answeringWorld) testGuestMigration() {
	w.vm = migrate(w.guest, w.vm, worldNode{w.world, 0}, worldNode{w.world, 1}, "target")
	w.waitForDHCPOptions("192.0.2.54")
	w.must(w.guest.Renew())
	w.waitForGuestEvent("renew")
	ack := "DHCPACK(br0) " + w.vm.addr.Addr().String()
	w.waitForDHCPLog(ack, strings.Count(w.Lab.DHCP.Log(), ack)+2)
	if log := w.Lab.DHCP.Log(); strings.Contains(log, "DHCPRELEASE") {
		w.t.Errorf("the server's log:\n%s", log)
	}
}

// newSubnet is the subnet that the site's pool moves to, with the server's address.
var newSubnet = netip.MustParsePrefix("10.9.0.1/24")

// testMovedPool has the server give out addresses of another subnet, with a gateway outside of that. OVN's answers
// must follow.
func (w *answeringWorld) testMovedPool() {
	const beyond = "198.18.0.1"
	w.gateway = netip.MustParseAddr("172.30.0.1")
	for _, a := range []netip.Prefix{newSubnet, netip.PrefixFrom(w.gateway, 32), netip.MustParsePrefix(beyond + "/32")} {
		w.changePhysAddr("add", a)
	}
	w.must(w.guest.Signal(syscall.SIGSTOP))
	w.reserveOther(netip.MustParsePrefix("10.9.0.77/24"), "192.0.2.54")
	w.must(w.guest.Signal(syscall.SIGCONT))
	w.must(w.guest.Renew())
	w.waitForGuestEvent("bound")
	w.waitForDHCPOptions("192.0.2.54")
	w.waitForPing(physicalNetwork, w.vm.addr.Addr().String())
	w.waitForPing(w.guest.Netns, beyond)
}

// otherClients is a script that runs the DHCP clients of most guests, each with client identifiers of its own,
// and prints their addresses. It needs a mount namespace, so that it changes no file of the system.
const otherClients = `set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /run
mount -t sysfs -o ro sysfs /sys # without udev, as in a container
ip link set eth0 up
cat >/run/bound <<'END'
#!/bin/sh
[ $reason != BOUND ] || echo "dhclient: $new_ip_address by $new_dhcp_server_identifier" >/run/got
END
chmod 755 /run/bound
ld.so /usr/sbin/dhclient -1 -d -i -cf /dev/null -lf /run/leases -pf /run/pid -sf /run/bound eth0 2>/dev/null &
until [ -s /run/got ]; do sleep 0.1; done
kill $!; wait || :
cat /run/got
grep default-duid /run/leases # it has made a client identifier
mkdir -p /run/systemd/network /run/systemd/netif/links /run/systemd/netif/leases
printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >/run/systemd/network/eth0.network
/lib/systemd/systemd-networkd >/run/log 2>&1 &
until ip -4 addr show dev eth0 | grep -q inet; do sleep 0.1; done
ip -4 -o addr show dev eth0 | sed 's/.*inet /networkd: /'
kill $!; wait || :
ip addr flush dev eth0
`

// testOtherClients runs DHCP clients other than busybox's in the guest, whose own client is off.
func (w *answeringWorld) testOtherClients() {
	w.t.Helper()
	got := w.runIn(w.guest.Netns, "timeout", "100", "unshare", "-m", "sh", "-c", otherClients)
	for _, want := range []string{"dhclient: " + w.vm.addr.Addr().String() + " by " + podnet.AnsweringServer, "networkd: " + w.vm.addr.String()} {
		if !strings.Contains(got, want) {
			w.t.Errorf("no %q in:\n%s", want, got)
		}
	}
}

// waitForDHCPOptions waits until OVN has DHCP options for this guest alone, with this DNS server, and checks the
// others.
func (w *answeringWorld) waitForDHCPOptions(dns string) {
	w.t.Helper()
	v := w.vm
	port := "default.lan_default_" + v.pod.Name
	var options string
	w.eventually(func() string {
		rows := strings.Fields(w.nbctlOn(v.node, "dhcp-options-list"))
		if got := w.nbctl("--bare", "--columns=dhcpv4_options", "find", "Logical_Switch_Port", "name="+port); len(rows) != 1 || got != rows[0] {
			return fmt.Sprintf("rows %q, the port has %q", rows, got)
		}
		var err error // the row may have been replaced by now
		if options, err = w.Lab.Nodes[v.node].Zone.Nbctl(w.t.Context(), "dhcp-options-get-options", rows[0]); err != nil || !strings.Contains(options, "dns_server={"+dns+"}") {
			return fmt.Sprintf("options %s, %v", options, err)
		}
		if got, want := w.nbctl("lsp-get-addresses", port), v.mac.String()+" "+v.addr.Addr().String(); got != want {
			return fmt.Sprintf("addresses %q, want %q", got, want)
		}
		if got, want := w.nbctl("lsp-get-port-security", port), v.mac.String()+" "+v.addr.Addr().String()+" 0.0.0.0"; got != want {
			return fmt.Sprintf("port security %q, want %q", got, want)
		}
		return ""
	})
	gateway := w.gateway.String()
	for _, want := range []string{"lease_time=150", "T1=75", "T2=131", "mtu=1400", "router=" + gateway, "ntp_server={192.0.2.123}", `domain_name="site.example"`,
		`domain_search_list="site.example,example"`, "classless_static_route={" + gateway + "/32,0.0.0.0, 0.0.0.0/0," + gateway + ", 198.51.100.0/24," + gateway + "}"} {
		if !strings.Contains(options, want) {
			w.t.Errorf("no %s in the options:\n%s", want, options)
		}
	}
}
