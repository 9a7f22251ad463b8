// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// These rates are from docs/reference/network-traffic.md.
const probesPerSecond, probesPerIdleMinute = 9, 2

func TestIdleNodesMakeNoRequest(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		a, b := c.healthyPair()
		c.api.locked(func() { b.ofWorkloads = outcome.Passed })
		time.Sleep(time.Second)
		a.takeSent()
		b.takeSent()
		time.Sleep(2 * time.Hour)
		a.checkRate(probesPerIdleMinute, time.Minute)
		b.checkSilent()
		if usage := c.api.takeUsage(); usage.lists+usage.leaseWrites+len(usage.written) > 0 {
			t.Errorf("there were %d reads and %d writes", usage.lists, usage.leaseWrites+len(usage.written))
		}
	})
}

func TestLastingFaultAndRestartsCauseNoWrite(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		a, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold)
		c.api.takeUsage()
		for _, pause := range []time.Duration{time.Second, 8 * time.Second, time.Hour} {
			a.restart()
			b.restart()
			time.Sleep(pause)
		}
		c.checkNoWrites()
		b.Drop(nil)
		b.await(offered, toOfferAgain)
	})
}

func TestNothingHappensWithoutOptIn(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		c.putNAD("lan", "physnet", "example.com/device")
		c.putNAD("impostor", "other", lan)
		a := c.join("a")
		time.Sleep(time.Hour)
		a.checkSilent()
		c.checkNoWrites()
	})
}

func TestCostOfFaultInLargeCluster(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		for i := range 50 {
			c.join(fmt.Sprint(i))
		}
		_, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold)
		if usage := c.api.takeUsage(); len(usage.written) > 1 || usage.leaseWrites > 2*comparisons+2 || usage.listedNodes > 2*pageSize+comparisons {
			t.Errorf("the fault took %d writes of Nodes and %d of Leases, and %d objects were read", len(usage.written), usage.leaseWrites, usage.listedNodes)
		}
	})
}

func (c *simCluster) addSegments(count int) {
	for i := range count {
		name := fmt.Sprint("physnet", i)
		c.putNAD(name, name, noderesource.NameOf(state.Segment{PhysicalNetwork: name}))
	}
}

// TestSharedFaultChangesNoNode runs six of a cluster's nodes, with ten segments.
func TestSharedFaultChangesNoNode(t *testing.T) {
	const (
		running = 6
		window  = 20 * time.Second
	)
	for _, size := range []int{running, 50, 500} {
		for _, isServerDown := range []bool{false, true} {
			simulate(t, 1, func(c *simCluster) {
				c.api.furtherNodes = size - running
				c.addSegments(9)
				for i := range running {
					c.join(fmt.Sprint(i))
				}
				time.Sleep(3 * time.Minute)
				for _, node := range c.api.takeUsage().written {
					if len(node.Labels) > 0 {
						t.Fatalf("node %s has got the labels %v", node.Name, node.Labels)
					}
				}
				c.Gateway.SetPaused(true)
				c.DHCP.SetPaused(isServerDown)
				time.AfterFunc(3*time.Minute, func() { c.setSiteDown(false) })
				var writes, reads float64
				perSecond := float64(size) / running / window.Seconds()
				for range 8 * time.Minute / window {
					time.Sleep(window)
					usage := c.api.takeUsage()
					if len(usage.written) > 0 {
						t.Fatalf("a Node has changed: %+v", usage.written[0].ObjectMeta)
					}
					writes = max(writes, float64(usage.leaseWrites)*perSecond)
					reads = max(reads, float64(usage.lists)*perSecond)
				}
				t.Logf("%d nodes, DHCP server down: %t; at most %.0f writes and %.0f reads a second", size, isServerDown, writes, reads)
				if writes == 0 || math.Round(writes) > clusterRate || reads > 8*clusterRate {
					t.Errorf("want some writes, but at most %d writes and %d reads a second", clusterRate, 8*clusterRate)
				}
			})
		}
	}
}

func TestFaultIsFoundAmong500Nodes(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		c.api.furtherNodes = 498
		_, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold+time.Minute)
		b.Drop(nil)
		b.await(offered, toOfferAgain)
	})
}

func TestFailedUplinkWithManySegments(t *testing.T) {
	const segments = 40
	simulate(t, 1, func(c *simCluster) {
		c.addSegments(segments - 1)
		a := c.join("a")
		b := c.join("b")
		check := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if onA, onB := len(a.object().Status.Allocatable), len(b.object().Status.Allocatable); onA != segments || onB != want {
				t.Errorf("the nodes offer %d and %d resources, want %d and %d", onA, onB, segments, want)
			}
		}
		check(2*time.Minute, segments)
		b.cut()
		check(10*time.Minute, 0)
		b.Drop(nil)
		check(3*time.Minute, segments)
		a.checkRate(probesPerSecond, time.Second)
		b.checkRate(probesPerSecond, time.Second)
	})
}

func TestReplacedGatewayIsPolledDirectly(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, _ := c.healthyPair()
		c.Gateway.SetPaused(true)
		c.AddHost(c.NewMAC(), c.Gateway.Addr())
		time.Sleep(testInterval + time.Minute)
		a.takeSent()
		time.Sleep(testInterval)
		a.checkRate(probesPerIdleMinute, time.Minute)
		c.checkNoWrites()
	})
}

// TestFlappingSiteWithdrawsNothing has the site return and fail again while nodes wait for their reference nodes.
func TestFlappingSiteWithdrawsNothing(t *testing.T) {
	for _, size := range []int{6, 100} {
		for _, up := range []time.Duration{3 * time.Second, 8 * time.Second} {
			t.Run(fmt.Sprintf("%d nodes, up for %v", size, up), func(t *testing.T) { flapSite(t, size, up, nil) })
		}
	}
	t.Run("500 nodes", func(t *testing.T) { flapSite(t, 500, 15*time.Second, nil) })
	// Nodes can't poll a site that answers no ARP probe, just like one that has only IPv6.
	t.Run("500 nodes without polls", func(t *testing.T) {
		flapSite(t, 500, 15*time.Second, func(f simnet.Frame) bool { return ether.Type(f.Bytes) == ether.TypeARP })
	})
}

func flapSite(t *testing.T, size int, up time.Duration, isDropped func(simnet.Frame) bool) {
	const running = 6
	for down := 38 * time.Second; down <= 80*time.Second; down += 14 * time.Second {
		t.Run(down.String(), func(t *testing.T) {
			simulate(t, 1, func(c *simCluster) {
				c.api.furtherNodes = size - running
				for i := range running {
					c.join(fmt.Sprint(i)).Drop(isDropped)
					time.Sleep(8 * time.Second)
				}
				time.Sleep(2 * time.Minute)
				c.api.takeUsage()
				for start := time.Now(); time.Since(start) < 8*time.Minute; {
					c.setSiteDown(true)
					time.Sleep(down)
					c.setSiteDown(false)
					time.Sleep(up)
				}
				c.checkNeverWithheld()
			})
		})
	}
}
