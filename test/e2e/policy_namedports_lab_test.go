// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNamedPorts checks that a policy resolves the name of a port for each destination pod. The port "http" is TCP 80 in
// the pod a, TCP 81 in a sidecar of the pod b, and UDP 80 in the pod c.
func TestNamedPorts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	a, b, c := w.Pod("default", "a", 0, "uid-a"), w.Pod("default", "b", 1, "uid-b"), w.Pod("default", "c", 1, "uid-c")
	a.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "http", ContainerPort: 80}}
	b.Labels = map[string]string{"app": "b"}
	b.Spec.InitContainers = []corev1.Container{{
		Name: "proxy", Image: "proxy", RestartPolicy: new(corev1.ContainerRestartPolicyAlways),
		Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: 81}},
	}}
	c.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "http", ContainerPort: 80, Protocol: corev1.ProtocolUDP}}

	w.apply(policyYAML("p", "{podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: client}}}], ports: [{port: http}, {port: 82}]}]}"))
	stations := map[string]*station{"client": w.attachMember("default", "client", 0, map[string]string{"app": "client"}).station}
	for _, pod := range []*corev1.Pod{a, b, c} {
		stations[pod.Name] = w.attachAsMember(pod).station
	}
	w.waitForTraffic("ingress", stations, map[string]bool{
		"client>a tcp/80": true, "client>a tcp/81": false, "client>b tcp/81": true, "client>b tcp/80": false,
		"client>c tcp/80": false, "client>c udp/80": false, "client>c tcp/82": true, "b>a tcp/80": false})

	// The controller now gets the pods from a list, which it decodes in another way than the events of a watch.
	w.must(w.StopController(0, syscall.SIGTERM))
	w.must(w.StartController())
	allowEgressTo := func(peers string) {
		w.apply(policyYAML("p", "{podSelector: {matchLabels: {app: client}}, policyTypes: [Egress], "+
			"egress: [{to: ["+peers+"], ports: [{port: http}, {protocol: UDP, port: http}]}]}"))
	}
	allowEgressTo("")
	w.waitForTraffic("egress without peers", stations, map[string]bool{
		"client>a tcp/80": true, "client>a tcp/81": false, "client>a udp/80": false,
		"client>b tcp/81": true, "client>b tcp/80": false, "client>c udp/80": true, "client>c tcp/80": false})
	allowEgressTo("{podSelector: {matchLabels: {app: b}}}")
	w.waitForTraffic("egress to pods", stations, map[string]bool{
		"client>b tcp/81": true, "client>b tcp/80": false, "client>a tcp/80": false, "client>c udp/80": false})
	allowEgressTo(fmt.Sprintf("{ipBlock: {cidr: %s, except: [%s/32]}}", w.Lab.Phys.Subnet, stations["b"].addr))
	w.waitForTraffic("egress to a block", stations, map[string]bool{
		"client>a tcp/80": true, "client>c udp/80": true, "client>c tcp/80": false, "client>b tcp/81": false})
	w.assertRecomputeChangesNothing()
	w.assertMatchesParsed()
}
