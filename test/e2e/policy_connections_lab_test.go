// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestFirstPolicyAndOpenConnections checks what the policy guide says about connections that are older than a policy.
func TestFirstPolicyAndOpenConnections(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	pod, outside := w.socketsOf(w.attachMember("default", "db", 0, nil)), w.outsideSockets()
	change := func(spec string, deniesIngress bool) {
		w.apply(policyYAML("p", spec))
		outside.waitForIsolation(pod, deniesIngress)
		w.waitForFlows(0)
	}
	const denyIngress = "{podSelector: {}, policyTypes: [Ingress]}"

	allowed, forbidden, silent := pod.connect(outside, peerPort), outside.connect(pod, guestPort), outside.connect(pod, guestPort)
	change(denyIngress, true)
	w.waitForStall("an allowed connection on which the server sends first", allowed.reversed())
	w.must(allowed.exchange(waitTimeout))
	w.must(forbidden.reversed().exchange(waitTimeout))

	change("{podSelector: {}, policyTypes: [Ingress, Egress]}", true)
	pod.waitForIsolation(outside, true)
	w.waitForStall("a busy connection in quarantine", forbidden)
	w.waitForStall("a silent connection in quarantine", silent.reversed())

	// A policy that restricts nothing is enough to have the connections tracked.
	change("{podSelector: {}, policyTypes: [Egress], egress: [{}]}", false)
	allowed, forbidden = pod.connect(outside, peerPort), outside.connect(pod, guestPort)
	change(denyIngress, true)
	w.must(allowed.reversed().exchange(waitTimeout))
	w.waitForStall("a tracked connection that is now forbidden", forbidden.reversed())
	w.assertRecomputeChangesNothing()
}

// TestFlowsOfReusedAddress checks what the policy guide says about the UDP flows that a protected server had with the
// former holder of an address.
func TestFlowsOfReusedAddress(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	const selectServer, selectFormer = "podSelector: {matchLabels: {app: server}}", "podSelector: {matchLabels: {app: former}}"
	w.apply(policyYAML("server", fmt.Sprintf("{%s, ingress: [{from: [{%s}]}]}", selectServer, selectFormer)))
	w.apply(policyYAML("isolated", "{podSelector: {matchLabels: {app: isolated}}, policyTypes: [Ingress]}"))
	pod := w.podSelecting("server", fmt.Sprintf(`"ips":[%q]`, w.hostPrefix(121)))
	pod.Labels = map[string]string{"app": "server"}
	server := w.socketsOf(w.attachAsMember(pod))
	stream, push := server.listenUDP(peerPort), server.listenUDP(peerPort+1)

	w.withAddressHolder("former", func(h socketHost) {
		client := h.listenUDP(guestPort)
		w.waitForDatagram("the request for the stream", client, stream, true)
		w.waitForDatagram("the stream", stream, client, true)
		w.waitForDatagram("the server's own flow", push, client, true)
	})
	w.withAddressHolder("isolated", func(h socketHost) {
		w.waitForDatagram("the stream at a pod with an ingress policy", stream, h.listenUDP(guestPort), false)
	})
	w.withAddressHolder("open", func(h socketHost) {
		client := h.listenUDP(guestPort)
		w.waitForDatagram("the stream at a pod without a policy", stream, client, true)
		w.waitForDatagram("the server's own flow", push, client, true)
		w.waitForDatagram("an answer on the server's own flow", client, push, true)
		w.apply(policyYAML("server", fmt.Sprintf("{%s, ingress: [{from: [{%s}]}], egress: [{to: [{%[2]s}]}]}", selectServer, selectFormer)))
		w.waitForDatagram("the server's own flow under an egress policy", push, client, false)
		w.waitForDatagram("an answer under an egress policy", client, push, false)
	})
}

// withAddressHolder runs a function while a pod with this name and label exists. All such pods have the same address.
func (w *world) withAddressHolder(name string, do func(socketHost)) {
	w.t.Helper()
	addr := w.hostPrefix(120)
	pod := w.podSelecting(name, fmt.Sprintf(`"ips":[%q]`, addr))
	pod.Labels = map[string]string{"app": name}
	call := w.prepareAdd(pod, w.lan)
	w.assertAddGives(0, call, addr)
	do(socketHost{w, name, call.Netns, addr.Addr()})
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
}
