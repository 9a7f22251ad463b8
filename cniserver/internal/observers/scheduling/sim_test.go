// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

const (
	lan     corev1.ResourceName = "ovn-dhcp-ipam.io/physnet.untagged"
	offered noderesource.Reason = ""
	// These deadlines are from docs/guides/scheduling.md.
	toWithhold, toOfferAgain = 150 * time.Second, 2 * time.Minute
)

// simCluster is a simulated segment with nodes on which only an Offerer runs.
type simCluster struct {
	*simnet.Segment
	t   *testing.T
	api *simAPI
}

type simNode struct {
	*simnet.Node
	cluster  *simCluster
	name     string
	noProbes bool
	stop     func()

	// The API's lock guards these. room is zero without a bridge mapping.
	room        portlimit.Room
	ofWorkloads outcome.Result
	ownHosts    []netip.Addr
	faultSince  time.Time
}

// simulate plays a scenario with several seeds. The cluster has a NAD that names lan.
func simulate(t *testing.T, seeds int, scenario func(*simCluster)) {
	first := seed.FromEnv(t)
	for i := range uint64(seed.Count(seeds)) {
		synctest.Test(t, func(t *testing.T) {
			api := &simAPI{nodes: map[string]*corev1.Node{}, leases: map[string]*coordinationv1.Lease{}, nads: map[string]*unstructured.Unstructured{}}
			c := &simCluster{Segment: simnet.New(first+i, simnet.Noise{FrameDelay: 10 * time.Millisecond}), t: t, api: api}
			c.putNAD("lan", "physnet", lan)
			scenario(c)
		})
	}
}

func (c *simCluster) putNAD(name, physicalNetwork string, resource corev1.ResourceName) {
	c.putNADWith(name, resource, fmt.Sprintf(`"topology": "localnet", "physicalNetworkName": %q, "ipam": {"type": "dhcp"}`, physicalNetwork))
}

func (c *simCluster) putNADWith(name string, resource corev1.ResourceName, settings string) {
	config := fmt.Sprintf(`{"cniVersion": "1.0.0", "type": "ovn-dhcp", "name": %q, "netAttachDefName": "ns/%[1]s", %s}`, name, settings)
	nad := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"config": config}}}
	nad.SetNamespace("ns")
	nad.SetName(name)
	nad.SetAnnotations(map[string]string{noderesource.NADAnnotation: string(resource)})
	c.api.locked(func() { c.api.nads[name] = nad })
}

// join adds a node, and starts its daemon.
func (c *simCluster) join(name string) *simNode {
	n := &simNode{Node: c.AddNode(name), cluster: c, name: name, room: portlimit.Room{Capacity: 232}, stop: func() {}}
	node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}
	node.Name = name
	c.api.locked(func() { c.api.nodes[name] = node })
	c.t.Cleanup(func() { n.stop() })
	n.restart()
	return n
}

// healthyPair returns two nodes that have offered the resource for a while.
func (c *simCluster) healthyPair() (a, b *simNode) {
	c.t.Helper()
	a = c.join("a")
	b = c.join("b")
	a.await(offered, 20*time.Second)
	b.await(offered, time.Second+writePause)
	time.Sleep(2 * time.Minute)
	c.api.takeUsage()
	return a, b
}

func (c *simCluster) setSiteDown(isDown bool) {
	c.Gateway.SetPaused(isDown)
	c.DHCP.SetPaused(isDown)
}

func (c *simCluster) checkNoWrites() {
	c.t.Helper()
	usage := c.api.takeUsage()
	if usage.leaseWrites > 0 {
		c.t.Errorf("there were %d writes of Leases", usage.leaseWrites)
	}
	if written := usage.written; len(written) > 0 {
		c.t.Errorf("there were %d writes, the first to %s: %v", len(written), written[0].Name, written[0].Annotations)
	}
}

// checkNeverWithheld looks at the writes since the last takeUsage.
func (c *simCluster) checkNeverWithheld() {
	c.t.Helper()
	for _, node := range c.api.takeUsage().written {
		if offer := noderesource.OfferOf(node, lan); offer.Quantity == 0 {
			c.t.Fatalf("node %s has withheld the resource: %+v", node.Name, offer)
		}
	}
}

