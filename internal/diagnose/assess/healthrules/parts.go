// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// PartName names a part of an installation. Each of the daemons' dependencies is a part too, under its own name.
type PartName string

// These are the other parts. A daemon has the name that labels its pods.
const (
	NodeDaemon        PartName = podevent.NodeComponent
	Controller        PartName = podevent.ControllerComponent
	ServicesDaemon    PartName = "ovn-dhcp-ipam-services"
	CRDInstaller      PartName = "ovn-dhcp-ipam-crd"
	DHCPDaemon        PartName = "ovn-dhcp-ipam-dhcp"
	CNIPlugin         PartName = "cni-plugin"
	AdmissionPolicies PartName = "admission-policies"
	// Networks are the NADs and the site behind them, with its VLANs, gateways and DHCP servers.
	Networks PartName = "networks"
	// Policies are the MultiNetworkPolicies and the NetworkQoS objects.
	Policies  PartName = "policies"
	Grants    PartName = "grants"
	Workloads PartName = "workloads"
)

// A partRule says how a part answers. Findings and doubts can only make its state worse.
type partRule struct {
	name PartName
	// answer may use the states of the parts that come earlier in the table.
	answer func(c Cluster, earlier map[PartName]PartState) PartState
}

var partRules = []partRule{
	{NodeDaemon, byDaemons},
	{Controller, byDaemons},
	optionalDaemon(ServicesDaemon),
	optionalDaemon(CRDInstaller),
	optionalDaemon(DHCPDaemon),
	dependencyOf(dependency.APIRead, NodeDaemon, Controller),
	dependencyOf(dependency.Node, NodeDaemon, Controller),
	dependencyOf(dependency.APIWrite, NodeDaemon, Controller),
	dependencyOf(dependency.Northbound, Controller),
	dependencyOf(dependency.Southbound, Controller),
	dependencyOf(dependency.Northd, Controller),
	dependencyOf(dependency.OVSDatabase, NodeDaemon),
	dependencyOf(dependency.VSwitchd, NodeDaemon),
	dependencyOf(dependency.OVNController, NodeDaemon),
	dependencyOf(dependency.Chassis, NodeDaemon),
	dependencyOf(dependency.StateDirectory, NodeDaemon),
	dependencyOf(dependency.AnnotationKey, NodeDaemon),
	{CNIPlugin, func(_ Cluster, earlier map[PartName]PartState) PartState { return through(earlier, NodeDaemon) }},
	{AdmissionPolicies, byDaemons}, // They are read together with the daemons' pods.
	{Networks, byObjects},
	{Policies, byObjects},
	{Grants, func(c Cluster, earlier map[PartName]PartState) PartState {
		if c.Namespace != "" {
			return TurnedOff
		}
		return byObjects(c, earlier)
	}},
	{Workloads, byObjects},
}

// PartNames returns the names of all parts.
func PartNames() (names []PartName) {
	for _, rule := range partRules {
		names = append(names, rule.name)
	}
	return names
}

// partsOf returns the table of parts, given the faults that count and the doubts.
func partsOf(c Cluster, faults []finding.Finding, doubts []doubt) (parts []Part) {
	isBroken := map[PartName]bool{}
	for _, f := range faults {
		isBroken[partOf(f)] = true
	}
	states := map[PartName]PartState{}
	for _, rule := range partRules {
		state := rule.answer(c, states)
		for _, d := range doubts {
			if d.part == rule.name {
				state = worst(state, d.state)
			}
		}
		if isBroken[rule.name] {
			state = Broken
		}
		states[rule.name] = state
		parts = append(parts, Part{rule.name, state})
	}
	return parts
}

// partOf returns the part that a fault is about. It is always one in the table.
func partOf(f finding.Finding) PartName {
	for _, name := range dependency.Names() {
		if string(name) == f.Dependency || f.Dependency == "" && name.Reason() == f.Reason {
			return PartName(name)
		}
	}
	switch kind := f.Subject.Kind; {
	case f.Reason == podevent.PluginNotInstalled:
		return CNIPlugin
	case f.Reason == podevent.ControllerNotReady:
		return Controller
	case kind == finding.Daemon && slices.Contains([]PartName{ServicesDaemon, CRDInstaller, DHCPDaemon}, PartName(f.Subject.Name)):
		return PartName(f.Subject.Name)
	case kind == finding.Daemon, kind == finding.Node:
		return NodeDaemon
	case kind == finding.Installation:
		return AdmissionPolicies
	case kind == finding.Network, kind == finding.Segment:
		return Networks
	case kind == finding.Policy:
		return Policies
	case kind == finding.Grant:
		return Grants
	}
	return Workloads
}

func workingIf(hasAnswered bool) PartState {
	if hasAnswered {
		return Working
	}
	return Unchecked
}

// byDaemons takes the pods' readiness for the answer of the daemons that are not asked, since a daemon is ready only while it
// and its dependencies work.
func byDaemons(c Cluster, _ map[PartName]PartState) PartState { return workingIf(c.Daemons != nil) }

// byObjects is the answer of the parts that the API shows.
func byObjects(c Cluster, _ map[PartName]PartState) PartState { return workingIf(len(c.Unread) == 0) }

func optionalDaemon(name PartName) partRule {
	return partRule{name, func(c Cluster, _ map[PartName]PartState) PartState {
		isInstalled := slices.ContainsFunc(c.Components, func(component Component) bool { return PartName(component.Name) == name })
		if c.Daemons != nil && !isInstalled {
			return TurnedOff
		}
		return workingIf(isInstalled)
	}}
}

// dependencyOf returns the rule of a dependency, for which the daemons that use it answer.
func dependencyOf(name dependency.Name, users ...PartName) partRule {
	return partRule{PartName(name), func(c Cluster, earlier map[PartName]PartState) PartState {
		if c.turnsOffCheckOf(name) {
			return TurnedOff
		}
		return through(earlier, users...)
	}}
}

// through is the answer of a part that only some daemons see. Their fault or silence says nothing against that part.
func through(earlier map[PartName]PartState, daemons ...PartName) PartState {
	return workingIf(!slices.ContainsFunc(daemons, func(daemon PartName) bool { return earlier[daemon] != Working }))
}
