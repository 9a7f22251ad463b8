// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestLastingDrops has a guest tag its frames while a user watches, and then stop.
func TestLastingDrops(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	v := w.newVM("tagger", 0)
	guest := w.openStation(w.bootGuestOnline(v).Netns, "eth0", v.mac, v.addr.Addr())
	defer w.keepSending(guest, udp6Frame(guest.mac, "link-local noise"))()
	waitForOutput := w.watchTrace(v.pod)
	waitForOutput(noDrops)

	stop := w.keepSending(guest, withVLANTag(guest.arpRequest(w.Lab.Phys.Gateway), 20))
	waitForOutput(fmt.Sprintf("such as ARP from %s (%s) to %s on VLAN 20", guest.addr, guest.mac, w.Lab.Phys.Gateway))
	problems := []string{"status", "--problems", w.sourceFlag}
	w.waitForReport(0, problems, v.pod.Name, podevent.FramesDropped)
	w.waitForPodEvent(v.pod, podevent.FramesDropped, `"vlanID": 20`)
	const labels = `{physical_network="physnet",reason="vlan_tag"}`
	w.waitForNonzeroMetrics("ovn_dhcp_ipam_node_dropped_frames_total"+labels, "ovn_dhcp_ipam_node_dropping_attachments"+labels)

	stop()
	waitForOutput("earlier, but not now")
	poll.Eventually(t, poll.True("status to forget the problem", func() bool { return !strings.Contains(w.runReport(0, problems...), v.pod.Name) }))
	w.waitForReport(0, w.traceArgs(v.pod, 0), "all in order")
	if events := w.matchingEvents(w.podEvents(v.pod), podevent.FramesDropped, ""); len(events) != 1 {
		t.Errorf("want one Event, but got:%v", events)
	}
}

// TestCutOffStaticGuestIsAProblem imports a guest with a static address into a network without an open range.
func TestCutOffStaticGuestIsAProblem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("imported", 0)
	addr := w.hostPrefix(77)
	defer w.startStaticAddress(w.addGuest(v), addr)()
	w.waitForReport(0, []string{"status", "--problems", "-o", "json", w.sourceFlag}, v.pod.Name, addr.Addr().String())
}

// TestRemediesForDrops does what trace says about dropped frames, which must then pass. It has the cases that TestRemediesWork lacks.
func TestRemediesForDrops(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{
		Lab:            lab.Options{VLAN: 20, DNSMasqArgs: []string{"--no-ping"}},
		ControllerArgs: []string{"--static-ranges", "[{network: native, range: 10.9.0.1-10.9.0.9, subnet: 10.9.0.0/24, namespaces: [default]}]"},
	})
	w.enableIPv6(nil)
	observer := w.startRouterPod("observer").station
	for _, c := range []struct {
		name  string
		frame func(*member) []byte
	}{
		{"relay", func(m *member) []byte {
			discover, err := dhcpv4.NewDiscovery(stationMAC(9), dhcpv4.WithBroadcast(true))
			w.must(err)
			return udpFrame(broadcast, m.mac, m.addr, broadcastIPv4, [2]uint16{68, 67}, string(discover.ToBytes()))
		}},
		{"radvd", func(m *member) []byte { return routerAdvertisementFrame(m.mac, routerPrefix6.Masked(), 0) }},
	} {
		w.runSubtest(c.name, func(w *world) {
			before := w.startRouterPod(c.name)
			annotations := w.followRemedy(before, c.frame(before), "grant-role")
			after := w.startWithRemedy(c.name+"-again", annotations)
			w.waitForFrame(after.station, observer, c.frame(after))
			w.waitForReport(0, w.traceArgs(after.pod, 0), noDrops)
		})
	}
	w.runSubtest("nlb", (*world).testRemedyForMulticastNLB)
	w.runSubtest("station", (*world).testStationWithoutLease)
	w.runSubtest("vlan", (*world).testRemedyForTag)
	w.runSubtest("frames", func(w *world) { w.testRemediesThatChangeFrames(observer) })
	w.runSubtest("rates", func(w *world) { w.testRemediesForFloods(observer) })
	w.runSubtest("arp_announce", (*world).testRemedyForARPFromOtherInterface)
}

func (w *world) testRemedyForMulticastNLB() {
	cluster, clusterMAC := w.hostPrefix(31).Addr(), net.HardwareAddr{3, 0xbf, 10, 1, 192, 31}
	before := w.startRouterPod("nlb")
	annotations := w.followRemedy(before, arpFrame(broadcast, before.mac, clusterMAC, cluster, cluster), "grant-virtual-ip")
	if out := w.runReport(0, w.traceArgs(before.pod, 0)...); !strings.Contains(out, "a static ARP entry") {
		w.t.Errorf("trace advises no static entry:\n%s", out)
	}
	w.startWithRemedy("nlb-again", annotations)
	w.runIn("sandbox-nlb-again", "ip", "address", "add", cluster.String(), "dev", "net1")
	w.runIP(w.Lab.PhysNetns(), "neighbor replace %s lladdr %s dev %s", cluster, clusterMAC, w.Lab.Phys.Bridge)
	w.waitForReachable(cluster.String())
}

func (w *world) testStationWithoutLease() {
	discover := w.clientFrame(stationMAC(1), stationMAC(1), dhcpv4.MessageTypeDiscover, "nested")
	m := w.machineOnLAN("hypervisor-again")
	m.Annotations = map[string]string{selection.ApplianceAnnotation: "true"}
	w.setPortSecurity("lan", "default", "Enforce", "privileges: {stations: 1}")
	w.waitForGrants("hypervisor-again")
	v := w.startVM(m, 0)
	guest := w.openStation(w.bootGuestOnline(v).Netns, "eth0", v.mac, v.addr.Addr())
	defer w.keepSending(guest, discover)()
	poll.Eventually(w.t, poll.True("the server to hear the station", func() bool { return strings.Contains(w.Lab.DHCP.Log(), stationMAC(1).String()) }))

	defer w.keepSending(guest, udpFrame(broadcast, stationMAC(2), w.hostPrefix(32).Addr(), broadcastIPv4, discardPorts, "static"))()
	w.waitForPodEvent(v.pod, podevent.ForeignMACDropped, stationMAC(2).String()+", which is not one of its nested DHCP clients")
}

func (w *world) testRemedyForTag() {
	native := w.putFurtherNAD("default", "native", map[string]any{"name": "native", "vlanID": 0, "ipam": map[string]any{"type": "dhcp", "ipv4": "static"}})
	pod := w.Pod("default", "tagger", 0, "uid-tagger")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "native, lan", selection.StaticAnnotation: `{"native": "10.9.0.1"}`}
	w.must(w.PutPod(pod))
	netns := w.addNetns("sandbox-tagger")
	mac, addr := resultAddresses(w.t, w.callCNI(0, w.Attach("ADD", pod, native, netns)))
	wire := w.openStation(netns, "net1", mac, addr.Addr())
	defer w.keepSending(wire, withVLANTag(wire.arpRequest(w.Lab.Phys.Gateway), 20))()
	w.waitForReport(0, w.traceArgs(pod, 0), `a further interface on a localnet network with "vlanID": 20`)
	w.callCNI(0, w.AttachAs("ADD", pod, w.lan, netns, "net2"))
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
}
