// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

const admitGuests = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: default, name: admit-guests, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{podSelector: {matchLabels: {kubevirt.io: virt-launcher}}}]}]`

const markGuests = `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: default, name: mark-guests}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}
  podSelector: {matchLabels: {kubevirt.io: virt-launcher}}
  priority: 1
  egress: [{dscp: 10}]`

const guestDSCP = 10

// TestChangedLeaseIsFollowed has the DHCP server give a guest another address twice. The NAD is written by hand, with
// learn: all.
func TestChangedLeaseIsFollowed(t *testing.T) {
	t.Parallel()
	node := startOVNKubeNode(newCluster(t))
	node.changeNAD(func(_ *unstructured.Unstructured, config map[string]any) { config["learn"] = "all" })
	s := startLeaseScene(node, node)
	for _, next := range []netip.Addr{s.lab.Phys.Host(51), s.lab.Phys.Host(52)} {
		old := s.addr.Addr()
		s.changeLease(next)
		s.checkFollowed()
		s.checkForgotten(old)
	}
	s.checkTakesOnlyFreeAddresses()
}

// TestChangedLeaseCutsGuestOff is the opposite case: the NAD doesn't have learn: all.
func TestChangedLeaseCutsGuestOff(t *testing.T) {
	t.Parallel()
	node := startOVNKubeNode(newCluster(t))
	s := startLeaseScene(node, node)
	old, next := s.addr.Addr(), s.lab.Phys.Host(51)
	s.changeLease(next)
	if s.reachesGateway(sandbox{id: s.guest.Netns}, next) || s.guestReaches(s.web) || s.outsideReaches(s.lab.Phys.Gateway, next) {
		t.Errorf("the guest can use %s, which no ADD has found", next)
	}
	if got := s.portAddress(); got != old.String() {
		t.Errorf("the port has the address %q, want %s", got, old)
	}

	s.must(s.guest.Stop(t.Context()))
	s.deleteLauncher()
	s.boot("restarted")
	if s.addr.Addr() != next {
		t.Fatalf("after the restart the ADD has found %s, want %s", s.addr, next)
	}
	s.checkFollowed()
	s.checkForgotten(old)
}

// TestChangedLeaseAcrossZones changes a guest's lease before and after a migration, with the policy's pod in the zone to
// which the guest moves. The NAD comes from a ClusterUserDefinedNetwork with the annotation ovn-dhcp-ipam/learn.
// At the end the guest swaps addresses with one in the other zone.
func TestChangedLeaseAcrossZones(t *testing.T) {
	t.Parallel()
	zoneA, zoneB := newZones(t, ovnForMigration(t))
	a, b := startOVNKubeNode(zoneA), startOVNKubeNode(zoneB)
	a.changeNAD(renderedWithAnnotations(map[string]string{"ovn-dhcp-ipam/learn": "all"}))
	s := startLeaseScene(a, b)
	first := s.addr.Addr()
	s.changeLease(s.lab.Phys.Host(51))
	s.checkFollowed()
	s.checkForgotten(first)

	s.migrate(b, "second")
	s.changeLease(s.lab.Phys.Host(52))
	s.checkFollowed()
	s.checkForgotten(s.lab.Phys.Host(51))

	s.checkSwap(startNamedVM(a, "other", "02:11:22:33:44:77", "other"))
}

// checkSwap has the DHCP server lose its leases, and give each of two guests the address of the other.
func (s *leaseScene) checkSwap(other *vm) {
	ours, theirs := s.addr.Addr(), other.addr.Addr()
	s.must(s.lab.DHCP.Stop())
	s.must(s.lab.DHCP.ForgetLeases())
	s.must(os.WriteFile(s.reservations, fmt.Appendf(nil, "%s,%s\n%s,%s\n", s.guest.MAC, theirs, other.guest.MAC, ours), 0o644))
	s.must(s.lab.DHCP.Start(s.t.Context()))

	s.renewTo(theirs)
	await(s.t, "an Event of the guest's pod names the holder", true, func() bool {
		s.guestReaches(s.lab.Phys.Gateway)
		selector := "reason=AddressRefused,involvedObject.name=" + s.launcher.pod.Name
		events, err := s.api.Client.CoreV1().Events("default").List(s.t.Context(), metav1.ListOptions{FieldSelector: selector})
		s.must(err)
		return len(events.Items) > 0 && strings.Contains(events.Items[0].Message, other.launcher.pod.Name)
	})
	other.awaitAnswersAlone()
	s.run(s.guest.Command(s.t.Context(), "ip", "neigh", "flush", "all"))
	if s.guestReaches(s.lab.Phys.Gateway) {
		s.t.Errorf("the guest can use %s, which the other one still has", theirs)
	}
	if got := s.macAtGateway(theirs); got != other.guest.MAC.String() {
		s.t.Errorf("the gateway has the MAC address %q for %s, want the holder's", got, theirs)
	}

	if got := s.portAddress(); got != ours.String() {
		s.t.Fatalf("the port has the address %q before the swap, want %s", got, ours)
	}

	other.renewTo(ours)
	await(s.t, "both guests reach the gateway", true, func() bool {
		reaches := other.guestReaches(s.lab.Phys.Gateway)
		return s.guestReaches(s.lab.Phys.Gateway) && reaches
	})
	s.awaitAnswersAlone()
	other.awaitAnswersAlone()
	s.checkFollowed()
}

// awaitAnswersAlone waits until a ping from the physical network to the guest's address is answered by this guest.
func (v *vm) awaitAnswersAlone() {
	v.t.Helper()
	v.run(v.lab.InPhys(v.t.Context(), "ip", "neigh", "flush", "all"))
	v.awaitReachable(v.lab, "")
	if got := v.macAtGateway(v.addr.Addr()); got != v.guest.MAC.String() {
		v.t.Errorf("%q answers at %s, want %s", got, v.addr.Addr(), v.guest.MAC)
	}
}

// macAtGateway returns the MAC address that the gateway's ARP cache has for an address.
func (c *cluster) macAtGateway(addr netip.Addr) string {
	_, rest, _ := strings.Cut(string(c.run(c.lab.InPhys(c.t.Context(), "ip", "neigh", "show", addr.String()))), "lladdr ")
	mac, _, _ := strings.Cut(rest, " ")
	return mac
}

// renderedWithAnnotations gives a NAD the metadata that RenderNetAttachDefManifest of OVN-Kubernetes gives it. That
// function copies the annotations of the ClusterUserDefinedNetwork, and puts none of them into the configuration.
func renderedWithAnnotations(annotations map[string]string) func(*unstructured.Unstructured, map[string]any) {
	return func(nad *unstructured.Unstructured, config map[string]any) {
		network := &metav1.ObjectMeta{Name: nad.GetName(), UID: "network"}
		kind := schema.GroupVersionKind{Group: "k8s.ovn.org", Version: "v1", Kind: "ClusterUserDefinedNetwork"}
		nad.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(network, kind)})
		nad.SetLabels(map[string]string{"k8s.ovn.org/user-defined-network": ""})
		nad.SetAnnotations(annotations)
		config["role"] = "secondary"
	}
}

// changeNAD changes the NAD default/lan and its CNI configuration.
func (c *cluster) changeNAD(change func(nad *unstructured.Unstructured, config map[string]any)) {
	resource := schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
	nads := c.api.Dynamic.Resource(resource).Namespace("default")
	nad, err := nads.Get(c.t.Context(), "lan", metav1.GetOptions{})
	c.must(err)
	text, _, err := unstructured.NestedString(nad.Object, "spec", "config")
	c.must(err)
	var config map[string]any
	c.must(json.Unmarshal([]byte(text), &config))
	change(nad, config)
	changed, err := json.Marshal(config)
	c.must(err)
	c.must(unstructured.SetNestedField(nad.Object, string(changed), "spec", "config"))
	_, err = nads.Update(c.t.Context(), nad, metav1.UpdateOptions{})
	c.must(err)
}

// leaseScene is a virtual machine whose packets a NetworkQoS marks, and a pod whose policy admits only virtual machines.
type leaseScene struct {
	*vm
	web     netip.Addr
	webZone *cluster
}

func startLeaseScene(guestNode, webNode *ovnkubeNode) *leaseScene {
	guestNode.create("multi-networkpolicies", admitGuests)
	guestNode.create("networkqoses", markGuests)
	pod := webNode.createPod(metav1.ObjectMeta{Name: "web", Labels: map[string]string{"app": "web"}})
	s := &leaseScene{web: webNode.add(sandbox{pod, "web"}), webZone: webNode.cluster}
	s.vm = startVM(guestNode)
	s.checkFollowed()
	return s
}

// changeLease reserves an address for the guest, and has the guest renew. The server refuses the renewal, and offers that address.
func (s *leaseScene) changeLease(next netip.Addr) {
	s.t.Logf("the lease changes from %s to %s", s.addr.Addr(), next)
	reads := func() int { return strings.Count(s.lab.DHCP.Log(), "read "+s.reservations) }
	before := reads()
	s.must(os.WriteFile(s.reservations, fmt.Appendf(nil, "%s,%s\n", guestMAC, next), 0o644))
	s.must(s.lab.DHCP.Reload())
	await(s.t, "the server has read the reservation", true, func() bool { return reads() > before })
	s.renewTo(next)
}

// renewTo has the guest renew its lease, and waits until it has another address.
func (v *vm) renewTo(next netip.Addr) {
	v.must(v.guest.Renew())
	v.addr = netip.PrefixFrom(next, v.addr.Bits())
	await(v.t, "the guest's last DHCP event", lab.GuestEvent{Kind: "bound", Addr: v.addr, Server: v.lab.Phys.Gateway}, func() lab.GuestEvent {
		events, err := v.guest.Events()
		v.must(err)
		return events[len(events)-1]
	})
}

// checkFollowed checks that QoS, the annotation, the port and the policy have the guest's present address.
func (s *leaseScene) checkFollowed() {
	s.t.Helper()
	addr := s.addr.Addr()
	await(s.t, "DSCP of the guest's packets on the physical network", guestDSCP, func() int {
		// udhcpc doesn't announce its address, so OVN learns it only when the guest has to look for its gateway.
		s.run(s.guest.Command(s.t.Context(), "ip", "neigh", "flush", "all"))
		return s.arrivingDSCP(addr)
	})
	await(s.t, "the port's address", addr.String(), s.portAddress)
	pod, err := s.api.Client.CoreV1().Pods("default").Get(s.t.Context(), s.launcher.pod.Name, metav1.GetOptions{})
	s.must(err)
	if value := pod.Annotations[podNetworks]; !strings.Contains(value, fmt.Sprintf(`"ip_addresses":[%q]`, s.addr)) {
		s.t.Errorf("the annotation doesn't list %s alone: %s", s.addr, value)
	}
	await(s.t, "an address set of the pod's zone has the address", true, func() bool { return s.webZone.setsWith(addr) != "" })
	await(s.t, "the policy admits the guest", true, func() bool { return s.guestReaches(s.web) })
	s.awaitReachable(s.lab, "")
}

// checkForgotten checks that a host which gets the guest's former address doesn't inherit the guest's access.
func (s *leaseScene) checkForgotten(old netip.Addr) {
	s.t.Helper()
	for _, zone := range []*cluster{s.on.cluster, s.webZone} {
		await(s.t, "the address sets with the former address", "", func() string { return zone.setsWith(old) })
		zone.nbctl("--wait=hv", "sync")
	}
	prefix := netip.PrefixFrom(old, s.addr.Bits()).String()
	s.run(s.lab.InPhys(s.t.Context(), "ip", "addr", "add", prefix, "dev", s.lab.Phys.Bridge))
	await(s.t, "a host with the former address reaches the guest", true, func() bool { return s.outsideReaches(old, s.addr.Addr()) })
	if s.outsideReaches(old, s.web) {
		s.t.Errorf("the policy admits a host with the guest's former address %s", old)
	}
	s.run(s.lab.InPhys(s.t.Context(), "ip", "addr", "del", prefix, "dev", s.lab.Phys.Bridge))
}

// checkTakesOnlyFreeAddresses checks what the guide says that a guest can take with learn: all.
func (s *leaseScene) checkTakesOnlyFreeAddresses() {
	s.t.Helper()
	machine := kubevirt.New("default", "other", "lan")
	launcher := sandbox{s.createPod(machine.Start(s.on.node.Name).ObjectMeta), "other"}
	s.on.plug(launcher)
	other, _ := s.on.discover(launcher)
	await(s.t, "the other machine's port has its address", true, func() bool { return s.on.setsWith(other.Addr()) != "" })
	s.on.nbctl("--wait=hv", "sync")
	free := s.lab.Phys.Host(77)
	for _, addr := range []netip.Addr{s.web, other.Addr(), free} {
		s.run(s.guest.Command(s.t.Context(), "ip", "addr", "add", addr.String(), "dev", "eth0"))
		if addr == free {
			await(s.t, "the guest can send from an address that nobody has leased", true, func() bool { return s.arrivingDSCP(addr) >= 0 })
		} else if s.arrivingDSCP(addr) >= 0 {
			s.t.Errorf("the guest can send from %s, which another workload has", addr)
		}
		s.run(s.guest.Command(s.t.Context(), "ip", "addr", "del", addr.String()+"/32", "dev", "eth0"))
	}
}

// portAddress returns the IP address of the guest's port. If OVN can't be told not to answer ARP for a port, the controller
// keeps the address out of the column addresses.
func (s *leaseScene) portAddress() string {
	if _, addr, ok := strings.Cut(s.on.portColumn(s.launcher, "addresses"), " "); ok {
		return addr
	}
	return strings.Trim(s.on.nbctl("--if-exists", "get", "Logical_Switch_Port", s.launcher.logicalPort(), `external_ids:"ovn-dhcp-ipam/own-addresses"`), `"`)
}

