// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DescribeProblem returns the problem of an object that is no pod, with the network that it concerns now.
func (st *State) DescribeProblem(o object.Ref, reason, message string) evidence.ObjectProblem {
	p := evidence.ObjectProblem{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Reason: reason, Message: message, Network: st.nadOf(o)}
	if n := st.in.Objects.NADs.Peek(p.Network); n != nil && n.Conf != nil {
		p.Segment = n.Settings().Segment(n.Conf.Name).String()
	}
	return p
}

func (st *State) nadOf(o object.Ref) string {
	switch o.Kind {
	case object.KindNAD:
		return o.NamespacedName()
	case object.KindPolicy, object.KindQoS:
		return st.policies.NADOf(o)
	case object.KindGrant:
		return st.ranges.NADOfGrant(o.Name)
	case object.KindClusterNetwork:
		return st.ranges.FirstNADOf(podnet.ClusterNetworkName(o.Name))
	}
	return ""
}

// PoliciesMeantFor returns the policies that may be meant for a port, and whether each names its network and applies there.
func (st *State) PoliciesMeantFor(k rowgroup.Key, podLabels map[string]string) map[object.Ref]bool {
	return st.policies.MeantFor(k, podLabels)
}

// GrantProblemsFor returns the problems of the grants that may be meant for a port.
func (st *State) GrantProblemsFor(k rowgroup.Key, podLabels map[string]string) []problem.Problem {
	return st.ranges.ProblemsFor(st.ranges.NetworkOfNAD(k.NAD()), k.Namespace(), podLabels)
}
