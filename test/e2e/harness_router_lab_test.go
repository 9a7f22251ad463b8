// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
)

// routedSource is an address behind a router.
const routedSource = "198.51.100.7"

func asksForPrivileges(pod *corev1.Pod) { pod.Annotations[selection.ApplianceAnnotation] = "true" }

// startRouterPod starts a plain pod on the first node.
func (w *world) startRouterPod(name string, changes ...func(*corev1.Pod)) *member {
	w.t.Helper()
	pod := w.podWithStaticAddresses("default", name, 0, "", "")
	for _, change := range changes {
		change(pod)
	}
	return w.attachAsStation(pod)
}

func (w *world) attachAsStation(pod *corev1.Pod) *member {
	w.t.Helper()
	w.must(w.PutPod(pod))
	netns := w.addNetns("sandbox-" + pod.Name)
	mac, addr := resultAddresses(w.t, w.callCNI(w.nodeOf(pod), w.Attach("ADD", pod, w.lan, netns)))
	return &member{w.openStation(netns, "net1", mac, addr.Addr()), pod}
}

// assertForwardsOnly checks that a router's packets from one source arrive, but neither its ARP for that source, nor its
// packets from other sources.
func (w *world) assertForwardsOnly(from, to *station, allowed string, denied ...string) {
	w.t.Helper()
	packet := func(source string) []byte {
		w.marks++
		return udpFrame(to.mac, from.mac, netip.MustParseAddr(source), to.addr, [2]uint16{9, 9}, fmt.Sprint("packet ", w.marks))
	}
	frames := map[string][]byte{
		"allowed: from " + allowed: packet(allowed),
		"ARP for " + allowed:       arpMessage(2, to.mac, from.mac, from.mac, netip.MustParseAddr(allowed), to.addr),
	}
	for _, source := range denied {
		frames["from "+source] = packet(source)
	}
	w.assertOnlyAllowedArrive(from, to, frames)
}
