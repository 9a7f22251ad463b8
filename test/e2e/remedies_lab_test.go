// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// remedyCases has a case for each remedy that can be applied. It provokes the finding, calls applyRemedy, restarts the workload
// only if the remedy says so, and waits for the traffic on the physical network. The cases share a VLAN, and run side by side.
var remedyCases = map[string]func(*remedyLab){
	"adopt-address":       (*remedyLab).testStaticGuest,
	"allow-dhcp-server":   (*remedyLab).testDHCPServer,
	"change-plugin-type":  (*remedyLab).testOtherPluginType,
	"change-vlan":         (*remedyLab).testNativeVLAN,
	"enable-ipv4":         (*remedyLab).testMissingIPv4,
	"enable-ipv6":         (*remedyLab).testLinkLocalPeer,
	"enable-learning":     (*remedyLab).testUnwatchedGuest,
	"grant-audit-mode":    (*remedyLab).testDirectReturnBalancer,
	"grant-request":       (*remedyLab).testRefusedRequest,
	"grant-role":          (*remedyLab).testDHCPServer,
	"grant-routed-prefix": (*remedyLab).testRouter,
	"grant-stations":      (*remedyLab).testNestedClients,
	"grant-virtual-ip":    (*remedyLab).testSecondAddress,
	"grant-virtual-mac":   (*remedyLab).testVRRP,
}

const remedyWorkloads = `{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: %[1]s, namespace: default, uid: %[1]s}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s, namespace: default}, spec: {selector: {matchLabels: {app: %[1]s}},
  template: {metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: app, image: app}]}}}}`

// TestRemediesWork applies each remedy of the catalogue from the JSON output of trace.
func TestRemediesWork(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: append([]string{"--no-ping"}, routerAdvertisementArgs...)}})
	w.enableIPv6(map[string]any{"ipam": map[string]any{"type": "dhcp"}}) // only for the site
	var cases errgroup.Group
	cases.SetLimit(4)
	defer func() { _ = cases.Wait() }() // The cases report their own failures.
	start := func(name string, test func(*remedyLab)) {
		w.apply(fmt.Sprintf(remedyWorkloads, name))
		cases.Go(func() error {
			w.runSubtest(name, func(w *world) {
				w.lan = w.putFurtherNAD("default", name, map[string]any{"name": name})
				test(&remedyLab{world: w, remedy: name, annotations: map[string]string{}})
			})
			return nil
		})
	}
	for _, name := range propose.RemedyNames() {
		start(name, (*remedyLab).testRemedy)
	}
	start("pod-ip", (*remedyLab).testRepliesFromPodIP)
	if len(remedyCases) != len(propose.RemedyNames()) {
		t.Errorf("there are %d cases for the remedies %q", len(remedyCases), propose.RemedyNames())
	}
}

func (l *remedyLab) testRemedy() {
	test := remedyCases[l.remedy]
	if test == nil {
		l.t.Fatal("the remedy needs a row in remedyCases")
	}
	test(l)
	if hasRestarted := l.starts > l.startsAtRemedy; l.applied.Name != l.remedy || hasRestarted != l.applied.NeedsRestart {
		l.t.Fatalf("the case has applied %+v; restarted afterwards: %t", l.applied, hasRestarted)
	}
	poll.Eventually(l.t, poll.True("trace to have judged the last frames", func() bool {
		return !strings.Contains(l.runReport(0, l.traceArgs(l.pod, 0)...), "not known yet")
	}))
	l.waitForTracedFindings(l.traceArgs(l.pod, 0), "nothing left to do", func(findings []finding.Finding) bool {
		return !slices.ContainsFunc(findings, func(f finding.Finding) bool {
			return f.Impact != finding.Advice || slices.ContainsFunc(f.Remedies, func(r finding.Remedy) bool { return len(r.Changes) > 0 })
		})
	})
}

