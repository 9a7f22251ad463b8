// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
)

// The port of a packed pod is in another zone, so all that is derived for it here are its memberships, and most such ports
// have none. A derivation and the record of what it has read would take several times the pod's memory. So such a port is
// derived only while a rule of this zone may need it. One derivation for all ports of a NAD in a namespace
// (rowgroup.RemotePorts) watches for such rules, and starts the derivations of the ports.
//
// The check for duplicates doesn't depend on this: the addresses of all pods are in portIndexes.

// remotePorts decides which ports of packed pods have to be derived.
type remotePorts struct {
	derivations *graph
	objects     *sourceObjects
	ports       *portIndexes
	members     *groupMemberships
	networks    *networks
	policies    *policyObjects
	guards      *spoofingGuards
}

func newRemotePorts(st *State) *remotePorts {
	return &remotePorts{
		derivations: st.derivations,
		objects:     st.objects,
		ports:       st.ports,
		members:     st.members,
		networks:    st.networks,
		policies:    st.policies,
		guards:      st.guards,
	}
}

// neededLabels returns a function that reports whether the port of a packed pod with these labels may be a member of
// anything in this zone. It must cover all that State.membershipsOf can return for such a port. The running derivation
// depends on all that can change the answers, even if it never calls the function.
func (rp *remotePorts) neededLabels(nad, namespace string) func(packed.Map) bool {
	status := rp.networks.nads.Get(nad)
	if status.conf == nil {
		return func(packed.Map) bool { return false }
	}
	if len(rp.guards.guardedNetworks(status.network)) > 0 || rp.networks.layoutOf(status.conf).hasNodePorts() {
		return func(packed.Map) bool { return true }
	}
	isPeer := rp.policies.peerMatcher(status.network, namespace)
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
	if !rp.ports.byNAD.Has(nadInNamespace(nad, namespace)) {
		rp.derivations.End(group)
		return
	}
	isNeeded := rp.neededLabels(nad, namespace)
	for k := range rp.ports.byNAD.Peek(nadInNamespace(nad, namespace)) {
		if p := rp.objects.packedPodOf(k); p != nil && isNeeded(p.Labels()) {
			rp.derivations.Begin(k)
		}
	}
}

// isUnneeded reports whether a port belongs to a packed pod, and no rule needs it any more.
func (rp *remotePorts) isUnneeded(k rowgroup.Key) bool {
	p := rp.objects.packedPodOf(k)
	return p != nil && len(rp.members.byPort[k]) == 0 && !rp.neededLabels(k.NAD(), k.Namespace())(p.Labels())
}
