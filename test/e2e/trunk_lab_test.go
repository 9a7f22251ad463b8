//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// trunkWorld has a guest that has leased on three tagged VLANs, and may route between the first two.
type trunkWorld struct {
	*world
	vm    *vm
	guest *lab.Guest
	vlans []siteVLAN
	addrs []netip.Addr
}

// TestTrunk follows a router with a trunk from its start to its DEL.
func TestTrunk(t *testing.T) {
	testenv.Declare(t, testenv.Race)
	t.Parallel()
	const grants = `
- {network: vlan10, routedPrefixes: [10.2.20.0/24], subnet: 10.2.10.0/24, namespaces: [default]}
- {network: vlan20, routedPrefixes: [10.2.10.0/24], subnet: 10.2.20.0/24, namespaces: [default]}`
	w := &trunkWorld{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{"--static-ranges", grants}})}
	w.vlans = []siteVLAN{w.addSiteVLAN(10), w.addSiteVLAN(20), w.addSiteVLAN(30, "--enable-ra", "--dhcp-range=2001:db8:30::,ra-only")}
	w.runIn("vlan30", "ip", "address", "add", "2001:db8:30::1/64", "dev", "eth0.30", "nodad")
	w.putFurtherNAD("default", "vlan30", map[string]any{"name": "vlan30", "vlanID": 30, "ipam": podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv6: podnet.IPv6Auto}})
	m := w.machineWithTrunk("router", "vlan10", "vlan20", "vlan30")
	m.Annotations[selection.ApplianceAnnotation] = `{"vlan10": true, "vlan20": true}`
	w.vm = w.startVM(m, 0)
	w.guest = w.bootGuestOnline(w.vm)
	w.runIn(w.guest.Netns, "sysctl", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.arp_announce=2", "net.ipv4.conf.all.arp_ignore=1")
	for _, on := range w.vlans {
		w.addrs = append(w.addrs, w.leaseOnVLAN(w.guest, w.vm, on))
	}
	w.waitForPing(w.guest.Netns, "2001:db8:30::1")
	w.waitForReport(0, []string{"status", w.sourceFlag, "-o", "wide"}, "default/vlan30", w.addrs[2].String(), status.Reachable)

	w.testUsesTCActions()
	w.testGuards()
	w.testRoutingUnderPolicies()
	w.testMACOnTwoVLANs()
	w.testQuerierOnOneVLAN()
	w.testFloodedFragments()
	w.testNICWithoutCarrier()
	w.testRepair()

	w.vm = migrate(w.guest, w.vm, worldNode{w.world, 0}, worldNode{w.world, 1}, "target")
	w.waitForAllVLANs()
	w.waitForPing("vlan10", "10.2.20.1")
	worldNode{w.world, 1}.deleteLauncher(w.vm, corev1.PodSucceeded)
	w.waitForNoAttachment(0)
	w.waitForNoAttachment(1)
}

func (w *trunkWorld) waitForAllVLANs() {
	w.t.Helper()
	for i, on := range w.vlans {
		w.waitForPing(on.netns, "-Mdo", "-s1472", w.addrs[i].String())
	}
}

// testUsesTCActions checks that the eBPF program doesn't hide a fault of the filters, on a kernel that has their modules.
func (w *trunkWorld) testUsesTCActions() {
	if !w.Lab.UsesKernelDatapath() {
		return
	}
	hash := strings.TrimPrefix(w.vm.call.IfName, "pod")
	for device, hook := range map[string]string{hash + "-nic": "egress", hash + "-m00": "ingress", hash + "-t00": "ingress"} {
		filters := w.runIn(w.vm.netns, "tc", "filter", "show", "dev", device, hook)
		if !strings.Contains(filters, "mirred") || strings.Contains(filters, "bpf") {
			w.t.Errorf("the %s filters of %s don't use tc actions:\n%s", hook, device, filters)
		}
	}
}

