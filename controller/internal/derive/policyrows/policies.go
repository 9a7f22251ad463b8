// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// policyObject is a MultiNetworkPolicy or a NetworkQoS. It is immutable.
type policyObject struct {
	source *unstructured.Unstructured
	// policy is set even if the object can't be parsed, and then allows nothing.
	policy *policy.Policy // nil for a QoS
	qos    *policy.QoS    // nil for a policy, and when it can't be read
	err    error          // why it can't be read
	// overLimit returns what takes its place while it applies to more than maxNetworks networks. It is nil if err is set.
	overLimit   func() *policyObject
	maxNetworks int
}

func parsePolicyObject(u *unstructured.Unstructured) *policyObject {
	obj := &policyObject{source: u}
	if u.GetKind() == object.KindPolicy {
		obj.policy, obj.err = policy.ParsePolicy(u)
	} else {
		obj.qos, obj.err = policy.ParseQoS(u)
	}
	if obj.err == nil {
		obj.limitNetworks()
	}
	return obj
}

func (obj *policyObject) same(other *policyObject) bool {
	a, b := obj.source, other.source
	if a.GetUID() != b.GetUID() || a.GetGeneration() != b.GetGeneration() {
		return false // the status condition has to be updated, even if the spec is the same
	}
	return a.GetAPIVersion() == b.GetAPIVersion() && equality.Semantic.DeepEqual(a.Object["spec"], b.Object["spec"]) &&
		a.GetAnnotations()[policy.PolicyFor] == b.GetAnnotations()[policy.PolicyFor]
}

func (obj *policyObject) compile(n policy.Network) policy.Compiled {
	switch {
	case obj.policy != nil:
		return obj.policy.Compile(n)
	case obj.qos != nil:
		return obj.qos.Compile(n)
	}
	return policy.Compiled{}
}

// podsWithLabel identifies the pods of a namespace on a network that have a certain label. The zero Label stands for all
// of them.
type podsWithLabel struct {
	input.NamespaceOnNetwork
	label policy.Label
}

// selectablePods returns the index key of the pods that a selector can select.
func selectablePods(network string, s *policy.Selector) podsWithLabel {
	return podsWithLabel{input.NamespaceOnNetwork{Network: network, Namespace: s.Namespace()}, s.Label()}
}

// compiledPolicy is a policy or QoS on one network; the zero value means none.
type compiledPolicy struct {
	object   *policyObject
	network  policy.Network
	compiled policy.Compiled
	// idle means that the policy or QoS selects no port in this zone, so that its rules are not written: see
	// selectsNoLocalPort.
	idle bool
}

// policy returns the MultiNetworkPolicy; nil for a QoS or none.
func (p compiledPolicy) policy() *policy.Policy {
	if p.object == nil {
		return nil
	}
	return p.object.policy
}

// Policies holds all policies and QoS, and compiles each of them for the networks that it applies to.
type Policies struct {
	derivations *derivation.Graph
	failures    *derivation.Failures
	objects     *input.Objects
	rows        *nbrows.Existing
	members     *nbrows.Memberships
	networks    *netdef.Networks

	all              *derivation.Map[object.Ref, *policyObject]
	compiled         *derivation.Map[rowgroup.Key, compiledPolicy] // by the key of its rows
	networksByObject map[object.Ref]map[string]bool                // the networks that each policy or QoS applies to
	unreported       map[object.Ref]Status                         // those compiled since the last TakeStatus
	// policiesByPods and setsByPods index the policies and address sets by the pods that they can select. Sets that
	// select namespaces by their labels are under the namespace "". selectorReaders tracks the derivations that read
	// either map.
	policiesByPods  map[podsWithLabel]map[object.Ref]compiledPolicy
	setsByPods      map[podsWithLabel]map[string]*sharedAddressSet
	selectorReaders *derivation.Signals[input.NamespaceOnNetwork]
	// isolating maps the key of a default deny to the policies that need it because they isolate pods.
	isolating derivation.Index[object.Ref]
	// IsolatingOn maps a network to these policies, which make OVN track its connections.
	IsolatingOn derivation.Index[object.Ref]
	sets        *derivation.Map[string, *sharedAddressSet] // by the row's name
	// resolving maps the template of a named port's address sets to the policies that need its rows, and resolvedBy is the
	// reverse.
	resolving  derivation.Index[rowgroup.Key]
	resolvedBy map[rowgroup.Key][]string
	// Retained maps a input.NamespaceOnNetwork to the names of the policies that stay on the network although their NAD is
	// deleted or rejected: see retainedNetworks.
	Retained   derivation.Index[string]
	retainedOn map[object.Ref][]string // the networks on which each policy is retained
	// failedQoS holds the QoS that stand-ins have replaced.
	failedQoS *derivation.Map[object.Ref, bool]
}

