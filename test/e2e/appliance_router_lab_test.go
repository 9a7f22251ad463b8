//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// routerExample is deploy/examples/router.yaml.
type routerExample struct {
	grants, policy string
	template       metav1.ObjectMeta
}

func readRouterExample(t *testing.T) (e routerExample) {
	t.Helper()
	objects, grants := readExample(t, "router.yaml")
	e.grants = grants
	machine, policy, _ := strings.Cut(objects, "\n---\n")
	var object struct {
		Spec struct {
			Template struct{ Metadata metav1.ObjectMeta }
		}
	}
	if err := yaml.Unmarshal([]byte(machine), &object); err != nil {
		t.Fatal(err)
	}
	e.policy, e.template = policy, object.Spec.Template.Metadata
	return e
}

// routerSite has the networks of the example: the world's own, and the VLAN "branch", which has no DHCP server.
type routerSite struct {
	*world
	branch site.Network
}

// routedHost is a plain pod with one IPv4 and one IPv6 address.
type routedHost struct {
	*station
	netns string
	addr6 netip.Addr
}

// routerGuest is a guest that forwards between eth0 on the world's network, and eth1 on the branch.
type routerGuest struct {
	*launcherPod
	// guest is the guest's network namespace.
	guest       string
	lan, branch *station
}

// TestRouter runs the example: a guest that routes between two VLANs, first without its privileges and then with them.
func TestRouter(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	example := readRouterExample(t)
	w := newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: routerAdvertisementArgs},
		ControllerArgs: []string{"--static-ranges", example.grants},
	})
	w.enableIPv6(nil)
	s := routerSite{w, w.putFurtherNAD("default", "branch", map[string]any{
		"name": "branch", "vlanID": 20, "ipam": map[string]any{"type": "dhcp", "ipv4": "static", "ipv6": podnet.IPv6Auto},
	})}
	client, neighbor := s.startBranchHost("client", 10), s.startBranchHost("neighbor", 11)
	pod := w.startDualPod("web", 0, "lan")
	w.waitForPodIPv6(pod, "2001:db8:1::/64")
	web := routedHost{pod.station, pod.netns, pod.addrIn("2001:db8:1::/64").Addr()}

	s.testRouterWithoutGrant(client, web)

	router := s.bootRouter("router", example.template, 1)
	s.routeThrough(router, client, web)
	s.waitForTCP(client, web)
	s.waitForTCP(web, client)
	w.waitForReport(0, w.traceArgs(router.pod, 0), "it is granted routedPrefixes [0.0.0.0/0 ::/0] except [10.2.0.0/24 2001:db8:2::/64]")
	w.waitForReport(0, []string{"status", w.sourceFlag}, ">10.2.0.0/16,>2001:db8:2::/48")
	w.assertNoEvent(router.pod, podevent.ForwardedTrafficDropped)
	s.testOrdinaryStartIsIncremental()

	w.apply(example.policy)
	for _, addr := range []netip.Addr{web.addr, web.addr6} {
		poll.Eventually(t, func() error { return w.checkNoPingReply(client.netns, addr.String()) })
		w.waitForPing(router.guest, addr.String()) // the selector matches only the router's own addresses
	}
	s.waitForTCP(client, web)
	s.waitForTCP(web, client)

	s.testRouterBeyondGrant(router, client, neighbor)
	w.assertMatchesParsed()
}

// startBranchHost starts a pod on the second node, with the n-th addresses of the branch.
func (s routerSite) startBranchHost(name string, n int) routedHost {
	s.t.Helper()
	pod := s.Pod("default", name, 1, "uid-"+name)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "branch", selection.StaticAnnotation: branchAddresses(n)}
	s.must(s.PutPod(pod))
	netns := s.addNetns("sandbox-" + name)
	mac, err := net.ParseMAC(s.callCNI(1, s.Attach("ADD", pod, s.branch, netns)).Interfaces[1].Mac)
	s.must(err)
	return routedHost{s.openStation(netns, "net1", mac, netip.MustParseAddr(fmt.Sprint("10.2.0.", n))), netns, netip.MustParseAddr(fmt.Sprint("2001:db8:2::", n))}
}