// testGuards sends frames that must reach no VLAN. It watches the node's cable, where they would have a tag.
func (w *trunkWorld) testGuards() {
	mac := w.vm.mac
	guest := w.openStation(w.guest.Netns, "eth0", mac, w.vm.addr.Addr())
	packet := func(from netip.Addr, text string) []byte {
		return udpFrame(broadcast, mac, from, broadcastIPv4, [2]uint16{9, 9}, text)
	}
	forOtherClient := slices.Concat(w.discoverFrame(stationMAC(9)), []byte("forbidden: DHCP for another client"))
	copy(forOtherClient[6:], mac)
	cable := w.openStationIn(w.Lab.PhysNetns(), "node1", nil, netip.Addr{})
	w.waitForFlows(0)
	for range 2 { // the second marker follows the first frames, even if these take longer
		for _, frame := range [][]byte{
			withVLANTag(packet(w.addrs[0], "forbidden: another VLAN's address"), 30),
			withVLANTag(withVLANTag(packet(w.addrs[1], "forbidden: the inner tag's address"), 20), 10),
			withVLANTag(withVLANTag(packet(w.addrs[0], "forbidden: the outer tag's address"), 20), 10),
			withVLANTag(packet(guest.addr, "forbidden: another tag"), 40),
			withVLANTag(forOtherClient, 30),
			withVLANTag(packet(w.addrs[2], "marker"), 30),
		} {
			w.send(guest, broadcast, frame)
		}
		w.must(cable.conn.SetReadDeadline(time.Now().Add(markerTimeout)))
		for text := ""; !strings.Contains(text, "marker"); {
			frame := make([]byte, 2048)
			n, _, err := cable.conn.ReadFrom(frame)
			w.must(err)
			text = string(frame[:n])
			if _, what, found := strings.Cut(text, "forbidden: "); found {
				w.t.Errorf("a frame has left the node with %s", what)
			}
		}
	}
	w.waitForRemedy(&member{guest, w.vm.pod}, withVLANTag(withVLANTag(packet(w.addrs[0], ""), 20), 10), "a second tag inside that of VLAN 10")
}

func (w *trunkWorld) testRoutingUnderPolicies() {
	w.runIn("vlan10", "ip", "route", "add", "10.2.20.0/24", "via", w.addrs[0].String())
	w.runIn("vlan20", "ip", "route", "add", "10.2.10.0/24", "via", w.addrs[1].String())
	for i, on := range w.vlans[:2] {
		stranger, other := on.gateway.Next().String(), w.vlans[1-i].gateway.String()
		w.runIn(on.netns, "ip", "address", "add", stranger+"/24", "dev", on.device())
		w.waitForPing(on.netns, "-I", stranger, other)
		spec := fmt.Sprintf("{podSelector: {}, policyTypes: [Ingress], ingress: [{from: [{ipBlock: {cidr: %s/32}}]}]}", on.gateway)
		w.apply(strings.Replace(policyYAML(on.netns, spec), "policy-for: lan", "policy-for: "+on.network.Name, 1))
		w.waitForLostPings(on.netns, "-I", stranger, other)
		w.waitForPing(on.netns, other)
	}
}

// testMACOnTwoVLANs lets the guest use the MAC address of one VLAN's gateway on another VLAN, as VRRP does for equal IDs.
func (w *trunkWorld) testMACOnTwoVLANs() {
	mac, err := net.ParseMAC(strings.Fields(w.runIn("vlan10", "ip", "-brief", "link", "show", "eth0"))[2])
	w.must(err)
	guest := w.openStation(w.guest.Netns, "eth0", mac, w.addrs[1])
	w.eventually(func() string {
		w.send(guest, broadcast, withVLANTag(guest.arpRequest(w.vlans[1].gateway), 20))
		if out, err := w.Lab.InNetns(w.t.Context(), "vlan10", "ping", "-c1", "-W1", w.addrs[0].String()).CombinedOutput(); err != nil {
			return string(out)
		}
		return ""
	})
}

// testFloodedFragments sends a broadcast that doesn't fit into one frame.
func (w *trunkWorld) testFloodedFragments() {
	w.runIn(w.guest.Netns, "sysctl", "net.ipv4.icmp_echo_ignore_broadcasts=0")
	w.waitForPing("vlan30", "-b", "-Mdont", "-s4000", "10.2.30.255")
}

