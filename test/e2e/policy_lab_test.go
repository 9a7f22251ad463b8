// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestPolicies covers those tests of Kubernetes' NetworkPolicy that apply to a secondary network. The pods are
// on two nodes, and one of them is a virtual machine's.
func TestPolicies(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	t.Run("untagged", func(t *testing.T) {
		newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}}).testPolicies()
	})
	t.Run("VLAN", func(t *testing.T) {
		newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, VLAN: 100}}).testPolicies()
	})
}

func (w *world) testPolicies() {
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	client := w.attachMember("default", "client", 1, map[string]string{"app": "client"})
	other := w.attachMember("other", "client", 1, map[string]string{"app": "client"})
	v := w.newVM("vm1", 1)
	guest := w.startGuest(v)
	w.waitForDHCPEvent(guest, v.addr, "bound", 1)
	stations := map[string]*station{
		"web": web.station, "client": client.station, "other": other.station, "vm": w.openStation(guest.Netns, "eth0", v.mac, v.addr.Addr()),
	}

	const toWeb, vms = "podSelector: {matchLabels: {app: web}}", "podSelector: {matchLabels: {kubevirt.io: virt-launcher}}"
	from := func(peers string) func() {
		return func() { w.apply(policyYAML("p", "{"+toWeb+", ingress: [{from: ["+peers+"]}]}")) }
	}
	set := func(name, spec string) func() { return func() { w.apply(policyYAML(name, spec)) } }
	remove := func(names ...string) func() {
		return func() {
			for _, name := range names {
				w.deleteObject("MultiNetworkPolicy", "default", name)
			}
		}
	}
	const cidrs = "{ipBlock: {cidr: 10.1.192.0/24, except: [%s/32]}}"
	for _, step := range []struct {
		name   string
		change func()
		want   map[string]bool
	}{
		{"without policies", func() {}, map[string]bool{
			"client>web tcp/80": true, "other>web udp/53": true, "vm>web tcp/80": true, "web>vm tcp/80": true, "web>client udp/53": true}},
		{"deny all ingress", set("p", "{"+toWeb+", policyTypes: [Ingress]}"), map[string]bool{
			"client>web tcp/80": false, "client>web udp/53": false, "other>web tcp/80": false, "vm>web udp/53": false,
			"web>client tcp/80": true, "web>vm tcp/80": true, "client>other tcp/80": true}},
		{"from a namespace", from("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: other}}}"), map[string]bool{
			"other>web tcp/80": true, "other>web udp/53": true, "client>web tcp/80": false, "vm>web tcp/80": false}},
		{"from pods", from("{podSelector: {matchLabels: {app: client}}}"), map[string]bool{
			"client>web tcp/80": true, "client>web udp/53": true, "other>web tcp/80": false, "vm>web tcp/80": false}},
		{"from pods of a namespace", from("{podSelector: {matchLabels: {app: client}}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: other}}}"), map[string]bool{
			"other>web tcp/80": true, "client>web tcp/80": false}},
		{"from virtual machines", from("{" + vms + "}"), map[string]bool{
			"vm>web tcp/80": true, "vm>web udp/53": true, "client>web tcp/80": false}},
		{"from a prefix with an exception", from(fmt.Sprintf(cidrs, other.addr)), map[string]bool{
			"client>web tcp/80": true, "vm>web udp/53": true, "other>web tcp/80": false, "other>web udp/53": false}},
		{"ports and ranges", set("p", "{"+toWeb+", ingress: [{ports: [{port: 80}, {protocol: UDP, port: 5000, endPort: 5010}]}]}"), map[string]bool{
			"client>web tcp/80": true, "client>web tcp/81": false, "client>web udp/80": false,
			"client>web udp/5000": true, "client>web udp/5010": true, "client>web udp/5011": false, "client>web tcp/5000": false}},
		{"a second policy for another port", set("q", "{"+toWeb+", ingress: [{ports: [{port: 81}]}]}"), map[string]bool{
			"client>web tcp/80": true, "client>web tcp/81": true, "client>web tcp/82": false}},
		{"the first is gone", remove("p"), map[string]bool{
			"client>web tcp/80": false, "client>web tcp/81": true}},
		{"the second is updated", set("q", "{"+toWeb+", ingress: [{ports: [{port: 82}]}]}"), map[string]bool{
			"client>web tcp/82": true, "client>web tcp/81": false}},
		{"all are gone", remove("q"), map[string]bool{
			"client>web tcp/80": true, "other>web udp/53": true, "vm>web tcp/80": true}},
		{"deny all egress", set("p", "{"+toWeb+", policyTypes: [Egress]}"), map[string]bool{
			"web>client tcp/80": false, "web>other udp/53": false, "web>vm tcp/80": false, "client>web tcp/80": true, "vm>web tcp/80": true}},
		{"egress to pods of a namespace, one port", set("p", "{"+toWeb+", policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: client}}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: other}}}], ports: [{port: 80}]}]}"), map[string]bool{
			"web>other tcp/80": true, "web>other tcp/81": false, "web>client tcp/80": false}},
		{"egress to a prefix with an exception", set("p", "{"+toWeb+", policyTypes: [Egress], egress: [{to: ["+fmt.Sprintf(cidrs, client.addr)+"]}]}"), map[string]bool{
			"web>other udp/53": true, "web>vm tcp/80": true, "web>client tcp/80": false}},
		{"deny all in a namespace", set("p", "{podSelector: {}, policyTypes: [Ingress, Egress]}"), map[string]bool{
			"client>web tcp/80": false, "web>client udp/53": false, "other>web tcp/80": false, "web>other udp/53": false,
			"vm>web tcp/80": false, "other>vm tcp/80": false, "vm>other udp/53": false}},
		{"and allow all ingress to one", set("q", "{"+toWeb+", ingress: [{}]}"), map[string]bool{
			"other>web tcp/80": true, "client>web tcp/80": false, "other>client tcp/80": false}},
		{"to virtual machines from pods", func() {
			remove("q")()
			w.apply(policyYAML("p", "{"+vms+", ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}"))
		}, map[string]bool{
			"web>vm tcp/80": true, "web>vm udp/53": true, "client>vm tcp/80": false, "other>vm udp/53": false, "vm>client tcp/80": true}},
		{"one that can't be compiled", from("{ipBlock: {cidr: 10.1.192.0/24, except: [fd00::/8]}}"), map[string]bool{
			"client>web tcp/80": false, "other>client tcp/80": true}},
		{"from pods with a label", from("{podSelector: {matchLabels: {role: good}}}"), map[string]bool{
			"client>web tcp/80": false}},
		{"a pod gets the label", func() { w.relabel(client, map[string]string{"role": "good"}) }, map[string]bool{
			"client>web tcp/80": true, "other>web tcp/80": false}},
		{"and loses it", func() { w.relabel(client, map[string]string{"app": "client"}) }, map[string]bool{
			"client>web tcp/80": false}},
		{"the pod that is protected is another", func() { w.relabel(web, map[string]string{"app": "db"}) }, map[string]bool{
			"client>web tcp/80": true}},
		{"from namespaces with a label", func() {
			w.relabel(web, map[string]string{"app": "web"})
			from("{namespaceSelector: {matchLabels: {team: good}}}")()
		}, map[string]bool{
			"other>web tcp/80": false}},
		{"a namespace gets the label", func() { w.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {team: good}}}") }, map[string]bool{
			"other>web tcp/80": true, "client>web tcp/80": false}},
		{"and loses it", func() { w.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {team: bad}}}") }, map[string]bool{
			"other>web tcp/80": false}},
	} {
		step.change()
		w.waitForTraffic(step.name, stations, step.want)
	}
	w.assertRecomputeChangesNothing()
	w.assertMatchesParsed()
}

