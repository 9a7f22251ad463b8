//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// sharingWorld has an outside host, and a pod on each of two nodes, from which to reach a workload with several MAC addresses.
type sharingWorld struct {
	*world
	peers []sharingPeer
}

type sharingPeer struct {
	netns, path string
	ipv4, ipv6  netip.Addr
}

// sharingPort is the TCP port that the policy of isolate allows.
const sharingPort = 8080

var sharingRouter = netip.MustParsePrefix("2001:db8:1::1/64")

func newSharingWorld(t *testing.T, o site.Options, ipam map[string]any) *sharingWorld {
	o.Lab = lab.Options{Nodes: 2, DNSMasqArgs: routerAdvertisementArgs}
	w := &sharingWorld{world: newWorld(t, o)}
	ipam["type"], ipam["ipv6"] = "dhcp", podnet.IPv6Auto
	w.lan = w.lanWith(map[string]any{"ipam": ipam})
	w.must(w.PutNetwork(w.lan))
	w.must(w.Lab.InPhys(t.Context(), "ip", "addr", "add", sharingRouter.String(), "dev", w.Lab.Phys.Bridge, "nodad").Run())
	w.peers = []sharingPeer{{physicalNetwork, w.Lab.PhysNetns(), w.Lab.Phys.Gateway, sharingRouter.Addr()}}
	for node := range 2 {
		p := w.startDualPod(fmt.Sprint("peer", node), node, "lan")
		w.peers = append(w.peers, sharingPeer{p.netns, w.Lab.NetnsPath(p.netns), p.addr, slaacAddress(p.mac)})
	}
	return w
}

func slaacAddress(mac net.HardwareAddr) netip.Addr {
	return podnet.FromMAC(sharingRouter.Masked(), mac)
}

// isolate applies a policy that allows the workload only TCP to sharingPort, in both directions.
func (w *sharingWorld) isolate(addrs []netip.Addr) {
	w.t.Helper()
	w.apply(policyYAML("p", fmt.Sprintf("{podSelector: {matchLabels: {app: shared}}, policyTypes: [Ingress, Egress], "+
		"ingress: [{ports: [{port: %d}]}], egress: [{ports: [{port: %[1]d}]}]}", sharingPort)))
	for _, addr := range addrs {
		w.waitForNoError(func() error { return w.checkNoPingReply(physicalNetwork, addr.String()) })
	}
}

func (w *sharingWorld) waitForNoError(check func() error) {
	w.t.Helper()
	w.eventually(func() string {
		if err := check(); err != nil {
			return err.Error()
		}
		return ""
	})
}

// waitForConnections waits until TCP works between each peer and each address of a workload, whichever end opens it. The
// workload has to resolve the peer anew for each address.
func (w *sharingWorld) waitForConnections(netns string, addrs []netip.Addr) {
	w.t.Helper()
	path := w.Lab.NetnsPath(netns)
	for _, addr := range addrs {
		w.runIn(netns, "ip", "neigh", "flush", "all")
		for _, peer := range w.peers {
			remote := peer.ipv4
			if addr.Is6() {
				remote = peer.ipv6
			}
			w.waitForNoError(func() error { return download(peer.path, remote, path, addr) })
			w.waitForNoError(func() error { return download(path, addr, peer.path, remote) })
		}
	}
}

// download sends several segments from a server to its client. Each is given by a network namespace's path and an address.
func download(clientPath string, client netip.Addr, serverPath string, server netip.Addr) error {
	const size, timeout = 20_000, 3 * time.Second
	var listener net.Listener
	err := ns.WithNetNSPath(serverPath, func(ns.NetNS) (err error) {
		listener, err = net.Listen("tcp", netip.AddrPortFrom(server, sharingPort).String())
		return err
	})
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			_, _ = conn.Write(make([]byte, size)) // the client notices a failure
		}
	}()
	return ns.WithNetNSPath(clientPath, func(ns.NetNS) error {
		dialer := net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: client.AsSlice()}}
		conn, err := dialer.Dial("tcp", listener.Addr().String())
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		_, err = io.CopyN(io.Discard, conn, size)
		return err
	})
}

