// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Exists reports whether the database has rows for the port, network or policy with key k.
func (st *State) Exists(k rowgroup.Key) bool { return st.in.Rows.Get(k).Present }

// PortsOnSwitch returns how many ports of pods and nodes a port's switch has once that port is written.
func (st *State) PortsOnSwitch(k rowgroup.Key) int {
	network := st.networks.NetworkOfPort(k)
	ports := st.in.Rows.ByNetwork.PeekLen(network) + st.in.Rows.NodePortsByNetwork.PeekLen(network)
	if !st.Exists(k) {
		return ports + 1
	}
	return ports
}

// HasSwitch reports whether a network's switch, as last observed, was written under our plugin type.
func (st *State) HasSwitch(network string) bool {
	return st.in.Rows.Peek(rowgroup.Network(network)).Plugin == st.in.Objects.Plugin
}

// PortUp reports whether the northbound database says that OVN has bound a port.
func (st *State) PortUp(k rowgroup.Key) bool { return st.in.Rows.Get(k).Bound }

// PortStillWorks reports whether a port is bound, and its existing row has all addresses of its entry.
func (st *State) PortStillWorks(k rowgroup.Key) bool {
	row := st.in.Rows.Get(k)
	_, e, ok := st.in.Objects.EntryOf(k)
	if !ok || !row.Bound || row.Disabled || row.MAC != e.MAC {
		return false
	}
	addrs := e.ClientAddresses().Addrs()
	return len(addrs) > 0 && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !row.HasAddr(a) })
}

// PortGroups returns the keys of the port groups and other member lists that contain port k itself, and not just its
// addresses.
func (st *State) PortGroups(k rowgroup.Key) []rowgroup.Key { return st.in.Members.PortGroups(k) }

// PodUID returns the podnet.UID of a port's pod, which must exist.
func (st *State) PodUID(k rowgroup.Key) types.UID {
	return types.UID(st.in.Objects.Pods.Get(k.PodName()).UID)
}

// HasPolicy reports whether k is the key of a policy or QoS that currently applies to the network named in k.
func (st *State) HasPolicy(k rowgroup.Key) bool {
	return st.policies.Applies(k)
}

// AffectedObjects returns the objects to report on if the rows with key k can't be written.
func (st *State) AffectedObjects(k rowgroup.Key) []object.Ref {
	var objects []object.Ref
	if k.IsPort() && st.in.Objects.Pods.Get(k.PodName()) != nil {
		objects = append(objects, object.Pod(k.PodName()))
	}
	if o := k.PolicyObject(); st.policies.Exists(o) {
		return append(objects, o)
	}
	objects = append(objects, st.policies.UsingRows(k)...)
	for _, nad := range st.networks.Served.Get(k.Network()) {
		if st.in.Objects.NADs.Get(nad.Name) != nil {
			objects = append(objects, object.NAD(nad.Name))
		}
	}
	return objects
}

// HasPorts reports whether the database has ports of pods or nodes on a network, or the pods of other zones need its rows. They don't
// need those of a previous topology.
func (st *State) HasPorts(network string) bool {
	return st.in.Rows.HasPorts(network) || len(st.networks.Served.Get(network)) == 0 && st.networks.Transits.IsInUse(network)
}

// TakeNADProblems returns the problems of all NADs if their status was derived again since the last call.
func (st *State) TakeNADProblems() (problems []problem.Problem, changed bool) {
	return st.networks.TakeNADProblems()
}

// Policies returns the policies that apply to a port.
func (st *State) Policies(k rowgroup.Key) (out []evidence.Policy) {
	return st.policies.OfPort(k)
}

// UndeclaredPorts returns the named ports that no destination pod declares, by the name of each policy of a port.
func (st *State) UndeclaredPorts(k rowgroup.Key) map[string][]string {
	return st.policies.UndeclaredPorts(k)
}

// TakePolicyStatus returns the status of the policies and QoS that were compiled since the last call.
func (st *State) TakePolicyStatus() map[object.Ref]policyrows.Status {
	return st.policies.TakeStatus()
}

// SiblingPorts returns the enabled ports of the guest's other pods. They may have the addresses that
// k is to get, so all must change in one transaction.
func (st *State) SiblingPorts(k rowgroup.Key) []rowgroup.Key {
	return st.migrations.SiblingPorts(k)
}

// RecordedProblems returns the problems that this controller, or an earlier run of it, has written into the pod's
// annotation for a port.
func (st *State) RecordedProblems(k rowgroup.Key) []entryproblem.Problem {
	return st.records.RecordedProblems(k)
}

// ProblemReportFor returns the report of a port's problems, and whether it has to be written into the pod's annotation.
func (st *State) ProblemReportFor(k rowgroup.Key, problems []entryproblem.Problem) (r entryproblem.Report, write bool) {
	return st.records.ReportFor(k, problems)
}

// AwaitsRelease reports whether a port that is no longer wanted should be kept until its pod's DHCP RELEASE has passed.
func (st *State) AwaitsRelease(k rowgroup.Key, existing nbdb.Rows) bool {
	return st.podPorts.AwaitsRelease(k, existing)
}

