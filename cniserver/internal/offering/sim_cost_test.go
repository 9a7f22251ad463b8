// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

// These rates are from docs/getting-started/network-team.md.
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
		if usage := c.api.takeUsage(); usage.lists+len(usage.written) > 0 {
			t.Errorf("there were %d reads and %d writes", usage.lists, len(usage.written))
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
		if usage := c.api.takeUsage(); len(usage.written) > 4 || usage.listedNodes > 2*pageSize {
			t.Errorf("the fault took %d writes, and %d Nodes were read", len(usage.written), usage.listedNodes)
		}
	})
}

func TestFailedUplinkWithManySegments(t *testing.T) {
	const segments = 40
	simulate(t, 1, func(c *simCluster) {
		for i := range segments - 1 {
			name := fmt.Sprint("physnet", i)
			c.putNAD(name, name, noderesource.NameOf(state.Segment{PhysicalNetwork: name}))
		}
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