// setsWith returns the names of the address sets that have an address.
func (c *cluster) setsWith(addr netip.Addr) string {
	return c.nbctl("--bare", "--columns=name", "find", "Address_Set", fmt.Sprintf(`addresses{>=}"%s"`, addr))
}

func (v *vm) guestReaches(to netip.Addr) bool {
	return v.guest.Command(v.t.Context(), "ping", "-c1", "-W1", to.String()).Run() == nil
}

func (c *cluster) outsideReaches(from, to netip.Addr) bool {
	return c.lab.InPhys(c.t.Context(), "ping", "-c1", "-W1", "-I", from.String(), to.String()).Run() == nil
}

// arrivingDSCP has the guest ping the gateway from an address. It returns the DSCP with which the packet arrives, or -1
// if it doesn't arrive.
func (s *leaseScene) arrivingDSCP(from netip.Addr) int {
	var gateway *net.IPConn
	s.must(ns.WithNetNSPath(s.lab.PhysNetns(), func(ns.NetNS) (err error) {
		gateway, err = net.ListenIP("ip4:icmp", nil)
		return err
	}))
	defer gateway.Close()
	s.reachesGateway(sandbox{id: s.guest.Netns}, from)
	s.must(gateway.SetReadDeadline(time.Now().Add(time.Second)))
	packet := make([]byte, 1500)
	for {
		_, _, _, source, err := gateway.ReadMsgIP(packet, nil) // unlike ReadFrom, it keeps the IP header
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return -1
		}
		s.must(err)
		if source.IP.Equal(from.AsSlice()) {
			return int(packet[1] >> 2)
		}
	}
}
