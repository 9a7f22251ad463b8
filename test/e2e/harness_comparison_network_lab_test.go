// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
)

// comparedNetwork is what differs between our network and the Linux bridge. Failures go to the test of w.
type comparedNetwork interface {
	// switchNetns returns the path of the network namespace with the site's switch, which has a port for each node.
	switchNetns() string
	createPod(w *world, pod *corev1.Pod)
	changePod(w *world, pod *corev1.Pod, change func(*corev1.Pod))
	deletePod(w *world, pod *corev1.Pod)
	// attach adds an interface to a sandbox. That of a plain pod also gets its address.
	attach(w *world, s *podSandbox, ifname string) net.HardwareAddr
	detach(w *world, s *podSandbox, ifname string)
	// waitForPort waits until the node's switch has noticed the carrier of an interface.
	waitForPort(w *world, s *podSandbox, ifname string)
	// waitForRemoval waits until nothing answers in the name of a detached sandbox.
	waitForRemoval(w *world, s *podSandbox)
	// forgetStation is called when the guest in a sandbox has removed its macvlan device.
	forgetStation(w *world, s *podSandbox)
	// stopDaemons and startDaemons apply to the node that gets lost.
	stopDaemons(w *world)
	startDaemons(w *world)
}

// podSandbox is the network namespace of a pod.
type podSandbox struct {
	*linuxHost
	pod        *corev1.Pod
	interfaces []string
	// static is the address that the pod asks for, if any.
	static netip.Prefix
}

// portsPerPlan is enough for each probe of a round to have its own port.
const portsPerPlan = 64

// placedPlan is a plan with a number that is unique in its lab, and from which its addresses and its ports follow.
type placedPlan struct {
	behavior.Plan
	slot byte
}

func (p placedPlan) namespace() string { return fmt.Sprint("seed", p.Seed) }
func (p placedPlan) firstPort() uint16 { return 10240 + portsPerPlan*uint16(p.slot) }
func (p placedPlan) group() netip.Addr { return netip.AddrFrom4([4]byte{239, 1, 1, p.slot}) }

// sharedAddr returns the first of the plan's three static addresses.
func (p placedPlan) sharedAddr() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 1, 192, 20 + 3*p.slot})
}

func (p placedPlan) staticAddr(h behavior.Host) netip.Prefix {
	addr := p.sharedAddr().Next()
	if h == behavior.B {
		addr = addr.Next()
	}
	return netip.PrefixFrom(addr, 24)
}

// One policy makes OVN track all connections of a network. So the plans with and without a policy have a network each,
// with observers in a namespace of the same name.
const (
	withPolicies    = "with-policies"
	withoutPolicies = "without-policies"
)

func (p placedPlan) observerNamespace() string {
	if p.Policy == behavior.NoPolicy {
		return withoutPolicies
	}
	return withPolicies
}

// outsideObserver is the address of the host behavior.Outside.
var outsideObserver = netip.MustParsePrefix("10.1.192.5/24")

// observedNetwork is a network with its DHCP server and its observers.
type observedNetwork struct {
	comparedNetwork
	name string
	// observers holds the observers of each observerNamespace.
	observers map[string]map[behavior.Host]*linuxHost
}

func (w *world) observeNetwork(name string, network comparedNetwork) *observedNetwork {
	n := &observedNetwork{network, name, map[string]map[behavior.Host]*linuxHost{}}
	// The switch snoops IGMP, and soon forgets a member that doesn't answer. The times are in hundredths of a second.
	w.runIP(n.switchNetns(), "link set %s type bridge mcast_igmp_version 3 mcast_query_use_ifaddr 1 mcast_query_response_interval 50 "+
		"mcast_startup_query_interval 200 mcast_query_interval 200 mcast_membership_interval 700\n"+
		"link set %[1]s type bridge mcast_querier 1", w.Lab.Phys.Bridge)
	outside := w.newLinuxHost()
	w.plugIntoBridge(n.switchNetns(), w.Lab.Phys.Bridge, outside, "eth0", net.HardwareAddr{2, 0, 0, 0, 0, 5})
	outside.useDevice(behavior.FirstNIC, "eth0")
	outside.addAddress("eth0", outsideObserver)
	_, err := w.Lab.StartKeaIn(w.t.Context(), n.switchNetns(), "kea-"+name)
	w.must(err)
	for _, namespace := range []string{withPolicies, withoutPolicies} {
		n.observers[namespace] = map[behavior.Host]*linuxHost{behavior.Outside: outside}
		for node, host := range []behavior.Host{behavior.PodOnNode1, behavior.PodOnNode2} {
			s := &podSandbox{linuxHost: w.newLinuxHost(), pod: w.Pod(namespace, string(host), node, namespace+string(host))}
			n.createPod(w, s.pod)
			n.attach(w, s, "net1")
			s.useDevice(behavior.FirstNIC, "net1")
			n.observers[namespace][host] = s.linuxHost
		}
	}
	return n
}

func (n *observedNetwork) loseNode(w *world) {
	w.runIP(n.switchNetns(), "link set %s down", w.Lab.Nodes[behavior.LostNode].Name)
	n.stopDaemons(w)
}

func (n *observedNetwork) returnNode(w *world) {
	w.runIP(n.switchNetns(), "link set %s up", w.Lab.Nodes[behavior.LostNode].Name)
	n.startDaemons(w)
	for _, observers := range n.observers {
		observers[behavior.PodOnNode2].forgetNeighbors()
	}
}
