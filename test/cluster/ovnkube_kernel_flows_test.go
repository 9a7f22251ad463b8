//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"
)

// These scenarios cover the flows by which OVN-Kubernetes treats frames on breth0 in another way than a switch would.
// Where one expects a failure, the manual names that limit.

// isShared reports whether the gateway mode is shared.
func (emulated) isShared(t *testing.T) bool {
	t.Helper()
	return shell(t, "node n1 cat /etc/gateway-mode") == "shared"
}

// neighbors checks that both nodes and the pods of the default network reach a guest on n1. From n1 that takes flows of
// breth0 that depend on the gateway mode, and to the VLAN it takes the site's router, which sends the frames back tagged.
func (e emulated) neighbors(t *testing.T) {
	clients := []attached{{name: "plain-1", node: "n1"}, {name: "plain-2", node: "n2"}}
	e.startSandboxes(t, e.pod(t, "plain-1", "n1", ""), e.pod(t, "plain-2", "n2", ""))
	for network, server := range servers {
		_, guest := e.bootGuest(t, network, server)
		for _, from := range []string{"node n1 ", "node n2 ", e.in(clients[0]), e.in(clients[1])} {
			e.serves(t, from, guest)
		}
		shell(t, e.in(guest)+"sh -ec 'for node in 11 12; do ping -c 1 -w 60 -s 8000 10.1.192.$node; done'")
	}
}

// nodePort checks that pods on both nodes reach a NodePort Service at both nodes. trace has to name the Service's port
// exactly while OVN-Kubernetes takes it from a pod, which it does in the shared gateway mode.
func (e emulated) nodePort(t *testing.T) {
	pair := e.startPair(t, "lan")
	connect := e.ask(outside, pair[0], pair[0].address, 30080)
	trace := e.trace("n1", "pod/"+pair[0].name+" --packet")
	e.waitFor(t, connect)

	shell(t, "kubectl create service nodeport shop --tcp 80:30080 --node-port 30080")
	t.Cleanup(func() { shell(t, "kubectl delete service shop --ignore-not-found") })
	e.startSandboxes(t, e.pod(t, "shop", "n1", ""))
	shell(t, "kubectl label pod shop app=shop")
	for _, pod := range pair {
		for _, node := range []string{"10.1.192.11", "10.1.192.12"} {
			e.waitFor(t, e.ask(e.in(pod), attached{name: "shop"}, node, 30080))
		}
	}
	if e.isShared(t) {
		shell(t, "! "+connect)
		e.waitFor(t, trace+" | grep 'the pod listens.* 30080/TCP'")
		shell(t, "kubectl delete service shop")
	}
	e.waitFor(t, connect)
	e.waitFor(t, "report=$("+trace+`); grep 'leaves OVN through' <<<"$report"; ! grep -w 30080 <<<"$report"`)
}

// primaryNetwork checks that the pods of a primary user-defined network reach guests on n1. In the shared gateway mode,
// breth0 sends their packets only to the uplink, so an untagged guest on the same node never gets them.
func (e emulated) primaryNetwork(t *testing.T) {
	_, untagged := e.bootGuest(t, "lan", servers["lan"])
	_, tagged := e.bootGuest(t, "tagged", servers["tagged"])
	e.enterPrimaryNetwork(t)
	e.startSandboxes(t, e.pod(t, "tenant-1", "n1", ""), e.pod(t, "tenant-2", "n2", ""))
	sameNode := e.in(attached{name: "tenant-1", node: "n1"})
	e.serves(t, e.in(attached{name: "tenant-2", node: "n2"}), untagged, tagged)
	e.serves(t, sameNode, tagged)
	if e.isShared(t) {
		e.rejects(t, sameNode, untagged)
		return
	}
	e.serves(t, sameNode, untagged)
}

// serverOnNode moves the DHCP server to n1. From the interface breth0, its broadcasts go only to the uplink. So a pod on
// n1 gets no lease, and trace has to name that cause. From a port of its own, the server reaches that pod too.
func (e emulated) serverOnNode(t *testing.T) {
	shell(t, "phys nft 'table inet silence { chain input { type filter hook input priority 0; udp dport 67 drop; }; }'")
	t.Cleanup(func() { shell(t, "phys nft delete table inet silence") })
	shell(t, `node n1 sh -ec '
		ovs-vsctl add-port breth0 server -- set Interface server type=internal
		ip netns add server
		ip link set server netns server
		ip -n server address add 10.1.192.9/24 dev server
		ip -n server link set server up'`)
	t.Cleanup(func() { shell(t, "node n1 sh -ec 'ovs-vsctl del-port server; ip netns delete server'") })
	serve := func(t *testing.T, from, ifname string) {
		shell(t, fmt.Sprintf(`%s dnsmasq --conf-file=/dev/null --port=0 --interface=%s --bind-interfaces --no-ping --dhcp-authoritative \
			--dhcp-range=10.1.192.210,10.1.192.220,1h --leasefile-ro --log-facility=/run/share/dnsmasq.log --user=root --pid-file=/run/dnsmasq.pid`, from, ifname))
		t.Cleanup(func() { shell(t, "node n1 sh -c 'kill $(cat /run/dnsmasq.pid)'") })
	}
	reached := func(t *testing.T, name, node string) {
		e.startSandboxes(t, e.pod(t, name, node, "lan"))
		pod := attached{name: name, node: node}
		pod.address = shell(t, e.in(pod)+`ip address show net1 | grep -Po '10\.1\.192\.2[12]\d(?=/)'`)
		e.serves(t, outside, pod)
	}

	t.Run("breth0", func(t *testing.T) {
		serve(t, "node n1", "breth0")
		reached(t, "far", "n2")
		createPod(t, e.pod(t, "near", "n1", "lan"))
		t.Cleanup(func() { shell(t, e.stopScript(attached{name: "near", node: "n1"})) })
		failsWith(t, e.sandbox("ADD", "near", "n1"), "no DHCP server answers")
		failsWith(t, e.trace("n1", "pod/near"), "gateway bridge")
	})
	t.Run("own port", func(t *testing.T) {
		serve(t, "node n1 nsenter --net=/run/netns/server", "server")
		reached(t, "near", "n1")
	})
}
