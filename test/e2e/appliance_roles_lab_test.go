// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const rolesGrant = `
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: roles}
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  ranges:
  - {addresses: 10.1.192.20, subnet: 10.1.192.0/24, gateway: 10.1.192.1}
  - {addresses: "2001:db8:1::20", subnet: "2001:db8:1::/64"}
  privileges: {roles: [DHCPServer, DHCPRelay, IPv6Router]}`

// poolArgs make a workload's dnsmasq serve the world's network.
var poolArgs = []string{"--dhcp-range=10.1.192.100,10.1.192.199,1h", "--dhcp-option=option:router,10.1.192.1"}

// newRolesWorld returns a world with two nodes, and with rolesGrant. The controllers start anew, so that they know the
// grant before any pod asks.
func newRolesWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.apply(rolesGrant)
	w.must(w.StopController(0, syscall.SIGTERM))
	w.must(w.StartController())
	return w
}

// TestDHCPServerInPod has dnsmasq in a pod as the only DHCP server and IPv6 router of a VLAN.
func TestDHCPServerInPod(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Long)
	t.Parallel()
	w := newRolesWorld(t)
	w.must(w.Lab.DHCP.Stop())
	w.enableIPv6(nil)
	pod, netns := w.startAgentPod("10.1.192.20 2001:db8:1::20", `{"lan": {"roles": ["DHCPServer", "IPv6Router"]}}`)
	server := w.startDnsmasqIn(netns, "net1", append(poolArgs, "--enable-ra", "--ra-param=net1,4,1800", "--dhcp-range=2001:db8:1::100,2001:db8:1::1ff,64,1h")...)
	clients := w.startClientsOf(server)
	prefix := netip.MustParsePrefix("2001:db8:1::/64")
	for _, client := range clients {
		w.waitForPing(physicalNetwork, w.waitForLease6(client, prefix, false).String())
	}

	stranger := w.Pod("other", "stranger", 0, "uid-stranger")
	stranger.Annotations = map[string]string{selection.ApplianceAnnotation: "true"}
	for _, blocked := range []*member{clients[0].member, w.attachAsMember(stranger)} {
		w.assertOnlyAllowedArrive(blocked.station, clients[1].station, map[string][]byte{
			"an offer":               offerFrame(broadcast, blocked.mac, blocked.addr, "offer"),
			"a DHCPv6 reply":         dhcp6Frame(blocked.mac, podnet.LinkLocal(blocked.mac), [2]uint16{547, 546}, "DHCPv6 reply"),
			"a router advertisement": routerAdvertisementFrame(blocked.mac, netip.MustParsePrefix("2001:db8:9::/64"), 60),
		})
	}

	w.isolateAllButDHCP(clients[0].addr, clients[1].addr)
	w.apply(strings.Replace(rolesGrant, "DHCPServer, ", "", 1))
	w.waitForPodEvent(pod, podevent.StaticRangeMismatch, "may not have the role DHCPServer")
	for node := range 2 {
		w.waitForLease6(w.startDualPod(fmt.Sprint("isolated", node), node, "lan"), prefix, false)
		w.callCNI(node, w.Attach("DEL", clients[node].pod, w.lan, clients[node].netns))
		w.waitForLogged(server, "DHCPRELEASE", clients[node].addr)
	}
	w.assertMatchesParsed()
}

// TestDHCPRelayInPod has dnsmasq in a pod relay to a server in another subnet.
func TestDHCPRelayInPod(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Long)
	t.Parallel()
	w := newRolesWorld(t)
	routed, err := w.Lab.StartRelay(t.Context())
	w.must(err)
	_, err = w.Lab.Kill("phys/dhcrelay") // the gateway only routes
	w.must(err)
	server, err := routed.StartDnsmasq(t.Context(), "--dhcp-option=option:router,10.1.192.1")
	w.must(err)
	_, netns := w.startAgentPod("10.1.192.20", `{"lan": {"roles": ["DHCPServer", "DHCPRelay"]}}`)
	w.runIn(netns, "ip", "route", "add", routed.Subnet.String(), "via", w.Lab.Phys.Gateway.String())
	w.startDnsmasqIn(netns, "net1", "--dhcp-relay=10.1.192.20,"+routed.Servers[0].String())
	w.startClientsOf(server)

	w.isolateAllButDHCP(netip.MustParseAddr("10.1.192.20"))
	w.waitForLogged(server, "DHCPACK", w.attachMember("default", "isolated", 0, nil).addr)
}

// TestDHCPServerMigrates has dnsmasq in a guest serve both nodes, before and after a migration without the grant.
func TestDHCPServerMigrates(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Long)
	t.Parallel()
	w := newRolesWorld(t)
	w.must(w.Lab.DHCP.Stop())
	m := w.machineOnLAN("server")
	m.Annotations = map[string]string{selection.ApplianceAnnotation: "true", selection.StaticAnnotation: `{"lan": "10.1.192.20"}`}
	v := w.startVM(m, 0)
	guest := w.bootGuestOnline(v)
	server := w.startDnsmasqIn(guest.Netns, "eth0", poolArgs...)
	for node := range 2 {
		w.waitForLogged(server, "DHCPACK", w.attachMember("default", fmt.Sprint("early", node), node, nil).addr)
	}
	w.apply(strings.Replace(rolesGrant, "DHCPServer, ", "", 1))
	w.waitForPodEvent(v.pod, podevent.StaticRangeMismatch, "keeps its privileges")
	v = migrate(guest, v, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.startClientsOf(server)
	w.assertNoEvent(v.pod, podevent.DHCPServerBlocked)
}

// TestLeasesForOthersByRole follows the advice of the Event DHCPMessageDropped. The role doesn't make a workload a server.
func TestLeasesForOthersByRole(t *testing.T) {
	t.Parallel()
	w := newRolesWorld(t)
	asks := map[string]string{selection.ApplianceAnnotation: `{"lan": {"roles": ["DHCPRelay"]}}`}
	client := w.attachMember("default", "client", 0, nil)
	for _, m := range w.startPodAndGuest("vpn", asks) {
		w.waitForLeasesOfOthers(m)
		w.assertOnlyAllowedArrive(m.station, client.station, map[string][]byte{"an offer": offerFrame(broadcast, m.mac, m.addr, "offer")})
	}
}

// startAgentPod starts the pod for a server or relay agent on the first node.
func (w *world) startAgentPod(static, appliance string) (pod *corev1.Pod, netns string) {
	w.t.Helper()
	pod = w.podWithStaticAddresses("default", "agent", 0, static, "")
	pod.Annotations[selection.ApplianceAnnotation] = appliance
	call := w.prepareAdd(pod, w.lan)
	w.callCNI(0, call)
	return pod, call.ContainerID
}

// startClientsOf checks that a pod on each node, a guest and a host outside the cluster get a server's leases.
func (w *world) startClientsOf(server *lab.DHCPServer) (pods []*dualPod) {
	w.t.Helper()
	for node := range 2 {
		pods = append(pods, w.startDualPod(fmt.Sprint("client", node), node, "lan"))
	}
	v := w.newVM("client-vm", 0)
	w.bootGuestOnline(v)
	w.eventually(func() string {
		if e, _ := w.entry(v.pod, "default/lan"); e.DHCP.State != podnet.StateBound {
			return "the node has not seen the guest's lease, whose state is " + e.DHCP.State
		}
		return ""
	})
	outside := w.addNetns("outside")
	w.must(w.Lab.JoinPhys(w.t.Context(), outside, "eth0"))
	host, err := w.Lab.NewDHCPClient(lab.Udhcpc, "outside")
	w.must(err)
	w.must(host.Start(outside))
	leased, err := host.Await(w.t.Context())
	w.must(err)
	for _, addr := range []netip.Addr{pods[0].addr, pods[1].addr, v.addr.Addr(), leased.Addr()} {
		w.waitForLogged(server, "DHCPACK", addr)
		w.waitForReachable(addr.String())
	}
	return pods
}

// isolateAllButDHCP applies a default deny, and the rules that the guide names for the agent's pod. It waits until the
// addresses are isolated.
func (w *world) isolateAllButDHCP(addrs ...netip.Addr) {
	w.t.Helper()
	const rule = "[{ports: [{protocol: UDP, port: 67, endPort: 68}, {protocol: UDP, port: 546, endPort: 547}]}]"
	w.apply(policyYAML("agent", "{podSelector: {matchLabels: {app: agent}}, policyTypes: [Ingress, Egress], ingress: "+rule+", egress: "+rule+"}"))
	w.apply(policyYAML("deny", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	for _, addr := range addrs {
		poll.Eventually(w.t, func() error { return w.checkNoPingReply(physicalNetwork, addr.String()) })
	}
}
