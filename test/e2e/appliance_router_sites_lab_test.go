//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"net/netip"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteRouter checks routed prefixes, and the Events without them, for each kind of attachment.
func TestSiteRouter(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2},
		ControllerArgs: []string{"--static-ranges", "[{network: lan, routedPrefixes: [0.0.0.0/0], subnet: 10.1.192.0/24, namespaces: [default]}]"},
	})
	observer := w.attachMember("default", "observer", 1, nil).station
	onLink := []string{w.Lab.Phys.Gateway.String(), w.Lab.Phys.Host(77).String()}

	// The Event about arriving packets takes longest, so these are sent during the other cases.
	receiver := w.startRouterPod("receiver", netAdmin)
	w.must(w.Lab.InPhys(t.Context(), "ip", "route", "add", "203.0.113.0/24", "via", receiver.addr.String()).Run())
	w.startPings(physicalNetwork, netip.MustParseAddr("203.0.113.1"))

	w.assertForwardsOnly(w.startRouterPod("granted", asksForPrivileges).station, observer, routedSource, onLink...)
	sender := w.startRouterPod("sender", netAdmin)
	w.must(w.StopNode(0, syscall.SIGKILL)) // the next daemon must watch the pod too
	w.must(w.StartNode(t.Context(), 0))
	w.waitForForwardingEvent(sender.pod, sender.station, observer)

	w.testRouterWithOpenPortAndMigration(observer, onLink)
	w.testAnsweredRouters(observer, onLink)
	w.waitForPodEvent(receiver.pod, podevent.ForwardedTrafficDropped, "packets that are sent to this interface for other addresses")
}

// TestSiteRouterOnLayer2 checks that a router can't send from the subnet of the uplink, although no grant names it.
func TestSiteRouterOnLayer2(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	o := site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}}
	applyOverlayOptions(&o)
	addStaticRanges(&o, "\n- {network: lan, routedPrefixes: [0.0.0.0/0], subnet: 10.50.0.0/24, namespaces: [default]}")
	w := newWorld(t, o)
	pod := w.podWithStaticAddresses("default", "observer", 1, "10.50.0.11", "")
	observer := w.attachAsStation(pod)
	router := w.startRouterPod("router", asksForPrivileges, func(pod *corev1.Pod) { requestStaticAddresses(pod.Annotations, []string{"10.50.0.10"}, nil) })
	w.assertForwardsOnly(router.station, observer.station, routedSource, "10.50.0.1", "10.50.0.77", w.Lab.Phys.Host(77).String())
}

func netAdmin(pod *corev1.Pod) {
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}}
}

// waitForForwardingEvent has a pod without a grant forward packets until it has the Event. None of them may arrive.
func (w *world) waitForForwardingEvent(pod *corev1.Pod, from, to *station) {
	w.t.Helper()
	packet := udpFrame(to.mac, from.mac, netip.MustParseAddr(routedSource), to.addr, [2]uint16{9, 9}, "without a grant")
	w.waitForEventIn(pod.Name, podevent.ForwardedTrafficDropped, "it sent packets from "+routedSource, func() eventList {
		w.send(from, to.mac, packet)
		return w.podEvents(pod)
	})
	w.exchangeMarker(from, to, func(frame []byte) {
		if bytes.HasSuffix(frame, []byte("without a grant")) {
			w.t.Errorf("a packet that %s has forwarded without a grant has arrived", pod.Name)
		}
	})
}

// waitForForwarded waits until a router's packet from routedSource arrives.
func (w *world) waitForForwarded(from, to *station, text string) {
	w.t.Helper()
	packet := udpFrame(to.mac, from.mac, netip.MustParseAddr(routedSource), to.addr, [2]uint16{9, 9}, text)
	send := func() { w.send(from, to.mac, packet) }
	if !w.waitForMarker(to, send, func(frame []byte) bool { return bytes.Equal(frame, packet) }, func([]byte) {}) {
		w.t.Fatalf("%s, no forwarded packet arrives", text)
	}
}

// launchRouter starts a VM on the first node. Its guest is still off.
func (w *world) launchRouter(name, appliance string) *launcherPod {
	w.t.Helper()
	m := w.machineOnLAN(name)
	m.Annotations = map[string]string{selection.ApplianceAnnotation: appliance}
	node := worldNode{w, 0}
	return node.launch(m, m.Start(node.name()))
}

func (w *world) testRouterWithOpenPortAndMigration(observer *station, onLink []string) {
	w.t.Helper()
	source := w.launchRouter("moving", "true")
	nic := source.nics["nic1"]
	guest := w.addGuest(nic)
	w.must(guest.LinkUp(w.t.Context()))
	router := w.openStation(guest.Netns, "eth0", nic.mac, nic.addr.Addr())
	w.waitForForwarded(router, observer, "while the port is open")
	if e, _ := w.entry(source.pod, "default/lan"); e.DHCP.State != podnet.StateOpen {
		w.t.Fatalf("the port is %s before the guest has a lease", e.DHCP.State)
	}
	w.must(guest.Start(w.t.Context()))
	w.waitForDHCPEvent(guest, nic.addr, "bound", 1)
	w.waitForGuestOnline(guest)
	w.assertForwardsOnly(router, observer, routedSource, onLink...)

	target := source.handOver(guest, "nic1", source.launchTarget(worldNode{w, 1}))
	router = w.openStation(guest.Netns, "eth0", nic.mac, nic.addr.Addr())
	w.waitForForwarded(router, observer, "after the migration")
	w.assertForwardsOnly(router, observer, routedSource, onLink...)
	w.assertNoEvent(target.pod, podevent.ForwardedTrafficDropped)
}

// testAnsweredRouters checks guests that OVN answers, whose sources the node filters too.
func (w *world) testAnsweredRouters(observer *station, onLink []string) {
	w.t.Helper()
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	boot := func(name, appliance string) (*corev1.Pod, *station) {
		l := w.launchRouter(name, appliance)
		nic := l.nics["nic1"]
		return l.pod, w.openStation(l.boot("nic1").Netns, "eth0", nic.mac, nic.addr.Addr())
	}
	_, router := boot("answered", "true")
	w.assertForwardsOnly(router, observer, routedSource, onLink...)
	pod, router := boot("answered-ungranted", "false")
	w.waitForForwardingEvent(pod, router, observer)
}
