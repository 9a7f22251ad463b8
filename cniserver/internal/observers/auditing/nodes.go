// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

// FollowNodes is the type of cniserver.Config.FollowNodes.
type FollowNodes = func(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error

// Nodes knows the addresses of all nodes. It begins to watch them when it is first asked, so a node without audit mode
// costs the API server nothing.
type Nodes struct {
	needed     chan struct{}
	markNeeded func()

	mu         sync.Mutex
	isSynced   bool
	interfaces map[string][]nodeaddr.Interface // by node
	// onVLAN caches the results of Of, which all ports of a VLAN share.
	onVLAN map[state.Segment]*state.NodeAddresses
}

// NewNodes returns Nodes that know nothing yet.
func NewNodes() *Nodes {
	n := &Nodes{needed: make(chan struct{}), interfaces: map[string][]nodeaddr.Interface{}, onVLAN: map[state.Segment]*state.NodeAddresses{}}
	n.markNeeded = sync.OnceFunc(func() { close(n.needed) })
	return n
}

// Of returns the addresses that matter on an attachment's VLAN or uplink, or nil until the nodes have been read.
func (n *Nodes) Of(a state.Attachment) *state.NodeAddresses {
	n.markNeeded()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isSynced {
		return nil
	}
	on := state.Segment{PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN}
	if n.onVLAN[on] == nil {
		n.onVLAN[on] = addressesOn(on, slices.Concat(slices.Collect(maps.Values(n.interfaces))...))
	}
	return n.onVLAN[on]
}

func addressesOn(on state.Segment, interfaces []nodeaddr.Interface) *state.NodeAddresses {
	macs := map[string]bool{}
	presence := map[netip.Addr]nodeaddr.Presence{}
	for _, i := range interfaces {
		if i.MAC != "" {
			macs[i.MAC] = true
		}
		for _, p := range i.IPs {
			presence[p.Addr()] = max(presence[p.Addr()], i.PresenceOn(on.PhysicalNetwork, on.VLAN))
		}
	}
	out := &state.NodeAddresses{MACs: slices.Sorted(maps.Keys(macs))}
	for _, a := range slices.SortedFunc(maps.Keys(presence), netip.Addr.Compare) {
		switch {
		case presence[a] >= nodeaddr.Likely:
			out.OnVLAN = append(out.OnVLAN, a)
		case presence[a] == nodeaddr.Possible:
			out.MaybeOnVLAN = append(out.MaybeOnVLAN, a)
		}
	}
	return out
}

// run follows the nodes once they are needed, until ctx ends. It calls changed when Of has new results.
func (n *Nodes) run(ctx context.Context, follow FollowNodes, changed func()) error {
	select {
	case <-ctx.Done():
		return nil
	case <-n.needed:
	}
	onNode := func(name string, node *corev1.Node) {
		if n.store(name, node) {
			changed()
		}
	}
	return follow(ctx, onNode, func() {
		n.markSynced()
		changed()
	})
}

func (n *Nodes) markSynced() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isSynced = true
}

// store records a node, which is nil if it was deleted. It reports whether that changes the results of Of.
func (n *Nodes) store(name string, node *corev1.Node) bool {
	interfaces, _ := nodeaddr.Of(nodeaddr.EvidenceIn(node)) // the controller logs the parts that are invalid
	n.mu.Lock()
	defer n.mu.Unlock()
	if reflect.DeepEqual(n.interfaces[name], interfaces) {
		return false
	}
	n.interfaces[name] = interfaces
	if node == nil {
		delete(n.interfaces, name)
	}
	clear(n.onVLAN)
	return n.isSynced
}
