// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// A workload is a pod with one attachment.
type workload struct {
	name, network string
	node          int
	annotations   map[string]string
	// static and virtual are the static address and the virtual IP that the pod requests.
	static, virtual string
	vm, vf          bool
	// sender is a further source of packets behind the port.
	sender *sender
}

var bandwidthLimits = map[string]string{"kubernetes.io/ingress-bandwidth": "20M", "kubernetes.io/egress-bandwidth": "10M"}

// basicWorkloads work on a site with the zero setup.
var basicWorkloads = []workload{
	{name: "web", network: "lan", annotations: bandwidthLimits},
	{name: "db", network: "lan"},
	{name: "other", network: "lan"},
	{name: "static", network: "lan", annotations: map[string]string{corev1.MirrorPodAnnotationKey: "0123456789abcdef"}},
	{name: "vm", network: "lan", vm: true},
	{name: "answered", network: "answered", vm: true},
	{name: "dual", network: "dual"},
}

var localnetSetup = setup{
	RouterAdvertisements: true,
	StaticRanges: `[{network: lan, range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.192.1], namespaces: [default]}, ` +
		`{network: imported, range: 10.1.192.50-10.1.192.59, subnet: 10.1.192.0/24, gateway: 10.1.192.1, adopt: true, namespaces: [default]}, ` +
		`{network: lan, routedPrefixes: [10.2.0.0/16], subnet: 10.1.192.0/24, stations: 3, namespaces: [default]}, ` +
		`{network: vrrp, range: 10.1.192.60, subnet: 10.1.192.0/24, virtualMACs: ["00:00:5e:00:01:33"], namespaces: [default]}, ` +
		`{network: dhcp6, range: "2001:db8:1::10-2001:db8:1::4f", subnet: "2001:db8:1::/64", namespaces: [default]}]`,
}

var localnetWorkloads = slices.Concat(basicWorkloads, []workload{
	{name: "fixed", network: "lan", static: "10.1.192.20"},
	{name: "fixedvm", network: "lan", static: "10.1.192.21", vm: true},
	{name: "virtual", network: "lan", virtual: "10.1.192.30"},
	{name: "dhcp6", network: "dhcp6"},
	{name: "fixed6", network: "dhcp6", static: ipv6Prefix + "20"},
	{name: "slaac", network: "slaac"},
	{name: "vf", network: "lan", vf: true},
	{name: "adopted", network: "imported", vm: true, sender: &sender{Addr: "10.1.192.50"}},
	{name: "router", network: "lan", annotations: appliance, sender: &sender{Addr: "10.2.0.1", Routed: true}},
	{name: "vrrp", network: "vrrp", annotations: appliance, virtual: "10.1.192.60", sender: &sender{Addr: "10.1.192.60", MAC: "00:00:5e:00:01:33"}},
	{name: "nested", network: "lan", annotations: appliance, vm: true, sender: &sender{MAC: "02:57:00:00:00:01"}},
})

var appliance = map[string]string{"ovn-dhcp-ipam/appliance": "true"}

var layer2Setup = setup{
	Layer2:       true,
	StaticRanges: `[{network: lan, range: 10.50.0.10-10.50.0.49, subnet: 10.50.0.0/24, gateway: 10.50.0.1, namespaces: [default]}]`,
}

// layer2DefaultRoute lets a pod with a static address reach the site, since it gets no routes from the DHCP server.
var layer2DefaultRoute = map[string]string{"k8s.v1.cni.cncf.io/networks": `[{"name": "lan", "default-route": ["10.50.0.1"]}]`}

var layer2Workloads = []workload{
	{name: "web", network: "lan", annotations: bandwidthLimits},
	{name: "db", network: "lan"},
	{name: "other", network: "lan"},
	{name: "vm", network: "lan", vm: true},
	{name: "fixed", network: "lan", static: "10.50.0.20", annotations: layer2DefaultRoute},
	{name: "virtual", network: "lan", virtual: "10.50.0.30"},
}

var layer2ZonesSetup = setup{Layer2: true, DirectoryZones: true, StaticRanges: layer2Setup.StaticRanges}

// layer2ZonesWorkloads are on both nodes, of which only the first has the router and its uplink.
var layer2ZonesWorkloads = []workload{
	{name: "web", network: "lan"},
	{name: "other", network: "lan"},
	{name: "db", network: "lan", node: 1},
	{name: "vm", network: "lan", node: 1, vm: true},
	{name: "fixed", network: "lan", node: 1, static: "10.50.0.20", annotations: layer2DefaultRoute},
}

var layer3Setup = setup{Layer3: true, DirectoryZones: true}