// testStaticGuest lets an audited guest adopt its static address, and with Enforce a second one.
func (l *remedyLab) testStaticGuest() {
	l.grant("Audit")
	g := l.addGuest(l.restartVM())
	l.waitForAuditedPorts(l.pod, 1)
	defer l.startStaticAddress(g, l.hostPrefix(40))()
	if first := l.applyRemedy().Remedies[0]; first.Name != l.remedy {
		l.t.Errorf("the first remedy is %+v", first)
	}
	l.waitForPodEvent(l.pod, podevent.AddressAdopted, "10.1.192.40")
	l.grant("Enforce")
	l.waitForAuditedPorts(l.pod, 0)
	l.waitForReachable("10.1.192.40")

	l.runIn(g.Netns, "ip", "address", "add", "10.1.192.41/24", "dev", "eth0")
	l.pingInBackground(g.Netns, "-I", "10.1.192.41", l.Lab.Phys.Gateway.String())
	l.applyRemedy()
	l.waitForReachable("10.1.192.41")
}

func (l *remedyLab) testSecondAddress() {
	const script = "ip address add 10.1.192.42/32 dev net1"
	l.restartPod(script)
	l.pingInBackground(l.netns(), "-I", "10.1.192.42", l.Lab.Phys.Gateway.String())
	l.applyRemedy()
	l.restartPod(script)
	l.waitForReachable("10.1.192.42")
}

func (l *remedyLab) testRouter() {
	const script = "echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce; ip address add " + routedSource + " dev lo"
	l.restartPod(script)
	l.pingInBackground(l.netns(), "-I", routedSource, l.Lab.Phys.Gateway.String())
	l.applyRemedy()
	l.runIP(l.Lab.PhysNetns(), "route add %s via %s", routedSource, l.restartPod(script).addr)
	l.waitForReachable(routedSource)
}

func (l *remedyLab) testVRRP() {
	script := `echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
		ip link add vrrp link net1 address ` + exampleVirtualMAC.String() + ` up type macvlan
		ip address add 10.1.192.43/32 dev vrrp`
	gateway := l.Lab.Phys.Gateway.String()
	l.grant("Enforce", "ranges: [{addresses: 10.1.192.43, subnet: 10.1.192.0/24}]")
	l.annotations[selection.VirtualAnnotation] = fmt.Sprintf(`{%q: "10.1.192.43"}`, l.lan.Name)
	l.restartPod(script)
	l.pingInBackground(l.netns(), "-I", "vrrp", gateway)
	l.applyRemedy()
	l.restartPod(script)
	l.waitForPing(l.netns(), "-I", "vrrp", gateway)
}

// testNestedClients needs the remedy for its first station, and again for its second.
func (l *remedyLab) testNestedClients() {
	const stations = 2
	for granted := range byte(stations + 1) {
		v := l.restartVM()
		h := &hypervisor{vm: v, at: worldNode{l.world, 0}, home: l.world, guest: l.bootGuestOnline(v)}
		wire := l.openStation(h.guest.Netns, "eth0", v.mac, v.addr.Addr())
		for i := range granted {
			l.waitForReachable(h.waitForLease(h.startStation(10*granted+i), 1).String())
		}
		if granted < stations {
			stop := l.keepSending(wire, l.clientFrame(stationMAC(99), stationMAC(99), dhcpv4.MessageTypeDiscover, "nested"))
			l.applyRemedy()
			stop()
		}
	}
}

func (l *remedyLab) testDHCPServer() {
	offer := func(server *station) []byte { return offerFrame(broadcast, server.mac, server.addr, l.remedy) }
	server := l.restartPod("")
	defer l.keepSending(server, offer(server))()
	l.applyRemedy()
	server = l.restartPod("")
	l.waitOutside(server, offer(server))
}

// testDirectReturnBalancer forwards the packets of a neighbor, whose address no remedy may grant.
func (l *remedyLab) testDirectReturnBalancer() {
	neighbor := l.hostPrefix(9)
	l.changePhysAddr("add", neighbor)
	balancer := l.restartPod("")
	forwarded := udpFrame(broadcast, balancer.mac, neighbor.Addr(), l.Lab.Phys.Host(44), discardPorts, "forwarded")
	defer l.keepSending(balancer, forwarded)()
	if remedies := l.asJSON(l.applyRemedy().Remedies); strings.Contains(remedies, neighbor.Addr().String()) {
		l.t.Errorf("a remedy has the neighbor's address: %s", remedies)
	}
	l.waitOutside(balancer, forwarded)
}

