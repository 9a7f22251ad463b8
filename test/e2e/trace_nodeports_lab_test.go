//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestTraceNamesNodePorts gives the bridge OVN-Kubernetes' flows for two node ports, and those for Geneve and an external
// IP, which take nothing from a pod (pkg/node/gateway_shared_intf.go and bridgeconfig/bridgeflows.go in its source).
func TestTraceNamesNodePorts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	pod := w.podSelecting("web", `"namespace":"default"`)
	w.must(w.PutPod(pod))
	netns := w.addNetns("web")
	add := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, add)
	for _, flow := range []string{
		"priority=110,in_port=phys0,tcp,tp_dst=30080,actions=LOCAL",
		"priority=110,in_port=phys0,tcp6,tp_dst=30080,actions=LOCAL",
		"priority=110,in_port=phys0,udp,tp_dst=30053,actions=LOCAL",
		"priority=110,in_port=phys0,tcp,nw_dst=192.0.2.1,tp_dst=80,actions=LOCAL",
		"priority=200,in_port=phys0,udp,udp_dst=6081,actions=NORMAL",
		"priority=200,in_port=LOCAL,udp,udp_dst=6081,actions=output:phys0",
	} {
		w.runOnNode(0, "ovs-ofctl", "add-flow", "br-ex", flow)
	}
	args := append(w.traceArgs(pod, 0), "--packet")
	w.waitForReport(0, args, "can't reach 30053/UDP, 30080/TCP: a flow on bridge br-ex", "no TCP or UDP socket")

	var listener net.Listener
	w.must(ns.WithNetNSPath(w.Lab.NetnsPath(netns), func(ns.NetNS) (err error) {
		listener, err = net.Listen("tcp", ":30080")
		return err
	}))
	defer listener.Close()
	w.waitForReport(0, args, "node ports", "the pod listens, but outside hosts can't reach 30080/TCP:", "NodePort Service")
}
