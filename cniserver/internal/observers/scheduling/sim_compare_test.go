// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

func TestNodeWithoutVLANNeverOffers(t *testing.T) {
	simulate(t, 10, func(c *simCluster) {
		c.join("a")
		b := c.join("b")
		b.cut()
		if got := b.await(noderesource.CutOff, time.Minute); got.AnsweredNode != "a" || got.Missed.Addr != c.Gateway.Addr() {
			t.Errorf("the report is %+v, want the reference node a and the gateway", got)
		}
		for _, node := range c.api.takeUsage().written {
			if node.Name == "b" && len(node.Status.Allocatable) > 0 {
				t.Error("node b has offered the resource before its test")
			}
		}
		b.Drop(nil)
		b.await(offered, toOfferAgain)
	})
}

func TestDeadlinesOfFaultAndRepair(t *testing.T) {
	sites := map[string]func(c *simCluster, a, b *simNode){
		"switch":    func(*simCluster, *simNode, *simNode) {},
		"dead DHCP": func(c *simCluster, _, _ *simNode) { time.AfterFunc(time.Minute, func() { c.DHCP.SetPaused(true) }) },
		"no router": func(c *simCluster, _, _ *simNode) { c.Gateway.SetPaused(true) },
	}
	for name, leaf := range simnet.Leaves() {
		sites[name] = func(c *simCluster, a, b *simNode) { c.SuppressARP(leaf, a.Node, b.Node) }
	}
	for name, prepare := range sites {
		t.Run(name, func(t *testing.T) {
			var phase time.Duration
			simulate(t, 12, func(c *simCluster) {
				phase += 7 * time.Second
				a := c.join("a")
				b := c.join("b")
				prepare(c, a, b)
				time.Sleep(10*time.Minute + phase)
				b.cut()
				b.await(noderesource.CutOff, toWithhold)
				a.await(offered, 0)
				time.Sleep(3 * phase)
				b.Drop(nil)
				b.await(offered, toOfferAgain)
			})
		})
	}
}

func TestDeadSiteWithholdsNothing(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		stale := c.join("stale")
		c.healthyPair()
		stale.stop() // Its Node goes on claiming that the gateway answers.
		for _, outage := range []time.Duration{40 * time.Second, time.Minute, 90 * time.Second, time.Hour} {
			c.setSiteDown(false)
			time.Sleep(5 * time.Minute)
			c.setSiteDown(true)
			time.Sleep(outage)
		}
		c.checkNeverWithheld()
		c.join("new").await(offered, 65*time.Second)
	})
}

// TestBusySiteChangesNoNode has a gateway that answers only some of all nodes' probes. The DHCP server is silent, or as busy.
func TestBusySiteChangesNoNode(t *testing.T) {
	for name, test := range map[string]struct{ gatewayPercent, serverPercent int }{
		"a third":         {gatewayPercent: 33},
		"a sixth":         {gatewayPercent: 17},
		"only the server": {serverPercent: 20},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, func(c *simCluster) {
				for i := range 4 {
					c.join(fmt.Sprint(i))
				}
				c.healthyPair()
				random := rand.New(rand.NewPCG(seed.FromEnv(c.t), 0))
				c.Gateway.Discard(func([]byte) bool { return random.IntN(100) >= test.gatewayPercent })
				c.DHCP.Discard(func(frame []byte) bool {
					return ether.Type(frame) == ether.TypeARP || random.IntN(100) >= test.serverPercent
				})
				time.Sleep(2 * time.Hour)
				if written := c.api.takeUsage().written; len(written) > 0 {
					c.t.Fatalf("node %s has changed: %v", written[0].Name, written[0].Annotations)
				}
			})
		})
	}
}

// TestCutOffWithoutGateway has a DHCP server as the only host that answers.
func TestCutOffWithoutGateway(t *testing.T) {
	simulate(t, 2, func(c *simCluster) {
		c.Gateway.SetPaused(true)
		c.DHCP.Discard(func(frame []byte) bool { return ether.Type(frame) == ether.TypeARP })
		_, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, testInterval+toWithhold)
	})
}

func TestStaleReportsDoNotHideReferenceNode(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		var dead []*simNode
		for i := range pageSize + 2 {
			dead = append(dead, c.join(fmt.Sprint(i)))
		}
		_, b := c.healthyPair()
		for _, n := range dead {
			n.stop()
		}
		for _, n := range dead[:len(dead)-1] {
			n.edit(func(node *corev1.Node) { node.Status.Conditions[0].Status = corev1.ConditionUnknown })
		}
		b.cut()
		if got := b.await(noderesource.CutOff, toWithhold+challengeTimeout); got.AnsweredNode != "a" {
			t.Errorf("the reference node is %s, want a", got.AnsweredNode)
		}
	})
}

func TestCutOffLastsWhileReferenceNodeDoes(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		a, b := c.healthyPair()
		b.cut()
		before := b.await(noderesource.CutOff, toWithhold)
		c.setSiteDown(true)
		time.Sleep(10 * time.Minute)
		c.setSiteDown(false)
		third := c.join("third")
		third.await(offered, time.Minute)
		a.edit(func(node *corev1.Node) { node.Status.Conditions = nil })
		time.Sleep(3 * time.Minute)
		if got := b.await(noderesource.CutOff, 0); got.AnsweredNode != "third" || !got.Since.Equal(before.Since) {
			t.Errorf("the report has changed from %+v to %+v, want only the new reference node", before, got)
		}
		third.edit(func(node *corev1.Node) { node.Status.Conditions = nil })
		b.await(offered, 3*time.Minute)
	})
}

