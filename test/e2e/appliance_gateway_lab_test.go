// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"maps"
	"net/netip"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// behindFirewall is a host to which only the firewall has a link.
const behindFirewall = "198.51.100.2"

// firewallSite is a network whose leases name a router that the physical network doesn't have.
type firewallSite struct {
	kubeWorld
	gateway netip.Prefix
	// clients are the network namespaces of a pod on each node, and of a host outside the cluster.
	clients []string
}

// TestFirewallAsGateway follows the guide for each way in which a firewall can get the gateway's address.
func TestFirewallAsGateway(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.Interconnect)
	t.Parallel()
	w := newKubeWorld(t, site.Options{Form: string(installation.InPlace), Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-option=option:router,10.1.192.254"}}})
	s := firewallSite{kubeWorld: w, gateway: w.hostPrefix(254), clients: []string{physicalNetwork}}
	var guide corev1.Pod
	w.must(yaml.UnmarshalStrict([]byte(w.followGuide(gatewayGuide)[0]), &guide))
	route := []string{"route", "add", behindFirewall, "via", s.gateway.Addr().String()}
	w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", route...)))
	for node, name := range []string{"client0", "client1"} {
		call := w.prepareAdd(w.podWithStaticAddresses("default", name, node, "", ""), w.lan)
		w.callCNI(node, call)
		w.runIn(call.ContainerID, "ip", route...)
		s.clients = append(s.clients, call.ContainerID)
	}
	plain := w.prepareAdd(w.podWithStaticAddresses("default", "plain", 0, "", s.gateway.Addr().String()), w.lan)
	w.assertCallFails(0, plain, types.ErrInvalidNetworkConfig, "needs the role Gateway")

	s.testStatic(guide.Annotations)
	s.testPair()
	s.testAdopted()
	w.assertMatchesParsed()
}

func (s firewallSite) firewallMachine(name string) *kubevirt.Machine {
	m := s.importedMachine("default", name)
	m.Annotations = map[string]string{selection.ApplianceAnnotation: "true"}
	return m
}

// startFirewall starts a guest that has no address on the network yet, and forwards to behindFirewall.
func (s firewallSite) startFirewall(m *kubevirt.Machine, node int) *clusterMember {
	s.t.Helper()
	v := s.startImported(m, node)
	behind := s.addNetns("behind-" + v.netns)
	s.runIn(v.guest.Netns, "ip", "link", "add", "eth1", "up", "type", "veth", "peer", "name", "eth0", "netns", s.Lab.NetnsPath(behind))
	s.runIn(v.guest.Netns, "sh", "-ec", "ip addr add 198.51.100.1/24 dev eth1; echo 1 >/proc/sys/net/ipv4/ip_forward")
	s.runIn(behind, "sh", "-ec", "ip link set eth0 up; ip addr add "+behindFirewall+"/24 dev eth0; ip route add default via 198.51.100.1")
	return &clusterMember{importedVM: v, shared: []netip.Prefix{s.gateway}, wire: s.openStation(v.guest.Netns, "eth0", v.mac, s.gateway.Addr())}
}

// waitForRouting waits until all clients reach the gateway and the host behind it, and trace finds no fault.
func (s firewallSite) waitForRouting(master *clusterMember) {
	s.t.Helper()
	for _, client := range s.clients {
		s.waitForPing(client, s.gateway.Addr().String())
		s.waitForPing(client, behindFirewall)
	}
	s.eventually(func() string {
		out := s.runReport(master.node, s.traceArgs(master.pod, 0)...)
		// The node has no gateway to ask for the gateway itself, and knows a neighbor only once that has sent ARP.
		isUnmeasured := strings.Contains(out, "could not confirm") && strings.Count(out, "\n  unknown ") == 1 && !strings.Contains(out, "\n  warning ")
		if !strings.Contains(out, "all in order") && !isUnmeasured {
			return "trace finds a fault:\n" + out
		}
		return ""
	})
}

func (s firewallSite) testStatic(annotations map[string]string) {
	m := s.firewallMachine("static")
	maps.Copy(m.Annotations, annotations)
	delete(m.Annotations, podnet.SelectionAnnotation) // KubeVirt sets its own
	firewall := s.startFirewall(m, 0)
	if got := firewall.entry().Gateways; len(got) > 0 {
		s.t.Errorf("the gateway has the gateways %v", got)
	}
	firewall.take()
	s.waitForRouting(firewall)
	firewall.migrateTo(worldNode{s.world, 1})
	s.waitForRouting(firewall)
	firewall.stop()
}

// testPair has a member with a static address, and one whose own lease names the virtual IP as its router.
func (s firewallSite) testPair() {
	var pair []*clusterMember
	for node, own := range [][]string{{"10.1.192.252"}, nil} {
		m := s.firewallMachine([]string{"first", "second"}[node])
		requestStaticAddresses(m.Annotations, own, []string{s.gateway.Addr().String()})
		member := s.startFirewall(m, node)
		member.useAddress(member.result[0])
		pair = append(pair, member)
	}
	for _, member := range append(pair, pair[0]) {
		member.take()
		s.waitForRouting(member)
		member.giveUp()
	}
	for _, member := range pair {
		member.stop()
	}
}

func (s firewallSite) testAdopted() {
	s.applyGrant(`
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: imported}
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  ranges: [{addresses: 10.1.192.10-10.1.192.12, subnet: 10.1.192.0/24, gateway: 10.1.192.254}]
  adoption: {enabled: true, addressesPerNIC: 3}
  privileges: {roles: [Gateway]}`)
	plain := s.startImported(s.importedMachine("default", "typo"), 0)
	plain.useAddress(s.gateway)
	s.waitForPodEvent(plain.pod, podevent.AddressNotAdopted, "needs the role Gateway")
	plain.stop()

	var firewall *clusterMember
	for node, name := range []string{"master", "backup"} {
		previous := firewall
		firewall = s.startFirewall(s.firewallMachine(name), node)
		firewall.useAddress(s.hostPrefix(byte(10 + node)))
		s.waitForPing(physicalNetwork, s.Lab.Phys.Host(byte(10+node)).String())
		if previous != nil {
			previous.giveUp()
		}
		firewall.shared = append(firewall.shared, s.hostPrefix(12)) // its takeover can't use the gateway as a witness
		firewall.take()
		s.waitForPing(physicalNetwork, "10.1.192.12")
		s.waitForRouting(firewall)
	}
	firewall.stop()
	firewall = s.startFirewall(firewall.machine, 0)
	firewall.take()
	s.waitForRouting(firewall)
}