// testQuerierOnOneVLAN sends to a group on a VLAN on which nobody asks the guest to repeat its memberships.
func (w *trunkWorld) testQuerierOnOneVLAN() {
	w.runIP(w.Lab.PhysNetns(), "link set %s type bridge mcast_snooping 0", w.Lab.Phys.Bridge) // It too has one table for all VLANs.
	querier := w.openStation("vlan10", w.vlans[0].device(), stationMAC(10), w.vlans[0].gateway)
	sender := w.openStation("vlan30", w.vlans[2].device(), stationMAC(30), w.vlans[2].gateway)
	guest := w.openStation(w.guest.Netns, "eth0", w.vm.mac, w.vm.addr.Addr())
	query := igmpQueryFrame(querier.mac, querier.addr)
	arrives := func(from *station, frame []byte) bool {
		send := func() { w.send(from, frame[:6], frame) }
		send()
		return w.waitForMarker(guest, send, func(got []byte) bool { return bytes.HasSuffix(got, frame[14:]) }, func([]byte) {})
	}
	if !arrives(querier, query) {
		w.t.Fatal("the guest doesn't get the IGMP query")
	}
	time.Sleep(2 * igmpResponseTime) // A bridge relies on a querier only when the members have had time to answer.
	groupMAC := net.HardwareAddr{0x01, 0x00, 0x5e, 1, 1, 1}
	if !arrives(sender, udpFrame(groupMAC, sender.mac, sender.addr, netip.MustParseAddr("239.1.1.1"), [2]uint16{9, 9}, "stream")) {
		w.t.Error("a querier on VLAN 10 cuts off the multicast of VLAN 30")
	}
}

// igmpResponseTime is the time that igmpQueryFrame gives members to answer.
const igmpResponseTime = 100 * time.Millisecond

// igmpQueryFrame returns a general query of IGMPv2 (RFC 2236).
func igmpQueryFrame(from net.HardwareAddr, source netip.Addr) []byte {
	header := slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0, 0, 1, syscall.IPPROTO_IGMP, 0, 0}, source.AsSlice(), []byte{224, 0, 0, 1})
	binary.BigEndian.PutUint16(header[10:], checksum(header))
	query := []byte{0x11, byte(10 * igmpResponseTime / time.Second), 0, 0, 0, 0, 0, 0}
	binary.BigEndian.PutUint16(query[2:], checksum(query))
	return slices.Concat([]byte{0x01, 0x00, 0x5e, 0, 0, 1}, from, []byte{0x08, 0}, header, query)
}

// testRepair removes the filters and the state directory while the daemon is down. A GC of a VLAN's network must then remove nothing.
func (w *trunkWorld) testRepair() {
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(os.RemoveAll(w.StateDir(0)))
	hash := strings.TrimPrefix(w.vm.call.IfName, "pod")
	w.runIn(w.vm.netns, "tc", "qdisc", "delete", "dev", hash+"-nic", "clsact")
	w.runIn(w.vm.netns, "ip", "link", "delete", hash+"-m00")
	w.must(w.StartNode(w.t.Context(), 0))
	w.waitForAllVLANs()
	w.callCNI(0, site.Call{Command: "GC", Config: w.confWith(map[string]any{"cniVersion": "1.1.0", "name": "vlan10", "cni.dev/valid-attachments": []any{}})})
	w.waitForAllVLANs()
	check := w.vm.call
	check.Command = "CHECK"
	w.callCNI(0, check)
}

func (w *world) waitForNoAttachment(node int) {
	w.t.Helper()
	w.eventually(func() string {
		records, err := filepath.Glob(filepath.Join(w.StateDir(node), "attachments", "*"))
		w.must(err)
		return strings.Join(records, " ") + w.vsctl(node, "--bare", "--columns=name", "find", "Interface", `external_ids:iface-id!=""`)
	})
}