// TestPodWithSeveralNICs has a pod that selects one NAD three times, and then another NAD of the same network.
func TestPodWithSeveralNICs(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newSharingWorld(t, site.Options{}, map[string]any{})
	otherNAD := w.putFurtherNAD("default", "other", nil)
	pod, netns := w.Pod("default", "web", 0, "uid-web"), w.addNetns("web")
	pod.Labels = map[string]string{"app": "shared"}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan,lan,lan,other"}
	w.must(w.PutPod(pod))
	w.runIn(netns, "sysctl", "-qw", "net.ipv4.conf.default.rp_filter=1") // as inherited from a node with RHEL
	add := func(ifname string, network site.Network) *station {
		mac, addr := resultAddresses(t, w.callCNI(0, w.AttachAs("ADD", pod, network, netns, ifname)))
		return w.openStation(netns, ifname, mac, addr.Addr())
	}
	first, second, third := add("net1", w.lan), add("net2", w.lan), add("net3", w.lan)
	w.assertPing(physicalNetwork, third.addr.String())
	addrs := []netip.Addr{first.addr, second.addr, third.addr, slaacAddress(first.mac), slaacAddress(second.mac)}
	w.waitForConnections(netns, addrs)
	w.waitForReport(0, w.traceArgs(pod, 0), "shared addresses ["+second.addr.String())

	w.isolate(addrs)
	w.waitForConnections(netns, addrs)
	w.must(w.checkNoPingReply(netns, "-I", second.addr.String(), w.Lab.Phys.Gateway.String()))
	w.assertGatewayHasNoEntry(second.addr, first.mac)
	w.assertGatewayHasNoEntry(first.addr, second.mac)
	w.apply(policyYAML("p", "{podSelector: {}, ingress: [{}]}"))
	w.waitForReachable(second.addr.String())

	// Broadcasts are not steered, so they show what port security allows.
	fourth := add("net4", otherNAD)
	receiver := w.startDualPod("receiver", 1, "lan")
	w.callCNI(0, w.AttachAs("DEL", pod, w.lan, netns, "net3"))
	w.eventually(func() string {
		if security := w.nbctl("lsp-get-port-security", podnet.PortName("default/lan", "default", "web")); strings.Contains(security+" ", third.addr.String()+" ") {
			return "the first port still allows the third's address: " + security
		}
		return ""
	})
	w.nbctl("--wait=hv", "sync")
	from := func(source netip.Addr) []byte {
		return udpFrame(broadcast, first.mac, source, broadcastIPv4, [2]uint16{4000, 4000}, "from "+source.String())
	}
	frames := map[string][]byte{"sibling": from(second.addr), "removed NIC": from(third.addr), "other NAD": from(fourth.addr), "other pod": from(w.peers[1].ipv4)}
	marker := first.arpRequest(netip.MustParseAddr("198.18.0.1"))
	got := w.sendAndCollect(first, frames, marker, map[string]*station{"receiver": receiver.station}, func(string, []byte) {}, "sibling")
	if arrived := slices.Compact(got["receiver"]); !slices.Equal(arrived, []string{"sibling"}) {
		t.Errorf("these frames have arrived: %q", arrived)
	}
	w.must(w.checkNoPingReply(netns, "-I", fourth.addr.String(), w.Lab.Phys.Gateway.String()))
	w.assertMatchesParsed()
}

// TestGuestWithSeveralMACs migrates a Linux guest that has two NICs on one NAD, and leases on a macvlan device in its own
// network namespace, as kube-vip does.
func TestGuestWithSeveralMACs(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const stations = "\n- {network: lan, stations: 8, namespaces: [default]}"
	for name, c := range map[string]struct {
		ipam   map[string]any
		ranges string
	}{
		"open to adoption": {map[string]any{}, openRanges() + stations},
		"answered by OVN":  {map[string]any{"answer": "ovn"}, stations},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testGuestWithSeveralMACs(newSharingWorld(t, site.Options{ControllerArgs: []string{"--static-ranges", c.ranges}}, c.ipam))
		})
	}
}