func branchAddresses(n int) string {
	return fmt.Sprintf(`{"branch": ["10.2.0.%d", "2001:db8:2::%[1]d"]}`, n)
}

// bootRouter starts a VM on the first node. Its template must ask for the n-th addresses of the branch.
func (s routerSite) bootRouter(name string, template metav1.ObjectMeta, n int) *routerGuest {
	s.t.Helper()
	m := kubevirt.New("default", name, "default/lan", "default/branch")
	m.Labels, m.Annotations = template.Labels, template.Annotations
	node := worldNode{s.world, 0}
	l := node.launch(m, m.Start(node.name()), s.branch)
	lan, branch := l.nics["nic1"], l.nics["nic2"]
	guest := l.boot("nic1").Netns
	s.runIn(s.addGuest(branch).Netns, "ip", "link", "set", "eth0", "netns", s.Lab.NetnsPath(guest), "name", "eth1")
	s.runIn(guest, "sh", "-ec", fmt.Sprintf(`
		cd /proc/sys/net
		echo 2 >ipv6/conf/eth0/accept_ra
		echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/all/arp_ignore
		echo 2 >ipv4/conf/all/arp_announce
		ip link set eth1 up
		ip address add 10.2.0.%d/24 dev eth1
		ip address add 2001:db8:2::%[1]d/64 dev eth1`, n))
	return &routerGuest{
		launcherPod: l,
		guest:       guest,
		lan:         s.openStation(guest, "eth0", lan.mac, lan.addr.Addr()),
		branch:      s.openStation(guest, "eth1", branch.mac, branch.addr.Addr()),
	}
}

// routeThrough gives a host of the branch and one of the world's network routes to each other.
func (s routerSite) routeThrough(r *routerGuest, onBranch, onLAN routedHost) {
	s.t.Helper()
	s.runIn(onBranch.netns, "sh", "-ec", fmt.Sprintf("ip route replace 10.1.192.0/24 via %s; ip route replace 2001:db8:1::/64 via %s dev net1",
		r.branch.addr, podnet.LinkLocal(r.branch.mac)))
	s.runIn(onLAN.netns, "sh", "-ec", fmt.Sprintf("ip route replace 10.2.0.0/16 via %s; ip route replace 2001:db8:2::/48 via %s dev net1",
		r.lan.addr, podnet.LinkLocal(r.lan.mac)))
}

// keepPinging sends echo requests, which need not be answered, until stop is called.
func (w *world) keepPinging(netns string, target netip.Addr) (stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	w.t.Cleanup(cancel)
	cmd := w.Lab.InNetns(ctx, netns, "ping", "-q", "-i0.2", target.String())
	w.must(cmd.Start())
	return func() {
		cancel()
		_ = cmd.Wait() // it has been killed
	}
}