func (n *simNode) restart() {
	n.stop()
	o := New(Config{
		Node: n.name, ClusterID: "cluster", PluginType: "ovn-dhcp", NoProbes: n.noProbes, ClusterSize: n.cluster.api.size,
		API: n.cluster.api, Rooms: n.rooms, FaultSince: n.fault, Prober: probe.New(n.Links()), Workloads: n, Log: slog.New(slog.DiscardHandler),
	})
	budget, err := framebudget.New(0, nil)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(framebudget.NewContext(n.cluster.t.Context(), budget))
	var running sync.WaitGroup
	running.Go(func() { _ = o.Run(ctx) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
}

func (n *simNode) rooms(_ context.Context, networks map[state.Segment][]string) (map[state.Segment]portlimit.Room, error) {
	rooms := map[state.Segment]portlimit.Room{}
	n.cluster.api.locked(func() {
		for on := range networks {
			if n.room.Capacity > 0 {
				rooms[on] = n.room
			}
		}
	})
	return rooms, nil
}

func (n *simNode) fault() (since time.Time) {
	n.cluster.api.locked(func() { since = n.faultSince })
	return since
}

func (n *simNode) setFault(since time.Time) { n.cluster.api.locked(func() { n.faultSince = since }) }

func (n *simNode) Summary(state.Segment) (result outcome.Result, _ probe.Neighbor) {
	n.cluster.api.locked(func() { result = n.ofWorkloads })
	return result, probe.Neighbor{}
}

func (n *simNode) IsOwnWorkload(_ state.Segment, host probe.Neighbor) (isOwn bool) {
	n.cluster.api.locked(func() { isOwn = slices.Contains(n.ownHosts, host.Addr) })
	return isOwn
}

func (n *simNode) setRoom(room portlimit.Room) { n.cluster.api.locked(func() { n.room = room }) }

func (n *simNode) cut() { n.Drop(func(simnet.Frame) bool { return true }) }

func (n *simNode) object() (node *corev1.Node) {
	n.cluster.api.locked(func() { node = n.cluster.api.nodes[n.name] })
	return node
}

func (n *simNode) lease() (lease *coordinationv1.Lease) {
	n.cluster.api.locked(func() { lease = n.cluster.api.leases[noderesource.LeasePrefix+n.name] })
	return lease
}

// edit changes the Node as another program would.
func (n *simNode) edit(change func(*corev1.Node)) {
	n.cluster.api.locked(func() {
		node := n.cluster.api.nodes[n.name].DeepCopy()
		change(node)
		n.cluster.api.nodes[n.name] = node
	})
}

// await waits for a reason. A withheld resource must be missing, because a restarted kubelet ends pods if it is zero.
func (n *simNode) await(want noderesource.Reason, within time.Duration) noderesource.Offer {
	n.cluster.t.Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		node := n.object()
		offer := noderesource.Restore(node, n.lease()).Offer(node, lan)
		_, hasCapacity := node.Status.Capacity[lan]
		_, isAllocatable := node.Status.Allocatable[lan]
		if offer.IsReported && offer.Withheld == want && hasCapacity == (want == offered) && isAllocatable == hasCapacity {
			return offer
		}
		if time.Since(start) >= within {
			n.cluster.t.Fatalf("after %v node %s shows %+v, want the reason %q", within, n.name, offer, want)
		}
	}
}

func (n *simNode) takeSent() []simnet.Frame {
	return slices.DeleteFunc(n.TakeFrames(), func(f simnet.Frame) bool { return !f.IsOutgoing })
}

// checkRate fails the test if the node has sent no frames, or too many in any period.
func (n *simNode) checkRate(limit int, period time.Duration) {
	n.cluster.t.Helper()
	frames := n.takeSent()
	if len(frames) == 0 {
		n.cluster.t.Errorf("node %s has sent nothing", n.name)
	}
	for i := limit; i < len(frames); i++ {
		if took := frames[i].At.Sub(frames[i-limit].At); took < period {
			n.cluster.t.Fatalf("node %s has sent %d frames in %v; it may send %d in %v", n.name, limit+1, took, limit, period)
		}
	}
}

func (n *simNode) checkSilent() {
	n.cluster.t.Helper()
	if frames := n.takeSent(); len(frames) > 0 {
		n.cluster.t.Errorf("node %s has sent %d frames", n.name, len(frames))
	}
}