func testGuestWithSeveralMACs(w *sharingWorld) {
	a, b := worldNode{w.world, 0}, worldNode{w.world, 1}
	m := kubevirt.New("default", "vm", "lan", "lan")
	m.Labels = map[string]string{"app": "shared"}
	m.Annotations = map[string]string{"ovn-dhcp-ipam/appliance": `{"lan": true}`}
	source := a.launch(m, m.Start(a.name()))
	first, second := source.boot("nic1"), w.addGuest(source.nics["nic2"])
	guest := first.Netns
	w.runIn(second.Netns, "ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(guest), "name", "eth1")
	w.runIn(guest, "ip", "link", "add", "vip", "link", "eth0", "address", stationMAC(1).String(), "type", "macvlan")
	w.runIn(guest, "sysctl", "-qw", "net.ipv6.conf.vip.disable_ipv6=1") // a station has no IPv6
	own := source.nics["nic1"].addr.Addr()
	addrs := []netip.Addr{own, w.leaseOn(guest, "vip"), w.leaseOn(guest, "eth1"), slaacAddress(first.MAC), slaacAddress(second.MAC)}
	w.waitForConnections(guest, addrs)
	w.isolate(addrs)
	for _, device := range []string{"vip", "eth1", "eth0"} {
		w.runIn(guest, "ip", "route", "replace", w.Lab.Phys.Subnet.String(), "dev", device)
		w.waitForConnections(guest, addrs)
	}

	target := source.launchTarget(b)
	target.receiveAll(map[string]*lab.Guest{"nic1": first, "nic2": second})
	target.markMigrationCompleted(target.vm)
	source.completeSource()
	w.waitForConnections(guest, addrs)
	for _, reason := range []string{podevent.PortSecurityDropped, podevent.AddressNotAdopted, podevent.AddressInUse, podevent.ForwardedTrafficDropped} {
		w.assertNoEvent(source.pod, reason)
		w.assertNoEvent(target.pod, reason)
	}
	w.assertMatchesParsed()
}

// TestImportedGuestWithTwoNICs has a Linux guest with a static address on each NIC, which sends from both through the first.
func TestImportedGuestWithTwoNICs(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newSharingWorld(t, adoptionOptions(2), map[string]any{})
	node := worldNode{w.world, 0}
	m := kubevirt.New("default", "vm", "lan", "lan")
	launcher := node.launch(m, m.Start(node.name()))
	guest, second := w.addGuest(launcher.nics["nic1"]).Netns, w.addGuest(launcher.nics["nic2"])
	w.runIn(second.Netns, "ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(guest), "name", "eth1")
	var addrs []netip.Addr
	for i, device := range []string{"eth0", "eth1"} {
		addr := w.hostPrefix(byte(10 + i))
		w.runIn(guest, "ip", "link", "set", device, "up")
		w.runIn(guest, "ip", "addr", "add", addr.String(), "dev", device)
		addrs = append(addrs, addr.Addr())
	}
	for i, key := range []string{"default/lan", "default/lan/1"} {
		w.waitForPing(guest, "-I", addrs[i].String(), w.Lab.Phys.Gateway.String())
		if e, _ := w.entry(launcher.pod, key); !e.Adoption.Grants(addrs[i]) {
			t.Errorf("%s has adopted %v, want %s", key, e.Adoption.Addrs(), addrs[i])
		}
	}
	w.waitForConnections(guest, addrs)
	w.assertNoEvent(launcher.pod, podevent.AddressNotAdopted)
	w.assertNoEvent(launcher.pod, podevent.PortSecurityDropped)
}

// TestAddressMovesToSibling has a guest move an adopted address from a NIC that goes down to its other NIC.
func TestAddressMovesToSibling(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, adoptionOptions(1, "addressesPerNIC: 2"))
	node := worldNode{w, 0}
	m := kubevirt.New("default", "vm", "lan", "lan")
	launcher := node.launch(m, m.Start(node.name()))
	guest, second := w.addGuest(launcher.nics["nic1"]).Netns, w.addGuest(launcher.nics["nic2"])
	w.runIn(second.Netns, "ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(guest), "name", "eth1")
	use := func(device string, addr netip.Prefix) {
		w.runIn(guest, "ip", "link", "set", device, "up")
		w.runIn(guest, "ip", "addr", "add", addr.String(), "dev", device)
		w.waitForPing(guest, "-I", addr.Addr().String(), w.Lab.Phys.Gateway.String())
	}
	moving := w.hostPrefix(11)
	use("eth0", w.hostPrefix(10))
	use("eth0", moving)
	w.runIn(guest, "ip", "addr", "flush", "dev", "eth0")
	w.runIn(guest, "ip", "link", "set", "eth0", "down")
	use("eth1", moving)
	w.waitForReachable(moving.Addr().String())
}

// leaseOn gets a lease on a further device of a guest, and configures its address.
func (w *sharingWorld) leaseOn(netns, device string) netip.Addr {
	w.t.Helper()
	w.runIn(netns, "ip", "link", "set", device, "up")
	out, err := w.Lab.InNetns(w.t.Context(), netns, "busybox", "udhcpc", "-fqn", "-t", "120", "-T", "1", "-i", device, "-s", "/bin/true").CombinedOutput()
	lease := regexp.MustCompile(`lease of (\S+) obtained`).FindSubmatch(out)
	if lease == nil {
		w.t.Fatalf("no lease on %s: %v: %s", device, err, out)
	}
	addr := netip.MustParseAddr(string(lease[1]))
	w.runIn(netns, "ip", "addr", "add", netip.PrefixFrom(addr, w.Lab.Phys.Subnet.Bits()).String(), "dev", device)
	return addr
}