// testRouterWithoutGrant checks that the owner of a router learns what is dropped in each direction, and what to ask for.
func (s routerSite) testRouterWithoutGrant(client, web routedHost) {
	s.t.Helper()
	r := s.bootRouter("ungranted", metav1.ObjectMeta{Annotations: map[string]string{selection.StaticAnnotation: branchAddresses(2)}}, 2)
	s.routeThrough(r, client, web)
	stop := s.keepPinging(client.netns, web.addr)
	s.waitForReport(0, s.traceArgs(r.pod, 0), "packets that are sent to this interface for other addresses",
		"restart the VM with the annotation "+selection.ApplianceAnnotation)
	s.must(s.checkNoPingReply(client.netns, web.addr.String()))
	stop()

	behind := s.addNetns("behind-the-router")
	s.runIn(r.guest, "sh", "-ec", `
		ip link add inner type veth peer name eth0 netns `+s.Lab.NetnsPath(behind)+`
		ip link set inner up
		ip address add 172.17.0.1/24 dev inner
		ip address add 2001:db8:17::1/64 dev inner nodad`)
	s.runIn(behind, "sh", "-ec", `
		ip link set eth0 up
		ip address add 172.17.0.2/24 dev eth0
		ip address add 2001:db8:17::2/64 dev eth0 nodad
		ip route add default via 172.17.0.1
		ip route add default via 2001:db8:17::1`)
	defer s.keepPinging(behind, web.addr)()
	defer s.keepPinging(behind, client.addr6)()
	for _, source := range []string{"172.17.0.2", "2001:db8:17::2"} {
		s.waitForPodEvent(r.pod, podevent.ForwardedTrafficDropped, "it sent packets from "+source)
	}
	// The example grants all prefixes on the branch, so only the annotation is missing there.
	s.waitForReport(0, s.traceArgs(r.pod, 0), "- 172.17.0.2/32", "route 2001:db8:17::2", selection.ApplianceAnnotation+`: '{"default/branch":true}'`)
}

// waitForTCP waits until a host can send data to port 8080 of another, in both families, and be seen with its own address.
func (s routerSite) waitForTCP(from, to routedHost) {
	s.t.Helper()
	for source, target := range map[netip.Addr]netip.Addr{from.addr: to.addr, from.addr6: to.addr6} {
		poll.Eventually(s.t, func() error { return s.checkTCP(from.netns, to.netns, source, netip.AddrPortFrom(target, 8080)) })
	}
}

func (s routerSite) checkTCP(from, to string, source netip.Addr, target netip.AddrPort) error {
	deadline := time.Now().Add(10 * time.Second)
	var listener *net.TCPListener
	err := ns.WithNetNSPath(s.Lab.NetnsPath(to), func(ns.NetNS) (err error) {
		listener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(target))
		return err
	})
	if err != nil {
		return err
	}
	defer listener.Close()
	var client net.Conn
	err = ns.WithNetNSPath(s.Lab.NetnsPath(from), func(ns.NetNS) (err error) {
		dialer := net.Dialer{Deadline: deadline, LocalAddr: &net.TCPAddr{IP: source.AsSlice()}}
		client, err = dialer.Dial("tcp", target.String())
		return err
	})
	if err != nil {
		return err
	}
	defer client.Close()
	s.must(errors.Join(listener.SetDeadline(deadline), client.SetDeadline(deadline)))
	server, err := listener.Accept()
	if err != nil {
		return err
	}
	defer server.Close()
	s.must(server.SetDeadline(deadline))
	sent := bytes.Repeat([]byte("forwarded "), 800)
	if _, err := client.Write(sent); err != nil {
		return err
	}
	got := make([]byte, len(sent))
	_, err = io.ReadFull(server, got)
	if peer := server.RemoteAddr().(*net.TCPAddr).AddrPort().Addr(); err != nil || peer != source || !bytes.Equal(got, sent) {
		return fmt.Errorf("the data from %s has not arrived at %s: peer %s, error %v", source, target, peer, err)
	}
	return nil
}

// testOrdinaryStartIsIncremental checks that ovn-northd doesn't recompute for a pod that starts beside a router.
func (s routerSite) testOrdinaryStartIsIncremental() {
	s.t.Helper()
	if s.ovnVersion() < "25.03" {
		s.t.Log("this version of ovn-northd recomputes for every new port")
		return
	}
	dir := filepath.Join(s.Lab.Dir, "central")
	pid, err := os.ReadFile(filepath.Join(dir, "ovn-northd.pid"))
	s.must(err)
	socket := filepath.Join(dir, "ovn-northd."+strings.TrimSpace(string(pid))+".ctl")
	recomputes := func() string {
		s.nbctl("--wait=sb", "sync")
		out, err := s.Lab.Nodes[0].Command(s.t.Context(), "ovs-appctl", "-t", socket, "inc-engine/show-stats", "lflow", "recompute").Output()
		s.must(err)
		return string(out)
	}
	// Something else, such as a database connection that has timed out, can cause a recompute too.
	for i := range 3 {
		before := recomputes()
		s.startDualPod(fmt.Sprint("ordinary", i), 0, "lan")
		if recomputes() == before {
			return
		}
	}
	s.t.Error("ovn-northd has recomputed for each of three ordinary pods")
}

