//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// worldNode is a node of a world.
type worldNode struct {
	*world
	node int
}

func (h worldNode) name() string { return h.Lab.Nodes[h.node].Name }

// attachTarget creates the pod that a VM is to migrate to, as KubeVirt does, and attaches it to the network. name is
// the name of the pod's network namespace.
func (h worldNode) attachTarget(v *vm, name string) *vm {
	h.t.Helper()
	pod := v.machine.Target(v.pod.Spec.NodeName, h.name())
	h.must(h.PutPod(pod))
	to := &vm{machine: v.machine, pod: pod, node: h.node, netns: h.addNetns(name)}
	to.call = h.Attach("ADD", pod, h.lan, to.netns)
	to.mac, to.addr = resultAddresses(h.t, h.callCNI(h.node, to.call))
	if to.mac.String() != v.mac.String() || to.addr != v.addr {
		h.t.Fatalf("the target has %s and %s, the source %s and %s", to.mac, to.addr, v.mac, v.addr)
	}
	return to
}

// deleteLauncher ends and deletes a VM's pod, as KubeVirt does with the source of a
// migration and with a failed target.
func (h worldNode) deleteLauncher(v *vm, phase corev1.PodPhase) {
	h.t.Helper()
	h.must(h.ChangePod(v.pod.Namespace, v.pod.Name, func(pod *corev1.Pod) { pod.Status.Phase = phase }))
	v.call.Command = "DEL"
	h.callCNI(h.node, v.call)
	h.must(h.Delete("pod", v.pod.Namespace, v.pod.Name))
}

// markMigrationCompleted marks a migration as completed, as KubeVirt does.
func (h worldNode) markMigrationCompleted(v *vm) {
	h.t.Helper()
	h.must(h.ChangePod(v.pod.Namespace, v.pod.Name, func(pod *corev1.Pod) {
		kubevirt.MarkTargetReady(pod)
		kubevirt.MarkRunning(pod)
	}))
}

// watchMACStaysAway watches the physical network's forwarding table. check stops watching, and asserts that the network
// has never learned the MAC address on this node's port, not even for a moment.
func (h worldNode) watchMACStaysAway(mac net.HardwareAddr) (check func()) {
	h.t.Helper()
	var port *net.Interface
	var changes *nl.NetlinkSocket
	h.must(ns.WithNetNSPath(h.Lab.PhysNetns(), func(ns.NetNS) (err error) {
		if port, err = net.InterfaceByName(h.name()); err == nil {
			changes, err = nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_NEIGH)
		}
		return err
	}))
	h.must(changes.SetReceiveTimeout(&unix.Timeval{Usec: 100_000}))
	return func() {
		h.t.Helper()
		defer changes.Close()
		for {
			messages, _, err := changes.Receive()
			if errors.Is(err, unix.EAGAIN) {
				return
			}
			h.must(err)
			for _, m := range messages {
				n, err := netlink.NeighDeserialize(m.Data)
				h.must(err)
				if m.Header.Type == unix.RTM_NEWNEIGH && n.Family == unix.AF_BRIDGE && n.LinkIndex == port.Index && bytes.Equal(n.HardwareAddr, mac) {
					h.t.Errorf("the physical network has learned %s behind %s too early", mac, h.name())
				}
			}
		}
	}
}

// waitForMACLearned waits until the physical network has learned a MAC address on this node's port.
func (h worldNode) waitForMACLearned(mac net.HardwareAddr) {
	h.t.Helper()
	h.eventually(func() string {
		if at := h.nodeOfMAC(mac); at != h.name() {
			return fmt.Sprintf("the physical network has %s behind %q, not %s", mac, at, h.name())
		}
		return ""
	})
}

// forSubtest returns a copy of h that reports failures to a subtest.
func (h worldNode) forSubtest(t *testing.T) worldNode {
	w := *h.world
	w.t = t
	return worldNode{&w, h.node}
}

// migrate migrates a guest to another node, and returns the pod that the guest is in then.
func migrate(g *lab.Guest, v *vm, from, to worldNode, name string) *vm {
	to.t.Helper()
	target := moveGuest(g, v, from, to, name)
	to.markMigrationCompleted(target)
	from.deleteLauncher(v, corev1.PodSucceeded)
	return target
}

// moveGuest is the part of a migration before KubeVirt marks it as completed. It returns the target pod.
func moveGuest(g *lab.Guest, v *vm, from, to worldNode, name string) *vm {
	to.t.Helper()
	check := to.watchMACStaysAway(v.mac)
	target := to.attachTarget(v, name)
	m, err := g.PrepareMigration(to.t.Context(), to.Lab, target.netns, target.call.IfName)
	to.must(err)
	check()
	if at := to.nodeOfMAC(v.mac); at != from.name() {
		to.t.Errorf("before the migration to %s the physical network has the guest behind %q", to.name(), at)
	}
	began := time.Now()
	announced, err := m.Move()
	to.must(err)
	to.waitForMACLearned(v.mac)
	to.t.Logf("migration to %s: the physical network has learned it after %v", to.name(), time.Since(began).Round(time.Millisecond))
	<-announced
	return target
}

func startTwoNodes(t *testing.T) (worldNode, worldNode) {
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	return worldNode{w, 0}, worldNode{w, 1}
}

// runCases runs cases, one after the other, on the same two nodes.
func runCases(t *testing.T, nodes func(*testing.T) (worldNode, worldNode), cases map[string]func(a, b worldNode)) {
	t.Parallel()
	a, b := nodes(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(a.forSubtest(t), b.forSubtest(t)) })
	}
}

// skipMigrationCheck annotates a target pod as the message of a refusal says.
func (w *world) skipMigrationCheck(target *vm) {
	w.t.Helper()
	w.must(w.ChangePod(target.pod.Namespace, target.pod.Name, func(pod *corev1.Pod) { pod.Annotations["ovn-dhcp-ipam/skip-migration-check"] = "true" }))
}

// putAnsweredNAD creates a NAD of a network on which the node keeps leases, and would release them at a DEL.
func (w *world) putAnsweredNAD(namespace, name, network string) site.Network {
	return w.putFurtherNAD(namespace, name, map[string]any{"name": network, "ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
}
