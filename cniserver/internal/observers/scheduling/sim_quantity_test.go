// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// bind adds pods that request one unit each.
func (n *simNode) bind(count int, phase corev1.PodPhase) {
	container := corev1.Container{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{lan: resource.MustParse("1")}}}
	pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: n.name, Containers: []corev1.Container{container}}, Status: corev1.PodStatus{Phase: phase}}
	for range count {
		n.cluster.api.locked(func() { n.cluster.api.pods = append(n.cluster.api.pods, pod) })
	}
}

func (n *simNode) checkQuantity(after time.Duration, want int64) {
	n.cluster.t.Helper()
	time.Sleep(after)
	if got := n.await(offered, 0).Quantity; got != want {
		n.cluster.t.Errorf("node %s offers %d, want %d", n.name, got, want)
	}
}

func TestQuantityCoversRunningPods(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, _ := c.healthyPair()
		a.bind(40, corev1.PodRunning)
		a.bind(5, corev1.PodSucceeded)
		a.setRoom(portlimit.Room{Capacity: 30})
		a.checkQuantity(5*time.Second, 40)
		if writes := len(c.api.takeUsage().written); writes != 1 {
			t.Errorf("the new quantity took %d writes", writes)
		}
		a.bind(1, corev1.PodPending) // The scheduler and the kubelet had not seen the smaller quantity yet.
		a.checkQuantity(15*time.Second, 41)

		a.setRoom(portlimit.Room{Capacity: 30, IsFull: true})
		a.await(noderesource.Full, 5*time.Second)
		a.bind(2, corev1.PodRunning) // Pods that name their node are admitted while the resource is missing.
		a.setRoom(portlimit.Room{Capacity: 30})
		a.checkQuantity(5*time.Second, 43)

		time.Sleep(time.Minute)
		c.api.locked(func() { c.api.pods = nil })
		a.checkQuantity(excessInterval, 30)

		a.edit(func(node *corev1.Node) { node.Status.Allocatable[lan] = resource.Quantity{} })
		a.checkQuantity(5*time.Second, 30)
	})
}

// TestUsedUpResourceStaysListed checks what cluster-autoscaler needs of the Node that it copies.
func TestUsedUpResourceStaysListed(t *testing.T) {
	for requesting, want := range map[int]int64{232: 232, 231: 0} {
		simulate(t, 1, func(c *simCluster) {
			a, _ := c.healthyPair()
			a.bind(requesting, corev1.PodRunning)
			a.setRoom(portlimit.Room{Capacity: 232, IsFull: true})
			a.checkAllocatable(5*time.Second, want)
			c.api.takeUsage()
			a.restart()
			a.checkAllocatable(time.Hour, want)
			c.checkNoWrites()
			c.api.locked(func() { c.api.pods = c.api.pods[1:] }) // A pod without a request has taken the port.
			a.checkAllocatable(excessInterval+roomInterval, 0)
		})
	}
}

// bindWithInitContainer adds a pod whose init container has the request.
func (n *simNode) bindWithInitContainer(quantity string) {
	container := corev1.Container{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{lan: resource.MustParse(quantity)}}}
	pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: n.name, InitContainers: []corev1.Container{container}}}
	n.cluster.api.locked(func() { n.cluster.api.pods = append(n.cluster.api.pods, pod) })
}

// checkAllocatable takes 0 for a missing resource, and ignores the node's report.
func (n *simNode) checkAllocatable(after time.Duration, want int64) {
	n.cluster.t.Helper()
	time.Sleep(after)
	if got, exists := n.object().Status.Allocatable[lan]; got.Value() != want || exists != (want > 0) {
		n.cluster.t.Errorf("node %s has %v, want %d", n.name, amountsOf(n.object().Status.Allocatable), want)
	}
}

func TestOldKubeletKeepsResourceOfInitContainer(t *testing.T) {
	for kubelet, want := range map[string]int64{"v1.30.14+k3s1": 41, "v1.31.0": 0} {
		simulate(t, 1, func(c *simCluster) {
			a, _ := c.healthyPair()
			a.edit(func(node *corev1.Node) { node.Status.NodeInfo.KubeletVersion = kubelet })
			time.Sleep(time.Minute)
			a.bind(40, corev1.PodRunning)
			a.bindWithInitContainer("1")
			a.setRoom(portlimit.Room{Capacity: 232, IsFull: true})
			a.checkAllocatable(5*time.Second, want)
			a.restart()
			a.checkAllocatable(time.Minute, want)
			c.api.locked(func() { c.api.pods = c.api.pods[:40] })
			a.checkAllocatable(excessInterval, 0)
		})
	}
}

func TestHugeRequestIsNotOffered(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, _ := c.healthyPair()
		a.setRoom(portlimit.Room{Capacity: 30, IsFull: true})
		a.await(noderesource.Full, 5*time.Second)
		a.bindWithInitContainer("9P")
		a.bindWithInitContainer("9P")
		a.setRoom(portlimit.Room{Capacity: 30})
		a.checkAllocatable(time.Minute, 0)
		c.api.locked(func() { c.api.pods = nil })
		a.checkQuantity(excessInterval, 30)
	})
}

func TestBridgeMapping(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, _ := c.healthyPair()
		a.setRoom(portlimit.Room{})
		time.Sleep(20 * time.Second)
		a.setRoom(portlimit.Room{Capacity: 232})
		time.Sleep(time.Minute)
		c.checkNoWrites()
		a.setRoom(portlimit.Room{})
		a.await(noderesource.NoMapping, 40*time.Second)
		a.setRoom(portlimit.Room{Capacity: 232})
		a.await(offered, 15*time.Second)
	})
}

func TestOptOutLeavesNothing(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, b := c.healthyPair()
		b.stop()
		c.api.locked(func() { c.api.nads["lan"] = nil })
		b.restart()
		time.Sleep(10 * time.Second)
		for _, n := range []*simNode{a, b} {
			if node := n.object(); len(node.Labels)+len(node.Annotations)+len(node.Status.Capacity)+len(node.Status.Allocatable) > 0 {
				t.Errorf("something is left on %v", node)
			}
			if lease := n.lease(); lease != nil {
				t.Errorf("the Lease %s is left", lease.Name)
			}
			n.takeSent()
			time.Sleep(time.Hour)
			n.checkSilent()
		}
	})
}

func TestNodeWithoutProbesOffers(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		_, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold)
		b.noProbes = true
		b.restart()
		b.takeSent()
		b.checkQuantity(time.Minute, 232)
		b.checkSilent()
	})
}

func TestLayer2IsNotProbed(t *testing.T) {
	const overlay = "ovn-dhcp-ipam.io/lan.layer2"
	simulate(t, 1, func(c *simCluster) {
		c.putNADWith("lan", overlay, `"topology": "layer2", "subnets": "10.50.0.0/24", "physicalNetworkName": "physnet",
			"ipam": {"type": "dhcp", "relay": {"server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": ["b"]}}`)
		a := c.join("a")
		time.Sleep(10 * time.Second)
		if got := noderesource.OfferOf(a.object(), overlay); got.Quantity != 232 {
			t.Errorf("the node shows %+v", got)
		}
		a.checkSilent()
	})
}