// Status is what to report about a policy or QoS, if it concerns our networks.
type Status struct {
	// Ours means that the policy or QoS applies to one of our networks, or may be meant for one. Other controllers
	// report on the rest.
	Ours bool
	// Idle means that it selects no port of this zone on any network.
	Idle     bool
	Problems []problem.Problem
}

// New returns Policies without objects.
func New(in input.Facts, nets *netdef.Networks) *Policies {
	d := in.Derivations
	return &Policies{
		derivations: in.Derivations,
		failures:    in.Failures,
		objects:     in.Objects,
		rows:        in.Rows,
		members:     in.Members,
		networks:    nets,

		all:              facts.NewMap[object.Ref, *policyObject](d, (*policyObject).same),
		compiled:         facts.NewMap[rowgroup.Key, compiledPolicy](d, nil),
		networksByObject: map[object.Ref]map[string]bool{},
		unreported:       map[object.Ref]Status{},
		policiesByPods:   map[podsWithLabel]map[object.Ref]compiledPolicy{},
		setsByPods:       map[podsWithLabel]map[string]*sharedAddressSet{},
		selectorReaders:  facts.NewSignals[input.NamespaceOnNetwork](d),
		isolating:        facts.NewIndex[object.Ref](d),
		IsolatingOn:      facts.NewIndex[object.Ref](d),
		resolving:        facts.NewIndex[rowgroup.Key](d),
		resolvedBy:       map[rowgroup.Key][]string{},
		Retained:         facts.NewIndex[string](d),
		retainedOn:       map[object.Ref][]string{},
		failedQoS:        facts.NewMap[object.Ref, bool](d, derivation.Equal),
		sets:             facts.NewMap[string, *sharedAddressSet](d, nil),
	}
}