// TestPolicyFollowsAddress checks that a policy matches its peer's current address,
// and nothing while the peer has none.
func TestPolicyFollowsAddress(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	peer := w.attachMember("default", "peer", 1, map[string]string{"app": "peer"})
	moved := *peer.station
	moved.addr = netip.MustParseAddr("10.1.192.50")
	stations := map[string]*station{"web": web.station, "peer": peer.station, "moved": &moved}
	w.apply(policyYAML("p", "{podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: peer}}}]}]}"))
	w.waitForTraffic("with its address", stations, map[string]bool{"web>peer udp/53": true, "web>moved udp/53": false})
	w.setAddresses(peer)
	w.waitForTraffic("without address", stations, map[string]bool{"web>peer udp/53": false, "web>moved udp/53": false})
	w.setAddresses(peer, "10.1.192.50/24")
	w.waitForTraffic("with another one", stations, map[string]bool{"web>peer udp/53": false, "web>moved udp/53": true})
	w.assertRecomputeChangesNothing()
}

// TestLeaseUnderDeny has a pod that is denied everything from its creation. It must still
// get its lease, renew it and rebind it.
func TestLeaseUnderDeny(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	// After T2, the lease time decides when a client asks again.
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRebindingArgs, LeaseTime: 2 * time.Minute}})
	w.apply(policyYAML("p", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	web := w.attachMember("default", "web", 0, nil)
	other := w.attachMember("other", "other", 0, nil)
	w.waitForTraffic("deny all", map[string]*station{"web": web.station, "other": other.station}, map[string]bool{
		"other>web tcp/80": false, "web>other udp/53": false})
	ack := "DHCPACK(br0) " + web.addr.String()
	w.waitForServerLog(ack, 3)
	discovers := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER")
	now := w.Lab.Phys.Host(2)
	w.moveServer(now)
	w.waitForServerID(web.pod, "default/lan", now)
	if n := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER"); n > discovers {
		t.Errorf("%d DISCOVERs since the server has moved: a lease was lost", n-discovers)
	}
}