// DescribeNetwork returns what "trace network" needs to know before it asks the nodes.
func (st *State) DescribeNetwork(network, nad string) *evidence.ControllerNetwork {
	out := &evidence.ControllerNetwork{NodePorts: slices.Sorted(st.in.Rows.NodePortsByNetwork.Get(network))}
	if conf := st.networks.Transits.ConfOf(network); conf != nil {
		out.NodePorts = st.networks.Transits.UsedBy(network)
		out.NodeSubnets = st.networks.NodeSubnets.Get(network).Subnets
		for _, node := range st.networks.NodeSubnets.Get(network).NamedNodes() {
			if st.in.Objects.IsNodeMissing(node) {
				out.UnknownNodes = append(out.UnknownNodes, node)
			}
		}
	}
	out.SubnetProblems = st.networks.NodeSubnets.Get(network).Problems()[nad]
	out.WorkloadNodes = st.workloadNodes(network)
	for _, r := range st.ranges.ForNetwork(network) {
		out.Static = true
		if r.Gateway.Is4() {
			out.Gateway = r.Gateway
		}
	}
	return out
}

// ProposeGrant returns the grant that a port's namespace lacks for a request, or nil. The port need not exist.
func (st *State) ProposeGrant(k rowgroup.Key, request *podnet.Static) *granttext.Proposal {
	if !st.Serves(k.NAD()) {
		return nil
	}
	return st.ranges.Propose(st.NetworkOf(k), k.Namespace(), request)
}

// ReviewRequest returns why no grant would give a port the addresses and privileges of a request, or "" if one would. It returns
// nil for an unknown port.
func (st *State) ReviewRequest(k rowgroup.Key, request *podnet.Static) *string {
	p, e, ok := st.in.Objects.EntryOf(k)
	if !ok || !st.Serves(k.NAD()) {
		return nil
	}
	if err := st.arbiter.CheckGrantable(p, e, st.NetworkOf(k), request); err != nil {
		return new(plaintext.Line(err.Error()))
	}
	return new("")
}

// Learner returns the part of the State that decides about MAC bindings.
func (st *State) Learner() *learning.Learner { return st.learner }

// Metrics returns the collector that counts ports. The collector is safe for concurrent use.
func (st *State) Metrics() prometheus.Collector { return st.in.Rows.PortGauge }

// NetworkOf returns the network of a port; "" if that is not known.
func (st *State) NetworkOf(k rowgroup.Key) string { return st.networks.NetworkOfPort(k) }

// PortsOn returns the existing ports of pods on a network.
func (st *State) PortsOn(network string) []rowgroup.Key {
	return slices.Collect(st.in.Rows.ByNetwork.Get(network))
}

// ReachesSite reports whether a working node says that any port of a network reaches the site.
func (st *State) ReachesSite(network string) bool {
	for k := range st.in.Rows.ByNetwork.Get(network) {
		p, _, ok := st.in.Objects.EntryOf(k)
		if ok && !st.in.Objects.OnDeadNode(p) && sitereport.ReportIn(p.Annotation, k.NADKey()).Verdict == sitereport.Reachable {
			return true
		}
	}
	return false
}

// Serves reports whether the ports of a NAD, "namespace/name", get rows.
func (st *State) Serves(nad string) bool { return st.networks.NADs.Get(nad).Conf != nil }

// DescribeGateways returns how this zone sees the others on a layer2 network, and the gateway nodes that are passed over for lack of
// a bridge mapping. zones is nil if there are none.
func (st *State) DescribeGateways(network string) (zones *evidence.Zones, unmapped []string) {
	conf := st.networks.Transits.ConfOf(network)
	if conf == nil {
		return nil, st.gateways.Unmapped(network)
	}
	zones = &evidence.Zones{Own: st.in.Objects.OwnNode(), RouterMAC: st.gateways.UplinkMAC(conf), Faults: st.networks.Transits.Faults(conf)}
	for _, g := range st.gateways.StatusInZones(conf) {
		switch {
		case !g.IsUnmapped:
			zones.Gateways = append(zones.Gateways, evidence.GatewayNode{Name: g.Node, Active: g.IsActive, PhysicalNetworks: []string{conf.PhysicalNetworkName}})
		case g.IsActive:
			zones.Gateways = append(zones.Gateways, evidence.GatewayNode{Name: g.Node, Active: true})
		default:
			unmapped = append(unmapped, g.Node)
		}
	}
	return zones, unmapped
}

// PluginType returns the type of the networks that the controller serves.
func (st *State) PluginType() string { return st.in.Objects.Plugin }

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

// nodeCounts counts the attachments on each node of any zone. Its zero value is ready for use.
type nodeCounts struct {
	all map[string]int
	// changed has the counts that have not been taken yet.
	changed map[string]int
}

func (c *nodeCounts) add(node string, n int) {
	if c.all == nil {
		c.all = map[string]int{}
	}
	if c.changed == nil {
		c.changed = map[string]int{}
	}
	c.all[node] += n
	c.changed[node] = c.all[node]
	if c.all[node] == 0 {
		delete(c.all, node)
	}
}

// TakeAttachmentCounts returns how many attachments each node has, without those of pods that are ending. It has only the nodes
// that have changed since the last call, or whose pods have.
func (st *State) TakeAttachmentCounts() map[string]int {
	changed := st.attachments.changed
	st.attachments.changed = nil
	return changed
}
