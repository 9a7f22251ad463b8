//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// maxResubmits is MAX_RESUBMITS of Open vSwitch's ofproto/ofproto-dpif-xlate.c.
const maxResubmits = 4096

// floodSetup has the features that can change how many flow tables a broadcast passes.
type floodSetup struct {
	name string
	// guests stands for open, pinned and answered guests, the learner, and IPv6.
	guests, qos bool
	// routers lets pods send router advertisements and DHCP replies.
	routers bool
	policy  string
}

// floodLab is a node with two real pods, and further ports that have the controller's rows but no sandbox.
type floodLab struct {
	*world
	setup            floodSetup
	sender, receiver *member
	outside          *station
	ports            int
}

func newFloodLab(t *testing.T, setup floodSetup) *floodLab {
	// On a busy machine, ovn-controller takes long for each change on a node with hundreds of ports. If it loses its
	// OpenFlow connection meanwhile, it binds no new network's port until ovs-vswitchd has read all flows again, which takes minutes.
	args := append([]string{"--install-timeout", "5m", "--add-timeout", "10m"}, metricsArgs...)
	f := &floodLab{world: newWorld(t, site.Options{NodeArgs: args}), setup: setup, ports: 2}
	if setup.guests {
		f.lan = f.lanWith(map[string]any{"learn": podnet.LearnAll, "ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC}})
		f.lan.Config["allowDHCPServer"] = setup.routers
		f.must(f.PutNetwork(f.lan))
	}
	f.sender = f.attachMember("default", "sender", 0, nil)
	f.receiver = f.attachMember("default", "receiver", 0, nil)
	f.outside = f.openStationIn(f.Lab.PhysNetns(), f.Lab.Phys.Bridge, net.HardwareAddr{2, 0, 0, 0, 0, 9}, f.Lab.Phys.Host(9))
	f.plug("lan", 3)
	if setup.guests {
		f.waitForRow("Logical_Router_Port")
		f.waitForRow("DHCP_Options")
	}
	if setup.qos {
		f.applyQoS("", "{dscp: 46, bandwidth: {rate: 1000000}}")
		f.waitForRow("QoS")
	}
	if setup.policy != "" {
		f.applyPolicy("lan")
		f.waitForRow("ACL", "action=allow-related")
	}
	f.waitForFlows()
	return f
}

func (f *floodLab) applyPolicy(network string) {
	f.apply(strings.Replace(policyYAML(network, f.setup.policy), "policy-for: lan", "policy-for: "+network, 1))
}

func (f *floodLab) waitForRow(query ...string) {
	f.t.Helper()
	f.eventually(func() string {
		if f.nbctl(append([]string{"--columns=_uuid", "find"}, query...)...) == "" {
			return fmt.Sprintf("no row matches %v", query)
		}
		return ""
	})
}

// addNetwork adds a network like the first.
func (f *floodLab) addNetwork(name string, vlan int) site.Network {
	network := f.lanWith(map[string]any{"name": name})
	network.Name = name
	if vlan != 0 {
		network.Config["vlanID"] = vlan
	}
	f.must(f.PutNetwork(network))
	if f.setup.policy != "" {
		f.applyPolicy(name)
	}
	return network
}

// attach adds one port by a real ADD.
func (f *floodLab) attach(name string, network site.Network) {
	pod, netns := f.newPod(name, 0)
	f.callCNI(0, f.Attach("ADD", pod, network, netns))
	f.ports++
	f.waitForFlows()
}

// putPod creates the i-th pod with the annotation that an ADD would write, and returns its logical port's name and its UID.
func (f *floodLab) putPod(network string, i int) (port, uid string) {
	name := fmt.Sprint("bulk", i)
	pod := f.Pod("default", name, 0, name)
	entry := podnet.Entry{
		MAC:      net.HardwareAddr{2, 0, 0, 1, byte(i >> 8), byte(i)},
		Addrs:    []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 16)},
		Role:     podnet.RoleSecondary,
		IPAMMode: podnet.IPAMTypeDHCP,
		DHCP:     podnet.DHCPStatus{State: podnet.StateBound, IPv6: f.setup.guests},
	}
	if o := f.Lab.Overlay; o != nil {
		entry.Addrs = []netip.Prefix{netip.PrefixFrom(o.Host(byte(200+i)), o.Subnet.Bits())}
		entry.DHCP.IPv6 = false
	}
	if f.setup.guests {
		pod.Labels = map[string]string{"vm.kubevirt.io/name": name}
		switch i % 3 {
		case 0:
			entry.DHCP.State = podnet.StateOpen
		case 1:
			entry.DHCP.Answer = &podnet.Answer{LeaseTime: 3600}
		}
	}
	value, err := podnet.WithEntry("", "default/"+network, entry)
	f.must(err)
	pod.Annotations = map[string]string{f.Annotation(): value}
	f.must(f.PutPod(pod))
	return podnet.PortName("default/"+network, "default", name), string(pod.UID)
}

// plug adds n ports in one transaction, and waits for their flows.
func (f *floodLab) plug(network string, n int) { f.plugAs("internal", network, n) }

// plugAs is plug for interfaces of a type of Open vSwitch.
func (f *floodLab) plugAs(kind, network string, n int) {
	var add, wait []string
	var port, uid string
	for range n {
		f.ports++
		name := fmt.Sprint("bulk", f.ports)
		port, uid = f.putPod(network, f.ports)
		add = append(add, "--", "add-port", "br-int", name, "--", "set", "Interface", name, "type="+kind,
			"external_ids:iface-id="+port, "external_ids:iface-id-ver="+uid, "external_ids:k8s.ovn.org/network="+network)
		wait = append(wait, "--", "wait-until", "Interface", name, "external_ids:ovn-installed=true")
	}
	f.waitForRow("Logical_Switch_Port", "name="+port)
	f.vsctl(0, append([]string{"--no-wait"}, add...)...)
	f.eventually(func() string {
		if _, err := f.Lab.Nodes[0].Vsctl(f.t.Context(), wait...); err != nil {
			return "OVN has not installed all ports"
		}
		return ""
	})
	f.waitForFlows()
}

