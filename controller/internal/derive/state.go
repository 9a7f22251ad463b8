// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/portrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/switchrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DefaultPluginType is the CNI plugin of OVN-Kubernetes.
const DefaultPluginType = plugintype.OVNKubernetes

// Options configures a State.
type Options struct {
	// PluginType, Zone, Learn and AnnotationKey are as in controller.Config. PluginType must be set.
	PluginType, Zone, Learn string
	AnnotationKey           podnet.AnnotationKey
	// NoSouthbound means that the controller reads no MAC bindings, so no addresses are learned from ARP.
	NoSouthbound bool
	// PreviousAddresses means that the caller writes Outcome.Previous and Outcome.Adoption into annotations.
	PreviousAddresses bool
	// PublishLeases means that the caller acts on Outcome.Publish and Outcome.ReadLease.
	PublishLeases bool
	// ACLLoggingRateLimit is as in controller.Config.
	ACLLoggingRateLimit int
	// StaticRanges are the items in the installation's settings.
	StaticRanges []staticrange.Item
	// Panics contains the panics in the work on one object. If it is nil, they reach the caller.
	Panics *panics.Catcher
}

// State holds what is known about the objects and about our rows, and derives the rows that should exist. It does no I/O
// and is not safe for concurrent use.
//
// State itself only connects its parts. Each part has a field for every part that it reads, and those are listed before it.
type State struct {
	in          input.Facts
	gateways    *netdef.Gateways
	networks    *netdef.Networks
	ranges      *grants.Ranges
	adopted     *grants.AdoptionRecords
	grantStatus *grants.Statuses
	arbiter     *arbiter.Arbiter
	policies    *policyrows.Policies
	logging     *policyrows.Logging
	learner     *learning.Learner
	adoptions   *guests.Adoptions
	migrations  *guests.Migrations
	leases      *guests.StoredLeases
	previous    *guests.PreviousAddresses
	answers     *guests.DHCPAnswers
	records     *portrows.Records
	podPorts    *portrows.Ports
	guards      *switchrows.Guards
	selections  *portrows.PolicyMatcher
	nodePorts   *switchrows.NodePorts
	remote      *remotePorts
	switches    *switchrows.Switches

	// derivedPorts is the cache of ports' outcomes. The State removes those that are out of date.
	derivedPorts map[rowgroup.Key]derived.Outcome

	attachments nodeCounts
}

// New returns a State without objects and rows.
func New(o Options) *State {
	derivedPorts := map[rowgroup.Key]derived.Outcome{}
	d := facts.NewGraph(func(k rowgroup.Key) { delete(derivedPorts, k) })
	st := &State{derivedPorts: derivedPorts}
	st.in = input.New(d, input.Options{PluginType: o.PluginType, Zone: o.Zone, AnnotationKey: o.AnnotationKey, Panics: o.Panics})
	st.gateways = netdef.NewGateways(st.in, o.NoSouthbound)
	st.networks = netdef.New(st.in, st.gateways)
	st.ranges = grants.NewRanges(st.in, st.networks, o.StaticRanges)
	st.adopted = grants.NewAdoptionRecords(d)
	st.grantStatus = grants.NewStatuses(st.in, st.ranges, st.adopted)
	st.arbiter = arbiter.New(st.in, st.networks, st.ranges, st.adopted)
	st.policies = policyrows.New(st.in, st.networks)
	st.logging = policyrows.NewLogging(d, o.ACLLoggingRateLimit)
	st.learner = learning.New(st.in, st.networks, st.ranges, st.arbiter, o.Learn, o.NoSouthbound)
	st.adoptions = guests.NewAdoptions(st.in, st.networks, st.ranges, st.adopted, st.arbiter, st.learner, o.PreviousAddresses)
	st.migrations = guests.NewMigrations(st.in, st.networks)
	st.leases = guests.NewStoredLeases(st.in, st.networks, st.arbiter, st.learner, o.PreviousAddresses, o.PublishLeases)
	st.previous = guests.NewPreviousAddresses(st.in, st.networks, st.ranges, st.arbiter, st.leases, o.PreviousAddresses)
	st.answers = guests.NewDHCPAnswers(st.in, st.networks, st.arbiter)
	st.records = portrows.NewRecords(st.in, st.networks, st.arbiter, st.policies, st.migrations)
	st.podPorts = portrows.New(st.in, st.networks, st.ranges, st.arbiter, st.learner, st.adoptions, st.migrations, st.previous, st.answers, st.policies, derivedPorts)
	st.guards = switchrows.NewGuards(st.in, st.networks, st.ranges, st.arbiter, st.policies, st.learner, st.podPorts)
	st.selections = portrows.NewPolicyMatcher(st.in, st.networks, st.arbiter, st.policies, st.migrations, st.podPorts)
	st.nodePorts = switchrows.NewNodePorts(st.in, st.networks)
	st.remote = newRemotePorts(st.in, st.networks, st.policies, st.guards)
	st.switches = switchrows.NewSwitches(st.in, st.networks, st.learner, st.guards)
	d.Begin(rowgroup.NADStatus())
	return st
}