func TestPassingFaultsCauseNoWrite(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		_, b := c.healthyPair()
		for i := range 40 {
			b.cut()
			time.Sleep(time.Duration(1+i%30) * time.Second)
			b.Drop(nil)
			time.Sleep(time.Minute)
		}
		c.checkNoWrites()
	})
}

func TestFlappingLinkStaysWithheld(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		_, b := c.healthyPair()
		changes := map[time.Time]bool{}
		for range 20 {
			b.cut()
			time.Sleep(3 * time.Minute)
			changes[b.await(noderesource.CutOff, 0).Since] = true
			b.Drop(nil)
			time.Sleep(2 * time.Minute)
		}
		if len(changes) > 3 {
			t.Errorf("the resource was withdrawn %d times, want at most 3", len(changes))
		}
		b.await(offered, 10*time.Minute)
	})
}

func TestPortThatDropsOnlyProbesOffers(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		_, b := c.healthyPair()
		b.Drop(func(f simnet.Frame) bool { return ether.Type(f.Bytes) == ether.TypeARP })
		time.Sleep(time.Hour)
		c.DHCP.SetPaused(true)
		c.api.locked(func() { b.ofWorkloads = outcome.Passed })
		time.Sleep(time.Hour)
		c.checkNeverWithheld()
	})
}

// moveToOtherRack leaves a node without the gateway and the DHCP server. It returns a host there that keeps asking for an address.
func (n *simNode) moveToOtherRack(asksFor netip.Addr) *simnet.Host {
	c := n.cluster
	n.Drop(c.isFromFirstRack)
	host := c.AddHost(c.NewMAC(), c.NewAddr())
	ctx, cancel := context.WithCancel(c.t.Context())
	var asking sync.WaitGroup
	asking.Go(func() {
		for backoff.Sleep(ctx, 20*time.Second) == nil {
			host.ForgetNeighbors()
			host.Ping(asksFor)
		}
	})
	c.t.Cleanup(func() {
		cancel()
		asking.Wait()
	})
	return host
}

func (c *simCluster) isFromFirstRack(f simnet.Frame) bool {
	source := f.Bytes[6:12]
	return bytes.Equal(source, c.Gateway.MAC) || bytes.Equal(source, c.DHCP.MAC)
}

func TestNodeInOtherRackOffers(t *testing.T) {
	simulate(t, 5, func(c *simCluster) {
		c.join("a")
		b := c.join("b")
		host := b.moveToOtherRack(c.NewAddr())
		if got := b.await(offered, time.Minute+2*toOfferAgain); got.Proof != 0 {
			t.Errorf("an arbitrary host has made the node a reference node: %+v", got)
		}
		time.Sleep(time.Minute)
		c.api.takeUsage()
		time.Sleep(time.Hour)
		b.restart()
		time.Sleep(time.Hour)
		c.checkNoWrites()

		b.cut()
		b.await(noderesource.CutOff, testInterval+toWithhold)
		b.Drop(c.isFromFirstRack)
		b.await(offered, 2*toOfferAgain)

		host.SetPaused(true)
		b.moveToOtherRack(c.NewAddr())
		time.Sleep(time.Hour)
		b.await(offered, 0)
	})
}

func TestNeighborsDoNotHideFault(t *testing.T) {
	for name, prepare := range map[string]func(*simCluster) *simNode{
		"the port only receives": func(c *simCluster) *simNode {
			b := c.join("b")
			b.moveToOtherRack(c.NewAddr())
			b.Drop(func(f simnet.Frame) bool { return f.IsOutgoing })
			return b
		},
		"a neighbor needs the same gateway": func(c *simCluster) *simNode {
			b := c.join("b")
			b.moveToOtherRack(c.NewAddr())
			b.moveToOtherRack(c.Gateway.Addr())
			return b
		},
		"the gateway has answered before": func(c *simCluster) *simNode {
			b := c.join("b")
			b.await(offered, time.Minute)
			b.moveToOtherRack(c.NewAddr())
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(c *simCluster) {
				c.join("a")
				b := prepare(c)
				b.await(noderesource.CutOff, toWithhold)
				c.api.takeUsage()
				time.Sleep(time.Hour)
				c.checkNoWrites()
			})
		})
	}
}

func TestOwnWorkloadsProveNothing(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		a, b := c.healthyPair()
		c.api.locked(func() { a.ownHosts = []netip.Addr{c.Gateway.Addr(), c.DHCP.Addr()} })
		b.cut()
		time.Sleep(time.Hour)
		c.checkNeverWithheld()
	})
}

func TestOutageOfAPIDecidesNothing(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		_, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold)
		c.api.takeUsage()
		c.api.locked(func() { c.api.isDown = true })
		time.Sleep(10 * time.Minute)
		c.api.locked(func() { c.api.isDown = false })
		time.Sleep(10 * time.Minute)
		c.checkNoWrites()
	})
}

func TestAnsweredWorkloadOverrulesProbes(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		c.join("a")
		b := c.join("b")
		b.cut()
		b.await(noderesource.CutOff, time.Minute)
		time.Sleep(time.Hour)
		c.api.locked(func() { b.ofWorkloads = outcome.Passed })
		b.await(offered, toOfferAgain)
	})
}
