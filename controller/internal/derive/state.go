// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"reflect"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plugintype"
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

// These are the types of package facts, which tracks what each computation has read, so that it runs again when that
// changes. Here a computation is identified by the key of the rows that it derives.
type (
	graph                        = facts.Graph[rowgroup.Key]
	factMap[N comparable, V any] = facts.Map[N, V, rowgroup.Key]
	signals[N comparable]        = facts.Signals[N, rowgroup.Key]
	index[E comparable]          = facts.Index[E, rowgroup.Key]
)

// State holds what is known about the objects and about our rows, and derives the rows that should exist. It does no I/O
// and is not safe for concurrent use.
//
// State itself only connects its parts. Each part has a field for every part that it reads, and those are listed before it.
type State struct {
	derivations *graph
	failures    *failures
	objects     *sourceObjects
	rows        *existingRows
	ports       *portIndexes
	nodeAddrs   *nodeAddresses
	members     *groupMemberships
	gateways    *gatewayChassisFinder
	networks    *networks
	ranges      *staticRanges
	adopted     *adoptionRecords
	grantStatus *grantStatuses
	arbiter     *addressArbiter
	policies    *policyObjects
	logging     *policyLogging
	learner     *AddressLearner
	adoptions   *adoptions
	migrations  *migrations
	leases      *storedLeases
	previous    *previousAddresses
	answers     *dhcpAnswers
	records     *portRecords
	podPorts    *podPorts
	guards      *spoofingGuards
	selections  *portPolicyMatcher
	nodePorts   *nodeDaemonPorts
	remote      *remotePorts
	switches    *switches
}

// New returns a State without objects and rows.
func New(o Options) *State {
	derivedPorts := map[rowgroup.Key]Outcome{}
	d := facts.NewGraph(func(k rowgroup.Key) { delete(derivedPorts, k) })
	st := &State{derivations: d}
	st.failures = newFailures(d, o.Panics)
	st.objects = newSourceObjects(d, o)
	st.rows = newExistingRows(d)
	st.ports = newPortIndexes(d, o.Zone)
	st.nodeAddrs = newNodeAddresses(d, st.ports)
	st.members = newGroupMemberships(d)
	st.gateways = newGatewayChassisFinder(d, st.objects, o.NoSouthbound)
	st.networks = newNetworks(st)
	st.ranges = newStaticRanges(st, o.StaticRanges)
	st.adopted = newAdoptionRecords(d)
	st.grantStatus = newGrantStatuses(st)
	st.arbiter = newAddressArbiter(st)
	st.policies = newPolicyObjects(st)
	st.logging = newPolicyLogging(d, o.ACLLoggingRateLimit)
	st.learner = newLearner(st, o)
	st.adoptions = newAdoptions(st, o.PreviousAddresses)
	st.migrations = newMigrations(st)
	st.leases = newStoredLeases(st, o)
	st.previous = newPreviousAddresses(st, o.PreviousAddresses)
	st.answers = newDHCPAnswers(st)
	st.records = newPortRecords(st)
	st.podPorts = newPodPorts(st, derivedPorts)
	st.guards = newSpoofingGuards(st)
	st.selections = newPortPolicyMatcher(st)
	st.nodePorts = newNodeDaemonPorts(st)
	st.remote = newRemotePorts(st)
	st.switches = newSwitches(st)
	d.Begin(rowgroup.NADStatus())
	return st
}

func deepEqual[T any](a, b T) bool { return reflect.DeepEqual(a, b) }

func equal[T comparable](a, b T) bool { return a == b }