// TestTrunkGuide follows docs/guides/trunks.md.
func TestTrunkGuide(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	const guide = "trunks.md"
	w := newKubeWorld(t, site.Options{})
	w.must(w.PutNetwork(w.guideNetwork(guide)))
	var machine struct {
		Spec struct{ Template corev1.PodTemplateSpec }
	}
	w.must(yaml.Unmarshal([]byte(w.guideObject(guide, "VirtualMachine")), &machine))
	dmz := w.addSiteVLAN(200)
	dmz.network.Name = "dmz"
	m := w.machineOnLAN("firewall")
	m.NICs[0].Name = "uplink"
	m.Annotations = machine.Spec.Template.Annotations
	v := w.startVM(m, 0)
	g := w.bootGuestOnline(v)
	w.leaseOnVLAN(g, v, dmz)
	w.waitForStatusWith("vm/firewall", "dmz", "bound")
	w.waitForReport(0, append(w.traceArgs(v.pod, 0), "--network", "dmz"), "all in order")
	guest := w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
	w.waitForRemedy(&member{guest, v.pod}, withVLANTag(guest.arpRequest(dmz.gateway), 40), "the tag of VLAN 40", trunk.Annotation)
}

// TestTrunkWithSharedNAD uses a VLAN whose NAD is in a shared namespace, and has opted in to scheduling.
func TestTrunkWithSharedNAD(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{NodeArgs: []string{"--trunk-namespaces", "networks"}})
	dmz := w.addSiteVLAN(200)
	for _, namespace := range []string{"private", "networks"} {
		w.apply("{apiVersion: v1, kind: Namespace, metadata: {name: " + namespace + "}}")
		dmz.network.Namespace = namespace
		w.apply(fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {namespace: %s, name: vlan200, annotations: {k8s.v1.cni.cncf.io/resourceName: ovn-dhcp-ipam.io/physnet.200}}
spec: {config: %q}`, namespace, dmz.network.Conf()))
	}
	m := w.machineWithTrunk("refused", "private/vlan200")
	refused := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	w.assertCallFails(0, refused.call, types.ErrInvalidNetworkConfig, "private/vlan200", "--trunk-namespaces")

	v := w.startVM(w.machineWithTrunk("firewall", dmz.key()), 0)
	addr := w.leaseOnVLAN(w.bootGuestOnline(v), v, dmz)
	w.waitForReport(0, append(w.traceArgs(v.pod, 0), "--network", dmz.key()), "ResourceNotRequested", "domain.resources.limits")
	if ports := w.nbctl("--bare", "--columns=name", "list", "Logical_Switch_Port"); strings.Contains(ports, "private") {
		t.Errorf("the refused VLAN has a port:\n%s", ports)
	}
	w.apply(strings.Replace(policyYAML("deny", "{podSelector: {}, policyTypes: [Ingress]}"), "policy-for: lan", "policy-for: "+dmz.key(), 1))
	w.waitForLostPings(dmz.netns, addr.String())
}

// TestTrunkIsAllOrNothing makes ADDs that must name their mistake, and leave nothing.
func TestTrunkIsAllOrNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	good := w.addSiteVLAN(10)
	for name, c := range map[string]struct {
		config map[string]any
		want   string
	}{
		"repeated":  {map[string]any{"vlanID": 10}, "already has this VLAN from default/vlan10"},
		"elsewhere": {map[string]any{"vlanID": 11, "physicalNetworkName": "other"}, `physicalNetworkName: Invalid value: "other"`},
		"untagged":  {map[string]any{}, "vlanID: Required value"},
		"function":  {map[string]any{"vlanID": 12, "deviceID": "0000:03:02.0"}, "virtual functions"},
		"jumbo":     {map[string]any{"vlanID": 13, "mtu": 9000}, "must not exceed that of the NIC"},
		"missing":   {nil, "default/missing: it doesn't exist"},
	} {
		if c.config != nil {
			c.config["name"] = name
			w.putFurtherNAD("default", name, c.config)
		}
		m := w.machineWithTrunk(name, "vlan10", name)
		v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
		w.assertCallFails(0, v.call, types.ErrInvalidNetworkConfig, c.want)
		w.waitForReport(0, append(w.traceArgs(v.pod, 0), "--network", "lan"), "correct the annotation or the network that the error names")
	}

	// The controller rejects this address only when the other attachments are under way.
	w.putFurtherNAD("default", "closed", map[string]any{"name": "closed", "vlanID": 14})
	m := w.machineWithTrunk("rejected", "vlan10", "closed")
	m.Annotations[selection.StaticAnnotation] = `{"closed": "10.2.14.9"}`
	v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	if _, err := w.CNI(t.Context(), 0, v.call); err == nil || !strings.Contains(err.Error(), "VLAN 14 of the trunk") {
		t.Errorf("got %v", err)
	}
	w.waitForReport(0, append(w.traceArgs(v.pod, 0), "--network", "vlan10"), "VLAN 14 of the trunk")
	w.waitForNoAttachment(0)
	if e, found := w.entry(v.pod, good.key()); found {
		t.Errorf("the pod still has %+v", e)
	}
}

// TestLargeTrunk has 64 VLANs without a DHCP server before one that has it.
func TestLargeTrunk(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{
		ControllerArgs: []string{"--static-ranges", largeTrunkRanges()},
		// Beside other labs, OVN and Open vSwitch get a few percent of a processor for the flows of 65 networks.
		NodeArgs: []string{"--install-timeout=100s", "--add-timeout=115s"},
	})
	var nads []string
	addresses := map[string]string{}
	for id := 1; id <= largeTrunk; id++ {
		on := w.addSiteVLAN(byte(id))
		w.must(on.server.Stop())
		w.putFurtherNAD("default", on.netns, map[string]any{"name": on.netns, "vlanID": id, "ipam": podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv4: podnet.IPv4Static}})
		nads = append(nads, on.netns)
		addresses[on.netns] = fmt.Sprintf("10.2.%d.9", id)
	}
	last := w.addSiteVLAN(200)
	m := w.machineWithTrunk("large", append(nads, last.network.Name)...)
	text, err := json.Marshal(addresses)
	w.must(err)
	m.Annotations[selection.StaticAnnotation] = string(text)
	began := time.Now()
	v := w.startVM(m, 0)
	t.Logf("the ADD took %v", time.Since(began).Round(time.Millisecond))
	g := w.bootGuestOnline(v)
	w.leaseOnVLAN(g, v, last)
	for i, name := range nads {
		_, err := g.LeaseOnVLAN(t.Context(), i+1) // OVN answers with the static address
		w.must(err)
		w.waitForPing(name, addresses[name])
	}
	worldNode{w, 0}.deleteLauncher(v, corev1.PodSucceeded)
	w.waitForNoAttachment(0)
}

const largeTrunk = 64

func largeTrunkRanges() (ranges string) {
	for id := 1; id <= largeTrunk; id++ {
		ranges += fmt.Sprintf("- {network: vlan%d, range: 10.2.%[1]d.9, subnet: 10.2.%[1]d.0/24, gateway: 10.2.%[1]d.1, namespaces: [default]}\n", id)
	}
	return ranges
}

// testNICWithoutCarrier breaks the NIC's own veth pair, and leaves those of the VLANs intact.
func (w *trunkWorld) testNICWithoutCarrier() {
	host := w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+podnet.PortName("default/lan", "default", w.vm.pod.Name))
	w.must(runCommand(w.Lab.Nodes[0].Command(w.t.Context(), "ip", "link", "set", host, "down")))
	w.eventually(func() string {
		if _, err := w.runPing(w.vlans[0].netns, "-w1", []string{w.addrs[0].String()}); err == nil {
			return "the guest still answers on its first VLAN"
		}
		return ""
	})
	w.waitForReport(0, []string{"status", w.sourceFlag, "--problems"}, "default/lan", "default/vlan10", "default/vlan20", "default/vlan30")
	w.must(runCommand(w.Lab.Nodes[0].Command(w.t.Context(), "ip", "link", "set", host, "up")))
	w.waitForAllVLANs()
}