// layer3Workloads are in the subnets of both nodes, of which only the first has the uplink.
var layer3Workloads = []workload{
	{name: "web", network: "lan", annotations: bandwidthLimits},
	{name: "other", network: "lan"},
	{name: "db", network: "lan", node: 1},
}

// ipamFields holds the fields that each network adds to its "ipam".
var ipamFields = map[string]map[string]any{
	"answered": {"answer": "ovn"},
	"imported": {"ipv4": "static"},
	"dual":     {"ipv6": "dhcp"},
	"dhcp6":    {"ipv4": "off", "ipv6": "dhcp"},
	"slaac":    {"ipv4": "off", "ipv6": "slaac"},
}

// attachWorkloads creates the objects in testdata and the workloads' networks, and attaches the workloads.
func (s testSite) attachWorkloads(workloads []workload) []sandbox {
	must(s.t, os.CopyFS(s.Objects, os.DirFS("testdata/objects")))
	if s.setup.DirectoryZones {
		must(s.t, os.CopyFS(s.Objects, os.DirFS("testdata/nodes")))
	}
	var sandboxes []sandbox
	for _, w := range workloads {
		sandboxes = append(sandboxes, s.on(w.node).attachWorkload(w))
	}
	return sandboxes
}

func (s testSite) attachWorkload(w workload) sandbox {
	ipam := ipamFields[w.network]
	network := s.network(w.network)
	maps.Copy(network.Config["ipam"].(map[string]any), ipam)
	if w.network == "lan" && s.Lab.Overlay == nil {
		network.Config["learn"] = "all"
	}
	must(s.t, s.PutNetwork(network))
	if w.vf {
		s.addVirtualFunction()
		network.Config["deviceID"] = vfAddress
	}
	box := s.attach(s.podOf(w), network)
	if w.network == "dual" {
		s.awaitIPv6Port()
	}
	if w.virtual != "" && w.sender == nil {
		s.inPod(box.Call.ContainerID, "ip", "addr", "add", w.virtual+"/32", "dev", box.Call.IfName)
	}
	box.podInterface = s.readInterface(box.Call)
	box.NoLease = w.static != "" || ipam["ipv6"] == "slaac" || ipam["ipv4"] == "static"
	box.HasGuest = w.vm
	box.GuestRenews = w.vm && !box.NoLease && ipam["answer"] == nil
	if w.sender != nil {
		box.Sender = new(s.addSender(box, *w.sender))
	}
	return box
}

func (s testSite) podOf(w workload) *corev1.Pod {
	pod := s.Pod("default", w.name, s.node, "uid-"+w.name)
	pod.Labels = map[string]string{"app": w.name}
	if w.vm {
		pod.Labels["vm.kubevirt.io/name"] = w.name
	}
	pod.Annotations = map[string]string{}
	maps.Copy(pod.Annotations, w.annotations)
	if w.static != "" {
		pod.Annotations["ovn-dhcp-ipam/static-addresses"] = fmt.Sprintf("{%q: %q}", w.network, w.static)
	}
	if w.virtual != "" {
		pod.Annotations["ovn-dhcp-ipam/virtual-ips"] = fmt.Sprintf("{%q: %q}", w.network, w.virtual)
	}
	return pod
}

func (s testSite) attach(pod *corev1.Pod, network site.Network) sandbox {
	must(s.t, s.PutPod(pod))
	_, inode := s.addNetns(sandboxPrefix + pod.Name)
	call := s.Attach("ADD", pod, network, sandboxPrefix+pod.Name)
	if hash, static := pod.Annotations[corev1.MirrorPodAnnotationKey]; static {
		call.Args = strings.Replace(call.Args, string(pod.UID), hash, 1)
	}
	result, err := s.CNI(s.t.Context(), s.node, call)
	must(s.t, err)
	hostLink := strings.Fields(string(s.onNode("ip", "-brief", "link", "show", result.Interfaces[0].Name)))
	box := sandbox{
		Pod: pod.Name, Node: s.node, Call: call, NetnsInode: inode,
		HostIfName: result.Interfaces[0].Name, HostMAC: hostLink[2],
		MAC: result.Interfaces[1].Mac,
	}
	if len(result.IPs) > 0 { // a guest that adopts its address starts without one
		box.Leased = result.IPs[0].Address.IP.String()
	}
	return box
}

func (s testSite) awaitIPv6Port() {
	poll.Eventually(s.t, poll.True("a logical port with an address in "+ipv6Prefix, func() bool {
		return strings.Contains(fmt.Sprint(s.rows(s.northbound(), "Logical_Switch_Port")), ipv6Prefix)
	}))
}