// TestQoS checks that a NetworkQoS marks a pod's packets and limits its rate as soon as the pod's address is
// known, follows when the address changes, and ends with the pod.
func TestQoS(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	qos := func(rule string) { w.applyQoS("app: web", rule) }
	peer := w.attachMember("default", "peer", 1, nil)
	rules := func() string { return w.nbctl("--bare", "--columns=priority", "list", "QoS") }
	qos("{dscp: 46}")
	const expedited = 46 << 2
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	w.eventually(func() string { return w.probeTOS(web.station, peer.station, expedited) })
	moved := *web.station
	moved.addr = netip.MustParseAddr("10.1.192.50")
	w.setAddresses(web)
	w.eventually(func() string {
		if got := rules(); got != "" {
			return "rules without an address: " + got
		}
		return "" // the pod can't send anything either: see TestTenants
	})
	w.setAddresses(web, "10.1.192.50/24")
	w.eventually(func() string { return w.probeTOS(&moved, peer.station, expedited) })
	if why := w.probeTOS(peer.station, &moved, 0); why != "" {
		t.Errorf("another pod: %s", why)
	}

	const kbps, burst = 4000, 200
	qos(fmt.Sprintf("{dscp: 46, bandwidth: {rate: %d, burst: %d}}", kbps, burst))
	w.eventually(func() string {
		if got := w.nbctl("--bare", "--columns=bandwidth", "list", "QoS"); !strings.Contains(got, "rate=4000") {
			return "bandwidth " + got
		}
		return ""
	})
	w.nbctl("--wait=hv", "sync")
	ofctl := func(command string) string { return w.runOnNode(0, "ovs-ofctl", "-O", "OpenFlow15", command, "br-int") }
	// How close the throughput comes to the limit depends on the machine's load, so check the meter itself.
	want := fmt.Sprintf("kbps burst stats bands=\ntype=drop rate=%d burst_size=%d\n", kbps, burst)
	if meters := ofctl("dump-meters"); !strings.Contains(meters+"\n", want) {
		t.Errorf("the node's meters are %q, want one with %q", meters, want)
	}
	w.runOnNode(0, "ovs-appctl", "revalidator/purge") // the datapath may still have flows without the meter
	hasDropped := regexp.MustCompile(`(?m)^0: packet_count:[1-9]`)
	w.eventually(func() string {
		if w.Lab.UsesKernelDatapath() {
			// Linux 5.10 adds one second of the rate to the burst. Use that up first.
			w.measureRate(&moved, peer.station, time.Second)
		}
		rate := w.measureRate(&moved, peer.station, 3*time.Second)
		if rate > kbps*1.2 {
			t.Fatalf("%.0f kbit/s pass a limit of %d", rate, kbps)
		}
		if stats := ofctl("meter-stats"); rate == 0 || !hasDropped.MatchString(stats) {
			return fmt.Sprintf("the meter must pass some packets and drop others, but %.0f kbit/s pass: %s", rate, stats)
		}
		t.Logf("%.0f kbit/s pass a limit of %d", rate, kbps)
		return ""
	})

	w.must(w.Delete("pod", "default", "web"))
	w.eventually(func() string { return rules() })
	w.assertRecomputeChangesNothing()
}

// setAddresses sets the addresses in a pod's annotation. It stops the node's daemon
// first, since that would restore them.
func (w *world) setAddresses(m *member, addresses ...string) {
	w.t.Helper()
	for i, n := range w.Lab.Nodes {
		if n.Name == m.pod.Spec.NodeName {
			w.must(w.StopNode(i, syscall.SIGTERM))
		}
	}
	w.editPod(m, func(pod *corev1.Pod) {
		networks, err := podnet.ParseNetworks(pod.Annotations[w.Annotation()])
		w.must(err)
		e, _, err := networks.Entry("default/lan")
		w.must(err)
		e.Addrs = nil
		for _, a := range addresses {
			e.Addrs = append(e.Addrs, netip.MustParsePrefix(a))
		}
		networks, err = networks.With("default/lan", e)
		w.must(err)
		pod.Annotations[w.Annotation()] = networks.String()
	})
}
