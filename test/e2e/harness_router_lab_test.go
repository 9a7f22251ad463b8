// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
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
