// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/switchrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
)

// The port of a packed pod is in another zone, so all that is derived for it here are its memberships, and most such ports
// have none. A derivation and the record of what it has read would take several times the pod's memory. So such a port is
// derived only while a rule of this zone may need it. One derivation for all ports of a NAD in a namespace
// (rowgroup.RemotePorts) watches for such rules, and starts the derivations of the ports.
//
// The check for duplicates doesn't depend on this: the addresses of all pods are in input.PortIndexes.

// remotePorts decides which ports of packed pods have to be derived.
type remotePorts struct {
	derivations *derivation.Graph
	objects     *input.Objects
	ports       *input.PortIndexes
	members     *nbrows.Memberships
	networks    *netdef.Networks
	policies    *policyrows.Policies
	guards      *switchrows.Guards
}

func newRemotePorts(in input.Facts, nets *netdef.Networks, policies *policyrows.Policies, guards *switchrows.Guards) *remotePorts {
	return &remotePorts{
		derivations: in.Derivations,
		objects:     in.Objects,
		ports:       in.Ports,
		members:     in.Members,
		networks:    nets,
		policies:    policies,
		guards:      guards,
	}
}

// neededLabels returns a function that reports whether the port of a packed pod with these labels may be a member of
// anything in this zone. It must cover all that State.membershipsOf can return for such a port. The running derivation
// depends on all that can change the answers, even if it never calls the function.
func (rp *remotePorts) neededLabels(nad, namespace string) func(packed.Map) bool {
	status := rp.networks.NADs.Get(nad)
	if status.Conf == nil {
		return func(packed.Map) bool { return false }
	}
	if len(rp.guards.GuardedNetworks(status.Network)) > 0 {
		return func(packed.Map) bool { return true }
	}
	isPeer := rp.policies.PeerMatcher(status.Network, namespace)
	known := map[packed.Map]bool{} // the pods of a Deployment have the same labels
	return func(labels packed.Map) bool {
		needed, ok := known[labels]
		if !ok {
			needed = isPeer(labels.Unpack())
			known[labels] = needed
		}
		return needed
	}
}

// add starts the derivation of a packed pod's port if it is needed now, and has its group watch it from then on.
func (rp *remotePorts) add(k rowgroup.Key, p *packed.Pod) {
	rp.derivations.Begin(rowgroup.RemotePorts(k.NAD(), k.Namespace()))
	if rp.neededLabels(k.NAD(), k.Namespace())(p.Labels()) {
		rp.derivations.Begin(k)
	}
}

// beginNeeded starts the derivations of those ports of a group that are needed.
func (rp *remotePorts) beginNeeded(group rowgroup.Key) {
	nad, namespace := group.RemoteNAD(), group.Namespace()
	if !rp.ports.ByNAD.Has(input.NADInNamespace(nad, namespace)) {
		rp.derivations.End(group)
		return
	}
	isNeeded := rp.neededLabels(nad, namespace)
	for k := range rp.ports.ByNAD.Peek(input.NADInNamespace(nad, namespace)) {
		if p := rp.objects.PackedPodOf(k); p != nil && isNeeded(p.Labels()) {
			rp.derivations.Begin(k)
		}
	}
}

// isUnneeded reports whether a port belongs to a packed pod, and no rule needs it any more.
func (rp *remotePorts) isUnneeded(k rowgroup.Key) bool {
	p := rp.objects.PackedPodOf(k)
	return p != nil && !rp.members.IsMember(k) && !rp.neededLabels(k.NAD(), k.Namespace())(p.Labels())
}