// selectorCandidatesForPod returns the policies or address sets that might select a pod with these labels. byPods is
// either ps.policiesByPods or ps.setsByPods.
func selectorCandidatesForPod[K comparable, V any](ps *Policies, byPods map[podsWithLabel]map[K]V, at input.NamespaceOnNetwork, labels map[string]string) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		ps.selectorReaders.DependOn(at)
		for k, v := range byPods[podsWithLabel{NamespaceOnNetwork: at}] {
			if !yield(k, v) {
				return
			}
		}
		for key, value := range labels {
			for k, v := range byPods[podsWithLabel{at, policy.Label{Key: key, Value: value}}] {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// isOursToReport reports whether this controller reports the status of a policy or QoS. It does if the object applies to
// one of our networks, or may be meant for one. The rest is left to other controllers, such as OVN-Kubernetes.
func (ps *Policies) isOursToReport(o object.Ref, obj *policyObject) bool {
	switch {
	case obj == nil:
		return false
	case len(ps.networksByObject[o]) > 0:
		return true
	case obj.policy != nil:
		// A NAD that doesn't exist may be a misspelling of one of ours.
		return len(obj.policy.NADs) == 0 || slices.ContainsFunc(obj.policy.NADs, func(name string) bool {
			n := ps.objects.NADs.Get(name)
			return n == nil || n.Ours
		})
	}
	selectors, _, _ := unstructured.NestedSlice(obj.source.Object, "spec", "networkSelectors")
	if obj.err == nil || len(selectors) == 0 {
		return false
	}
	for range ps.networks.Served.All() {
		return true
	}
	return false
}

// problems returns the problems of a policy or QoS: why it can't be parsed, and which of the NADs that a policy names
// are missing or rejected.
func (ps *Policies) problems(o object.Ref, obj *policyObject) (out []problem.Problem) {
	if obj.policy == nil {
		if obj.err != nil {
			out = append(out, problem.New(o, podevent.InvalidNetworkQoS, "ovn-dhcp-ipam applies none of the rules: "+obj.err.Error()))
		}
		return out
	}
	if obj.err != nil {
		out = append(out, problem.New(o, podevent.InvalidPolicy, obj.err.Error()))
	}
	for _, nad := range obj.policy.NADs {
		if ps.objects.NADs.Get(nad) == nil {
			out = append(out, problem.New(o, podevent.NetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s does not exist", nad)))
		}
		if status := ps.networks.NADs.Get(nad); status.Reason != "" {
			out = append(out, problem.New(o, podevent.NetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s is rejected: %s", nad, status.Message)))
		}
	}
	if len(out) > 0 { // what is enforced comes first, because an Event's message may be truncated
		out[0].Message = obj.describeEnforcement(slices.Sorted(maps.Keys(ps.networksByObject[o]))) + ": " + out[0].Message
	}
	return out
}

// UsingRows returns the policies and QoS that need the rows of a default deny or an address set.
func (ps *Policies) UsingRows(k rowgroup.Key) []object.Ref {
	if k.Kind != rowgroup.KindSet {
		return slices.Collect(ps.isolating.Get(k.String()))
	}
	var users []object.Ref
	for user, c := range ps.compiled.All() {
		if slices.ContainsFunc(c.addressSets(), func(s policy.Set) bool { return s.Row.Name == k.Name() }) {
			users = append(users, user.PolicyObject())
		}
	}
	return users
}

// Compile compiles a policy or QoS for each network that it applies to.
func (ps *Policies) Compile(o object.Ref) {
	obj := ps.all.Get(o)
	networks, omitted := ps.networksOf(obj)
	retained := ps.retainedNetworks(o, obj, networks)
	ps.setRetainedNetworks(o, retained)
	for _, network := range retained {
		networks[network] = true
	}
	obj = obj.onNetworks(len(networks))
	for network := range ps.networksByObject[o] {
		if !networks[network] {
			ps.replaceCompiled(o, network, compiledPolicy{})
			ps.updateResolvedTemplates(rowgroup.Policy(o, network))
		}
	}
	for network := range networks {
		n := ps.networks.PolicyNetwork(network)
		n.Switch = ps.networks.Topology(network).Switch
		now := ps.compiled.Peek(rowgroup.Policy(o, network))
		stale := now.object != obj || now.network != n
		if stale {
			now = compiledPolicy{object: obj, network: n, compiled: obj.compile(n)}
		}
		if idle := ps.selectsNoLocalPort(now); stale || idle != now.idle {
			now.idle = idle
			ps.replaceCompiled(o, network, now)
		}
		ps.updateResolvedTemplates(rowgroup.Policy(o, network))
	}
	ps.networksByObject[o] = networks
	if len(networks) == 0 {
		delete(ps.networksByObject, o)
	}
	status := Status{Ours: ps.isOursToReport(o, obj), Idle: ps.isIdleOnAllNetworks(o)}
	if status.Ours {
		status.Problems = ps.problems(o, obj)
	}
	if len(omitted) > 0 {
		message := fmt.Sprintf("the rules don't apply to the networks %s: %v", derivation.FirstFew(omitted), obj.overLimitError())
		status.Problems = append(status.Problems, problem.New(o, podevent.InvalidNetworkQoS, message))
	}
	ps.unreported[o] = status
	if obj == nil {
		ps.derivations.End(rowgroup.Compile(o))
	}
}

// networksOf returns the networks to which an object applies, and those that a QoS selects beyond its limit.
func (ps *Policies) networksOf(obj *policyObject) (networks map[string]bool, omitted []string) {
	networks = map[string]bool{}
	switch {
	case obj == nil:
	case obj.policy != nil:
		for _, nad := range obj.policy.NADs {
			ps.addNetworksOfNAD(nad, networks)
		}
	case obj.qos != nil:
		selected := ps.networksSelectedBy(obj)
		kept := min(len(selected), obj.maxNetworks)
		for _, network := range selected[:kept] {
			networks[network] = true
		}
		omitted = selected[kept:]
	}
	return networks, omitted
}

// addNetworksOfNAD adds the network of a NAD that a policy names. If the NAD is deleted or rejected, its ports are
// kept, so the networks of these ports are added and the policy keeps isolating them.
func (ps *Policies) addNetworksOfNAD(nad string, networks map[string]bool) {
	if status := ps.networks.NADs.Get(nad); status.Conf != nil {
		networks[status.Network] = true
		return
	}
	for network := range ps.rows.NetworksByNAD.Get(nad) {
		networks[network] = true
	}
}

// retainedNetworks returns the networks, other than those in named, on which a policy already has rows and stays because
// one of its NADs is deleted or rejected. The policy may be isolating the ports of other NADs there.
func (ps *Policies) retainedNetworks(o object.Ref, obj *policyObject, named map[string]bool) (networks []string) {
	isUnserved := func(name string) bool {
		n := ps.objects.NADs.Get(name)
		if n != nil && !n.Ours {
			return false // the NADs of other plugins are ignored
		}
		return ps.networks.NADs.Get(name).Conf == nil
	}
	if obj == nil || obj.policy == nil || !slices.ContainsFunc(obj.policy.NADs, isUnserved) {
		return nil
	}
	for network := range ps.rows.NetworksByPolicy.Get(o.String()) {
		if !named[network] && ps.rows.ByNetwork.Has(network) {
			networks = append(networks, network)
		}
	}
	return networks
}

func (ps *Policies) setRetainedNetworks(o object.Ref, networks []string) {
	for _, network := range networks { // add before removing, so that an unchanged element doesn't appear to change
		ps.Retained.Add(input.NamespaceOnNetwork{Network: network, Namespace: o.Namespace}.String(), o.Name, +1)
	}
	for _, network := range ps.retainedOn[o] {
		ps.Retained.Add(input.NamespaceOnNetwork{Network: network, Namespace: o.Namespace}.String(), o.Name, -1)
	}
	ps.retainedOn[o] = networks
	if len(networks) == 0 {
		delete(ps.retainedOn, o)
	}
}

// replaceCompiled replaces the compiled form of a policy or QoS on a network. Address sets that both the old and the new
// form use are kept.
func (ps *Policies) replaceCompiled(o object.Ref, network string, now compiledPolicy) {
	k := rowgroup.Policy(o, network)
	old := ps.compiled.Get(k)
	ps.compiled.Set(k, now, now.object != nil)
	ps.derivations.Begin(k)
	if p := old.policy(); p != nil {
		collections.Delete(ps.policiesByPods, selectablePods(network, p.Pods), o)
	}
	if p := now.policy(); p != nil {
		collections.Put(ps.policiesByPods, selectablePods(network, p.Pods), o, now)
	}
	changed := changedSelectors{}
	ps.indexCompiled(o, network, now, +1, changed) // add before removing, so that the sets that both use are kept
	ps.indexCompiled(o, network, old, -1, changed)
	ps.markSelectedPortsDue(changed)
}

// indexCompiled registers a policy or QoS as a user of its default denies and address sets if n is 1, and unregisters it
// if n is -1.
func (ps *Policies) indexCompiled(o object.Ref, network string, c compiledPolicy, n int, changed changedSelectors) {
	if p := c.policy(); p != nil {
		for _, d := range policy.Directions() {
			deny := rowgroup.Deny(network, o.Namespace, d)
			ps.derivations.Begin(deny)
			if p.Isolates(d) {
				ps.isolating.Add(deny.String(), o, n)
				ps.IsolatingOn.Add(network, o, n)
			}
		}
		changed.add(network, p.Pods)
	}
	for _, s := range c.addressSets() {
		ps.addAddressSetUsers(network, s, c.isQoSSourceSet(s), n, changed)
	}
}

// changedSelectors holds the selectors that one policy or QoS has added or removed, by the pods that they can select.
type changedSelectors map[input.NamespaceOnNetwork]map[policy.Label][]*policy.Selector

func (c changedSelectors) add(network string, s *policy.Selector) {
	pods := selectablePods(network, s)
	collections.Put(c, pods.NamespaceOnNetwork, pods.label, append(c[pods.NamespaceOnNetwork][pods.label], s))
}

// markSelectedPortsDue limits a change to the ports of the pods that its selectors match. A namespace can have thousands
// of pods, of which a policy may select just one. A policy can also have thousands of peers, so each port is visited once,
// and only with the selectors that its labels allow.
func (ps *Policies) markSelectedPortsDue(changed changedSelectors) {
	for at, byLabel := range changed {
		ps.selectorReaders.ChangedFor(at, func(k rowgroup.Key) bool {
			p := ps.objects.Pods.Peek(k.PodName())
			return k.Pod() == "" || p != nil && ps.anyMatches(byLabel, p)
		})
	}
}

func (ps *Policies) anyMatches(byLabel map[policy.Label][]*policy.Selector, p *input.Pod) bool {
	namespaceLabels := ps.objects.NamespaceLabels(p.Namespace)
	matches := func(s *policy.Selector) bool { return s.Matches(p.Namespace, namespaceLabels, p.Labels) }
	for key, value := range p.Labels {
		if slices.ContainsFunc(byLabel[policy.Label{Key: key, Value: value}], matches) {
			return true
		}
	}
	return slices.ContainsFunc(byLabel[policy.Label{}], matches)
}

// store stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (ps *Policies) store(o object.Ref, from *unstructured.Unstructured) (changed bool) {
	var obj *policyObject
	if from != nil {
		obj = parsePolicyObject(from)
	}
	if !ps.all.Set(o, obj, obj != nil) {
		return false
	}
	ps.derivations.Begin(rowgroup.Compile(o))
	return true
}

// OfPort returns the policies that apply to a port.
func (ps *Policies) OfPort(k rowgroup.Key) (out []evidence.Policy) {
	for _, group := range slices.Compact(ps.members.PortGroups(k)) { // a port can be in several port groups of a policy
		p := ps.compiled.Get(group)
		if p.policy() == nil {
			continue
		}
		summary := evidence.Policy{Name: group.Namespace() + "/" + group.Name()}
		for _, d := range policy.Directions() {
			if p.policy().Isolates(d) {
				summary.Isolates = append(summary.Isolates, string(d))
			}
			if p.compiled.Allows(d) {
				summary.Allows = append(summary.Allows, string(d))
			}
		}
		out = append(out, summary)
	}
	return out
}

// Set stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (ps *Policies) Set(o object.Ref, from *unstructured.Unstructured) (changed bool) {
	ps.failures.ReadWithStatus(o, func() { changed = ps.store(o, from) }, func(bug error) {
		if from == nil {
			changed = ps.store(o, nil) || changed
			return
		}
		standIn, last := standInPolicy(from, nil, bug), ps.all.Peek(o)
		if changed = !last.isStandIn() || !last.same(standIn); changed {
			ps.storeStandIn(o, standIn)
		}
	})
	if !ps.all.Peek(o).isStandIn() {
		ps.failedQoS.Set(o, false, false)
	}
	return changed
}

// TakeStatus returns the status of the policies and QoS that were compiled since the last call.
func (ps *Policies) TakeStatus() map[object.Ref]Status {
	all := ps.unreported
	ps.unreported = map[object.Ref]Status{}
	for o, status := range all {
		if obj := ps.all.Peek(o); obj.isStandIn() {
			all[o] = statusOfStandIn(o, obj, status)
		}
	}
	return all
}

// Applies reports whether k is the key of a policy or QoS that currently applies to the network named in k.
func (ps *Policies) Applies(k rowgroup.Key) bool {
	return ps.compiled.Peek(k).object != nil
}

// Exists reports whether a policy or QoS is stored.
func (ps *Policies) Exists(o object.Ref) bool {
	return ps.all.Get(o) != nil
}
