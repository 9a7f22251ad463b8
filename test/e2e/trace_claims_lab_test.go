// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestTraceClaimsOnlyWhatItKnows has drops that trace could overlook, or for which it could give the wrong advice.
func TestTraceClaimsOnlyWhatItKnows(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	mayRoute := func(pod *corev1.Pod) {
		pod.Spec.Containers = []corev1.Container{{Name: "c", Image: "c", SecurityContext: &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}}}}
	}
	client := w.startRouterPod("client")
	router := w.startRouterPod("router", mayRoute)
	w.runIn("sandbox-client", "ip", "route", "add", "10.9.0.0/24", "via", router.addr.String())
	w.pingInBackground("sandbox-client", "10.9.0.1")
	use := func(name, addr, peer string) *corev1.Pod {
		m := w.startRouterPod(name)
		w.runIn("sandbox-"+name, "ip", "address", "add", addr, "dev", "net1")
		w.pingInBackground("sandbox-"+name, "-I", netip.MustParsePrefix(addr).Addr().String(), peer)
		return m.pod
	}

	w.runSubtest("a router has just started", func(w *world) {
		w.eventually(func() string {
			out := w.runReport(0, w.traceArgs(router.pod, 0)...)
			if !strings.Contains(out, "not known yet") && !strings.Contains(out, "their sender may have a wrong route") {
				return out
			}
			return ""
		})
	})
	linkLocal := use("linklocal", "169.254.77.1/30", "169.254.77.2")
	thief := use("thief", client.addr.String()+"/32", "10.1.192.1")
	honest := use("honest", "10.1.192.20/32", "10.1.192.1")
	w.runSubtest("a grant would be refused", func(w *world) {
		if out := w.waitForReport(0, w.traceArgs(thief, 0), "no range or privilege would admit", "in use by pod default/client"); strings.Contains(out, "kind: NetworkGrant") {
			w.t.Errorf("trace proposes another pod's address:\n%s", out)
		}
		w.waitForReport(0, w.traceArgs(honest, 0), "kind: NetworkGrant", "addresses: 10.1.192.20")
	})
	w.runSubtest("link-local peers", func(w *world) {
		w.waitForReport(0, w.traceArgs(linkLocal, 0), "169.254.77.1", "portSecurity: Audit")
		w.waitForReport(0, w.problemsArgs(), "169.254.77.1")
	})
	w.runSubtest("another pod's wrong route", func(w *world) {
		w.waitForReport(0, w.traceArgs(router.pod, 0), "their sender may have a wrong route", "correct the route of the host")
	})
}
