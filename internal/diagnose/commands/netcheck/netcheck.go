// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netcheck checks a network on every node, for "trace network".
//
// It asks the node daemons the same question as "trace pod" does, but about no pod. So it needs no other route and no
// other right. [Ask] collects the answers, package assess draws
// the conclusions, and [Report] prints them.
//
// The check takes no lease, and avoids loading the server:
//
//   - Nodes reuse the client identifiers of those before them, because a server may hold an address back for each
//     identifier. Nodes that ask at the same time have different ones.
//   - Nodes ask for the address that the first one was offered, because dnsmasq stalls for three seconds to ping each
//     new address. ISC dhcpd does the opposite: it ignores requests for an address while it pings that address. So
//     the nodes stop asking for one address once a server replies without an offer, and in the second attempt.
package netcheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Network is the network to check.
type Network = assess.NetworkFacts

// Node is a node to check, and its answer.
type Node = assess.CheckedNode

// progressInterval is the least time between two reports of progress.
const progressInterval = 2 * time.Second

// nodesOnOtherVLANs is the number of nodes without a server after which no further one searches other VLANs. A server there may hold
// an address back for each of them.
const nodesOnOtherVLANs = 3

// Asker says how to ask the nodes.
type Asker struct {
	// Ask asks one node's daemon.
	Ask func(context.Context, Node, evidence.Question) (*evidence.Node, error)
	// Parallel is how many nodes are asked at a time, and Timeout how long each may take.
	Parallel int
	Timeout  time.Duration
	// Progress gets a line now and then while the check takes long.
	Progress func(line string)
}

// Ask asks the nodes that have a daemon and no error yet, and stores their answers in nodes.
func Ask(ctx context.Context, network *Network, nodes []Node, with Asker) {
	var waiting []*Node
	for i := range nodes {
		if nodes[i].Daemon != "" && nodes[i].Err == nil {
			waiting = append(waiting, &nodes[i])
		}
	}
	r := &run{Asker: with, network: network, total: len(waiting), reported: time.Now(), clients: map[int]bool{}}
	r.separate = network.Conf.Topology == podnet.TopologyLayer3 // an address fits only one node's scope
	if r.total > r.Parallel {
		r.Progress(fmt.Sprintf("checking %d nodes, %d at a time", r.total, r.Parallel))
	}
	// A server that pings each address before it offers it stalls under many requests for different addresses. So
	// only a few nodes ask until an offer is known.
	for size := 1; len(waiting) > 0; size *= 2 {
		if r.offered.IsValid() || size >= r.Parallel || size > len(waiting) || !network.ExpectsServer() {
			size = len(waiting)
		}
		r.askAll(ctx, waiting[:size])
		waiting = waiting[size:]
	}
	// A server may have been too busy to answer in time, which must not be reported as a missing VLAN.
	if again := network.LeftOut(nodes); len(again) > 0 && ctx.Err() == nil {
		r.Progress(fmt.Sprintf("checking %s again, for lack of a reply", plaintext.Count(len(again), "node")))
		r.separate = true
		r.done = 0
		r.unserved = 0
		r.total = len(again)
		r.askAll(ctx, again)
	}
}

// run is the state of one call of Ask.
type run struct {
	Asker
	network *Network

	mu          sync.Mutex
	offered     netip.Addr
	gateway     netip.Addr   // that of the offer
	separate    bool         // nodes no longer ask for the offered address
	clients     map[int]bool // the numbers of the DHCP clients that are asking now
	unserved    int          // counts the nodes that no server has answered
	done, total int
	reported    time.Time
}

func (r *run) askAll(ctx context.Context, nodes []*Node) {
	var group errgroup.Group
	group.SetLimit(r.Parallel)
	for _, node := range nodes {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			r.ask(ctx, node)
			return nil
		})
	}
	_ = group.Wait() // each node keeps its own error
}

func (r *run) ask(ctx context.Context, node *Node) {
	r.mu.Lock()
	q := r.network.QuestionFor(node.Name)
	q.Network.OfferedGateway = r.gateway
	q.Network.OtherVLANs = r.unserved < nodesOnOtherVLANs
	if !r.separate {
		q.Network.Offered = r.offered
	}
	for r.clients[q.Network.Client] {
		q.Network.Client++
	}
	r.clients[q.Network.Client] = true
	r.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	node.Answer, node.Err = r.Ask(limited, *node, q)
	if node.Err != nil && limited.Err() != nil {
		node.Err = fmt.Errorf("timed out after %v", r.Timeout)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.clients, q.Network.Client)
	if node.Answer != nil && !node.Answer.IsTraceOff() && node.Answer.MappingError == "" {
		r.noteServers(q, node.Answer.Servers.Servers)
	}
	r.done++
	if time.Since(r.reported) >= progressInterval && r.done < r.total {
		r.reported = time.Now()
		r.Progress(fmt.Sprintf("checked %d of %d nodes", r.done, r.total))
	}
}

// noteServers adapts the next questions to the servers that have answered one node.
func (r *run) noteServers(q evidence.Question, servers []evidence.Server) {
	i := slices.IndexFunc(servers, func(s evidence.Server) bool { return s.Offer.IsValid() })
	switch {
	case len(servers) == 0:
		r.unserved++
	case i < 0 && q.Network.Offered.IsValid():
		r.separate = true
	case i >= 0 && !r.offered.IsValid():
		r.offered = servers[i].Offer.Addr()
		r.gateway = servers[i].Gateway
	}
}
