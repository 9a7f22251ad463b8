// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Workloads is what reachability.Monitor knows from the node's workloads.
type Workloads interface {
	Summary(state.Segment) (outcome.Result, probe.Neighbor)
	IsOwnWorkload(state.Segment, probe.Neighbor) bool
}

// Config is what an Offerer needs.
type Config struct {
	Node, ClusterID, PluginType string
	// NoProbes leaves the decision to the bridge mappings and the port limit.
	NoProbes bool
	API      API
	// ClusterSize is podapi.Writer.ClusterSize.
	ClusterSize func(context.Context) int
	// Rooms is portlimit.Gate.Rooms.
	Rooms func(context.Context, map[state.Segment][]string) (map[state.Segment]portlimit.Room, error)
	// FaultSince returns since when the node can't attach any pod, or the zero time if it can.
	FaultSince func() time.Time
	Prober     *probe.Prober
	Workloads  Workloads
	Log        *slog.Logger
}

// Offerer keeps a Node's resources current.
type Offerer struct {
	cfg            Config
	nads           *nadSet
	site           *site
	referenceNodes *referenceNodes
	pace           *pace
	lease          *leaseWriter
	// node is the daemon's own Node, or nil until that has been read.
	node atomic.Pointer[corev1.Node]
	// changed tells the publisher to look again.
	changed signal
	// testers holds a *tester for each resource that is measured.
	testers sync.Map
}

// New returns an Offerer. The caller must call Run.
func New(cfg Config) *Offerer {
	changed := make(signal, 1)
	pace := newPace(cfg.ClusterSize)
	return &Offerer{
		cfg: cfg, nads: newNADSet(cfg, changed), site: newSite(cfg), referenceNodes: &referenceNodes{cfg: cfg},
		pace: pace, lease: newLeaseWriter(cfg, pace), changed: changed,
	}
}

// Run works until ctx ends. It leaves the Node and the Lease as they are then, so that a restart of the daemon changes nothing.
func (o *Offerer) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return o.nads.follow(ctx) })
	g.Go(func() error {
		return o.cfg.API.FollowNode(ctx, o.cfg.Node, func(node *corev1.Node) {
			o.node.Store(node)
			o.changed.send()
		})
	})
	g.Go(func() error { return newPublisher(o, g).run(ctx) })
	g.Go(func() error { return o.lease.run(ctx) })
	return g.Wait()
}

// followLeases passes the node's own Lease to its writer, and the challenges of other nodes to the testers, until ctx ends.
func (o *Offerer) followLeases(ctx context.Context) error {
	return o.cfg.API.FollowLeases(ctx, noderesource.AsksLabel(o.cfg.Node), func(leaseName string, lease *coordinationv1.Lease) {
		if leaseName == o.lease.name {
			o.lease.present.Store(lease)
		}
		if lease == nil {
			return
		}
		for name, r := range noderesource.ReportsOf(lease) {
			if t := o.testerOf(name); t != nil && r.Challenge.Node == o.cfg.Node {
				t.onChallenge(r.Challenge.Proof)
			}
		}
	})
}

// testerOf returns nil if a resource is not measured.
func (o *Offerer) testerOf(name corev1.ResourceName) *tester {
	found, _ := o.testers.Load(name)
	t, _ := found.(*tester)
	return t
}

func named(name string) metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", name).String()}
}

// signal wakes one goroutine. It has a buffer of one.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