// waitForFlows waits until the node has the flows for all rows. The change makes ovn-northd rebuild the flood group.
// With hundreds of ports, that takes OVN 23.03 more than a minute on a busy machine.
func (f *floodLab) waitForFlows() {
	name := topology.Of(fmt.Sprint(f.lan.Config["topology"]), "lan").Switch
	f.nbctl("--timeout=600", "--wait=hv", "set", "Logical_Switch", name, fmt.Sprint("external_ids:test=", time.Now().UnixNano()))
	f.nbctl("--timeout=600", "--wait=hv", "sync")
}

func (f *floodLab) appctl(args ...string) string {
	out, err := f.Lab.Nodes[0].Command(f.t.Context(), "ovs-appctl", args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("ovs-appctl %v: %v: %s", args, err, out)
	}
	return string(out)
}

// floodFrame is a frame for all ports, and where it enters Open vSwitch.
type floodFrame struct {
	name, bridge, port string
	from               *station
	data               []byte
}

func (f *floodLab) frames() []floodFrame {
	podPort := f.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id=default.lan_default_sender")
	var frames []floodFrame
	for _, origin := range []floodFrame{
		{name: "the site", bridge: "br-ex", port: "phys0", from: f.outside},
		{name: "a pod", bridge: "br-int", port: podPort, from: f.sender.station},
	} {
		add := func(kind string, data []byte) {
			frames = append(frames, floodFrame{kind + " from " + origin.name, origin.bridge, origin.port, origin.from, data})
		}
		mac, addr := origin.from.mac, origin.from.addr
		linkLocal := netip.AddrFrom16([16]byte{0xfe, 0x80, 8: mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
		add("ARP request", origin.from.arpRequest(f.Lab.Phys.Host(8)))
		add("gratuitous ARP", origin.from.arpRequest(addr))
		add("DHCP request", udpFrame(broadcast, mac, netip.IPv4Unspecified(), broadcastIPv4, [2]uint16{68, 67}, "flood"))
		add("DHCP reply", udpFrame(broadcast, mac, addr, broadcastIPv4, [2]uint16{67, 68}, "flood"))
		add("UDP broadcast", udpFrame(broadcast, mac, addr, broadcastIPv4, [2]uint16{9, 9}, "flood"))
		add("IPv4 multicast", udpFrame(net.HardwareAddr{1, 0, 0x5e, 0, 0, 251}, mac, addr, netip.MustParseAddr("224.0.0.251"), [2]uint16{5353, 5353}, "flood"))
		add("neighbor solicitation", icmp6Frame(mac, linkLocal, slices.Concat([]byte{135, 7: 0}, linkLocal.Next().AsSlice(), []byte{1, 1}, mac)))
		add("neighbor advertisement", neighborAdvertisementFrame(mac, mac, linkLocal))
		add("router advertisement", icmp6Frame(mac, linkLocal, []byte{134, 15: 0}))
		add("IPv6 multicast", icmp6Frame(mac, linkLocal, []byte{129, 7: 0}))
		add("RARP", slices.Concat(broadcast, mac, []byte{0x80, 0x35, 0, 1, 8, 0, 6, 4, 0, 3}, mac, make([]byte, 4), mac, make([]byte, 4)))
	}
	return frames
}

var tableLookup = regexp.MustCompile(`(?m)^ *\d+\. `)

// traceFrame returns the output of ofproto/trace for a frame.
func (f *floodLab) traceFrame(frame floodFrame) string {
	return f.appctl("ofproto/trace", frame.bridge, "in_port="+frame.port, hex.EncodeToString(frame.data))
}

// resubmits returns, for each of the frames, the resubmits of its longest translation. A recirculation starts a new one.
func (f *floodLab) resubmits() []int {
	var counts []int
	for _, frame := range f.frames() {
		most := 0
		for translation := range strings.SplitSeq(f.traceFrame(frame), "\nDatapath actions:") {
			most = max(most, len(tableLookup.FindAllString(translation, -1))-1)
		}
		counts = append(counts, most)
	}
	return counts
}

// isDelivered reports whether the receiver gets a frame before a unicast that is sent after it.
func (f *floodLab) isDelivered(frame floodFrame) bool {
	f.appctl("revalidator/purge")
	arrived := false
	for round := range 2 { // the first round skips what has arrived earlier
		f.marks++
		marker := arpMessage(2, f.receiver.mac, frame.from.mac, frame.from.mac, frame.from.addr, netip.AddrFrom4([4]byte{10, 2, byte(f.marks >> 8), byte(f.marks)}))
		if round == 1 {
			f.send(frame.from, frame.data[:6], frame.data)
			f.appctl("-t", "ovn-controller", "version") // some versions of OVN pass the frame through ovn-controller
		}
		send := func() { f.send(frame.from, f.receiver.mac, marker) }
		send()
		isMarker := func(got []byte) bool { return bytes.HasPrefix(got, marker) }
		look := func(got []byte) { // QoS may change the IP header
			arrived = arrived || round == 1 && bytes.HasPrefix(got, frame.data[:14]) && bytes.Contains(got, frame.data[26:])
		}
		if !f.waitForMarker(f.receiver.station, send, isMarker, look) {
			f.t.Fatalf("the unicast after the %s does not arrive", frame.name)
		}
	}
	return arrived
}