// testRouterBeyondGrant has a router send what its prefixes don't allow, while two of its neighbors ping each other.
func (s routerSite) testRouterBeyondGrant(r *routerGuest, client, victim routedHost) {
	s.t.Helper()
	for _, addr := range []netip.Addr{victim.addr, victim.addr6} {
		s.waitForPing(client.netns, addr.String())
		defer s.startLosslessPings(client.netns, addr)()
	}
	mac, linkLocal := r.branch.mac, podnet.LinkLocal(r.branch.mac)
	routed, routed6 := netip.MustParseAddr("198.51.100.7"), netip.MustParseAddr("2001:db8:9::7")
	advertise := func(source, target netip.Addr, unique byte) []byte {
		return icmp6Frame(mac, source, slices.Concat([]byte{136, 0, 0, 0, 0x20, 0, 0, 0}, target.AsSlice(), []byte{2, 1}, mac, []byte{14, 1, 0, 0, 0, 0, 0, unique}))
	}
	solicitation := slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, netip.MustParseAddr("2001:db8:2::dead").AsSlice(), []byte{1, 1}, mac)
	s.assertOnlyAllowedArrive(r.branch, client.station, map[string][]byte{
		"allowed: a routed source":          udpFrame(client.mac, mac, routed, client.addr, [2]uint16{9, 9}, "routed"),
		"allowed: a routed IPv6 source":     dhcp6Frame(mac, routed6, [2]uint16{9, 9}, "routed by IPv6"),
		"allowed: its own advertisement":    advertise(linkLocal, netip.MustParseAddr("2001:db8:2::1"), 1),
		"a neighbor's source":               udpFrame(client.mac, mac, victim.addr, client.addr, [2]uint16{9, 9}, "neighbor"),
		"the source of a host on the VLAN":  udpFrame(client.mac, mac, netip.MustParseAddr("10.2.0.254"), client.addr, [2]uint16{9, 9}, "host"),
		"a neighbor's IPv6 source":          dhcp6Frame(mac, victim.addr6, [2]uint16{9, 9}, "neighbor by IPv6"),
		"a neighbor's link-local source":    dhcp6Frame(mac, podnet.LinkLocal(victim.mac), [2]uint16{9, 9}, "link-local"),
		"ARP for a neighbor":                arpMessage(2, client.mac, mac, mac, victim.addr, client.addr),
		"ARP for a routed address":          arpMessage(2, client.mac, mac, mac, routed, client.addr),
		"an advertisement of a neighbor":    advertise(linkLocal, victim.addr6, 2),
		"the same from a routed source":     advertise(routed6, victim.addr6, 3),
		"an advertisement of a routed one":  advertise(routed6, routed6, 4),
		"the same from its own source":      advertise(linkLocal, routed6, 5),
		"a solicitation from a routed one":  icmp6Frame(mac, routed6, solicitation),
		"a DHCP offer from a routed source": offerFrame(broadcast, mac, routed, "offer"),
		"a DHCPv6 reply from a routed one":  dhcp6Frame(mac, routed6, [2]uint16{547, 546}, "DHCPv6 reply"),
		"a router advertisement":            routerAdvertisementFrame(mac, netip.MustParsePrefix("2001:db8:9::/64"), 60),
	})
	s.assertForwardsOnly(r.lan, s.startDualPod("observer", 1, "lan").station, "10.2.7.7", "10.3.0.1", s.Lab.Phys.Gateway.String())
}