// testLinkLocalPeer talks to a device as Matter does. The network has a second NAD, which must get the same change.
func (l *remedyLab) testLinkLocalPeer() {
	l.putFurtherNAD("default", "a-sibling", nil)
	l.runIP(l.Lab.PhysNetns(), "address add fe80::99/64 dev %s nodad", l.Lab.Phys.Bridge)
	l.restartPod("for i in $(seq 300); do ip -6 address show dev net1 -tentative | grep -q fe80 && exit; sleep 0.2; done; false")
	l.pingInBackground(l.netns(), "fe80::99%net1")
	l.applyRemedy()
	if len(l.applied.Changes) != 2 {
		l.t.Errorf("want a patch for each NAD: %s", l.asJSON(l.applied))
	}
	l.restartPod("")
	l.waitForPing(l.netns(), "fe80::99%net1")
}

func (l *remedyLab) testMissingIPv4() {
	l.configure(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv4": podnet.IPv4Off, "ipv6": podnet.IPv6Auto}})
	wire := l.restartPod("")
	defer l.keepSending(wire, arpFrame(broadcast, wire.mac, wire.mac, l.Lab.Phys.Host(45), l.Lab.Phys.Gateway))()
	l.applyRemedy()
	l.restartPod("")
	l.waitForPing(l.netns(), l.Lab.Phys.Gateway.String())
}

// testUnwatchedGuest has a guest lease another address than its ADD has found.
func (l *remedyLab) testUnwatchedGuest() {
	l.configure(map[string]any{"learn": podnet.LearnOff})
	g := l.addGuest(l.restartVM())
	l.restartDHCPClient(g, 1) // Otherwise the server would give the found address to any client identifier.
	l.restartDHCPClient(g, 2, duidArgs(1)...)
	l.pingInBackground(g.Netns, l.Lab.Phys.Gateway.String())
	l.applyRemedy()
	leased := l.restartDHCPClient(l.addGuest(l.restartVM()), 1, duidArgs(1)...)
	l.waitForReachable(leased.Addr().String())
}

// testRefusedRequest asks for another host's address, which gets no grant, and then for a free one.
func (l *remedyLab) testRefusedRequest() {
	request := func(addr string) {
		l.annotations[selection.StaticAnnotation] = fmt.Sprintf(`{%q: %q}`, l.lan.Name, addr)
		l.createPod()
		l.assertCallFails(0, l.call, types.ErrInvalidNetworkConfig, "trace shows whether it can be granted")
	}
	l.changePhysAddr("add", l.hostPrefix(8))
	request("10.1.192.8")
	l.assertNoGrantWith("answers for 10.1.192.8")
	request("10.1.192.46")
	l.waitForReport(0, l.traceArgs(l.pod, 0), "subnet: 10.1.192.0/24")
	l.applyRemedy()
	l.callCNI(0, l.call)
	l.waitForReachable("10.1.192.46")
}

// assertNoGrantWith waits until trace prints some texts, and checks that it then proposes no grant.
func (l *remedyLab) assertNoGrantWith(texts ...string) {
	l.t.Helper()
	if out := l.waitForReport(0, l.traceArgs(l.pod, 0), texts...); strings.Contains(out, "kind: NetworkGrant") {
		l.t.Errorf("trace proposes a grant:\n%s", out)
	}
}

// testRepliesFromPodIP has a client in the cluster ping a pod whose default route is on the VLAN. It adds the route that trace advises.
func (l *remedyLab) testRepliesFromPodIP() {
	const rule = "ip rule add from 10.244.1.5 table 100"
	cluster := l.addNetns("cluster-network")
	l.restartPod(fmt.Sprintf(`echo 0 | tee /proc/sys/net/ipv4/conf/all/rp_filter /proc/sys/net/ipv4/conf/default/rp_filter
		ip link add eth0 up type veth peer name pods netns %s
		ip address add 10.244.1.5/24 dev eth0
		ip route replace default via %s`, l.Lab.NetnsPath(cluster), l.Lab.Phys.Gateway))
	l.runIP(l.Lab.NetnsPath(cluster), "link set pods up\naddress add 10.244.1.1/24 dev pods\naddress add 10.244.2.9/32 dev pods")
	ping := []string{"-I", "10.244.2.9", "10.244.1.5"}
	l.pingInBackground(cluster, ping...)
	l.assertNoGrantWith("own address on the cluster network", rule)
	l.must(l.checkNoPingReply(cluster, ping...))
	l.runIn(l.netns(), "sh", "-ec", rule+"; ip route add default via 10.244.1.1 table 100")
	l.waitForPing(cluster, ping...)
}
