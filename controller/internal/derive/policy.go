// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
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

// namespaceOnNetwork identifies the pods of one namespace on one network.
type namespaceOnNetwork struct{ network, namespace string }

func (l namespaceOnNetwork) String() string { return l.namespace + "/" + l.network }

// podsWithLabel identifies the pods of a namespace on a network that have a certain label. The zero Label stands for all
// of them.
type podsWithLabel struct {
	namespaceOnNetwork
	label policy.Label
}

// selectablePods returns the index key of the pods that a selector can select.
func selectablePods(network string, s *policy.Selector) podsWithLabel {
	return podsWithLabel{namespaceOnNetwork{network, s.Namespace()}, s.Label()}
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

// policyObjects holds all policies and QoS, and compiles each of them for the networks that it applies to.
type policyObjects struct {
	derivations *graph
	objects     *sourceObjects
	rows        *existingRows
	members     *groupMemberships
	networks    *networks

	all              *factMap[object.Ref, *policyObject]
	compiled         *factMap[rowgroup.Key, compiledPolicy] // by the key of its rows
	networksByObject map[object.Ref]map[string]bool         // the networks that each policy or QoS applies to
	unreported       map[object.Ref]PolicyStatus            // those compiled since the last takePolicyStatus
	// policiesByPods and setsByPods index the policies and address sets by the pods that they can select. Sets that
	// select namespaces by their labels are under the namespace "". selectorReaders tracks the derivations that read
	// either map.
	policiesByPods  map[podsWithLabel]map[object.Ref]compiledPolicy
	setsByPods      map[podsWithLabel]map[string]*sharedAddressSet
	selectorReaders *signals[namespaceOnNetwork]
	// isolating maps the key of a default deny to the policies that need it because they isolate pods.
	isolating index[object.Ref]
	// isolatingOn maps a network to these policies, which make OVN track its connections.
	isolatingOn index[object.Ref]
	sets        *factMap[string, *sharedAddressSet] // by the row's name
	// resolving maps the template of a named port's address sets to the policies that need its rows, and resolvedBy is the
	// reverse.
	resolving  index[rowgroup.Key]
	resolvedBy map[rowgroup.Key][]string
	// retained maps a namespaceOnNetwork to the names of the policies that stay on the network although their NAD is
	// deleted or rejected: see retainedNetworks.
	retained   index[string]
	retainedOn map[object.Ref][]string // the networks on which each policy is retained
}

// PolicyStatus is what to report about a policy or QoS, if it concerns our networks.
type PolicyStatus struct {
	// Ours means that the policy or QoS applies to one of our networks, or may be meant for one. Other controllers
	// report on the rest.
	Ours     bool
	Problems []problem.Problem
}

func newPolicyObjects(st *State) *policyObjects {
	d := st.derivations
	return &policyObjects{
		derivations: st.derivations,
		objects:     st.objects,
		rows:        st.rows,
		members:     st.members,
		networks:    st.networks,

		all:              facts.NewMap[object.Ref, *policyObject](d, (*policyObject).same),
		compiled:         facts.NewMap[rowgroup.Key, compiledPolicy](d, nil),
		networksByObject: map[object.Ref]map[string]bool{},
		unreported:       map[object.Ref]PolicyStatus{},
		policiesByPods:   map[podsWithLabel]map[object.Ref]compiledPolicy{},
		setsByPods:       map[podsWithLabel]map[string]*sharedAddressSet{},
		selectorReaders:  facts.NewSignals[namespaceOnNetwork](d),
		isolating:        facts.NewIndex[object.Ref](d),
		isolatingOn:      facts.NewIndex[object.Ref](d),
		resolving:        facts.NewIndex[rowgroup.Key](d),
		resolvedBy:       map[rowgroup.Key][]string{},
		retained:         facts.NewIndex[string](d),
		retainedOn:       map[object.Ref][]string{},
		sets:             facts.NewMap[string, *sharedAddressSet](d, nil),
	}
}

// selectorCandidatesForPod returns the policies or address sets that might select a pod with these labels. byPods is
// either ps.policiesByPods or ps.setsByPods.
func selectorCandidatesForPod[K comparable, V any](ps *policyObjects, byPods map[podsWithLabel]map[K]V, at namespaceOnNetwork, labels map[string]string) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		ps.selectorReaders.DependOn(at)
		for k, v := range byPods[podsWithLabel{namespaceOnNetwork: at}] {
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
func (ps *policyObjects) isOursToReport(o object.Ref, obj *policyObject) bool {
	switch {
	case obj == nil:
		return false
	case len(ps.networksByObject[o]) > 0:
		return true
	case obj.policy != nil:
		// A NAD that doesn't exist may be a misspelling of one of ours.
		return len(obj.policy.NADs) == 0 || slices.ContainsFunc(obj.policy.NADs, func(name string) bool {
			n := ps.objects.nads.Get(name)
			return n == nil || n.ours
		})
	}
	selectors, _, _ := unstructured.NestedSlice(obj.source.Object, "spec", "networkSelectors")
	if obj.err == nil || len(selectors) == 0 {
		return false
	}
	for range ps.networks.served.All() {
		return true
	}
	return false
}

// problems returns the problems of a policy or QoS: why it can't be parsed, and which of the NADs that a policy names
// are missing or rejected.
func (ps *policyObjects) problems(o object.Ref, obj *policyObject) (out []problem.Problem) {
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
		if ps.objects.nads.Get(nad) == nil {
			out = append(out, problem.New(o, podevent.NetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s does not exist", nad)))
		}
		if status := ps.networks.nads.Get(nad); status.reason != "" {
			out = append(out, problem.New(o, podevent.NetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s is rejected: %s", nad, status.message)))
		}
	}
	if len(out) > 0 { // what is enforced comes first, because an Event's message may be truncated
		out[0].Message = obj.describeEnforcement(slices.Sorted(maps.Keys(ps.networksByObject[o]))) + ": " + out[0].Message
	}
	return out
}

// policiesUsingRows returns the policies and QoS that need the rows of a default deny or an address set.
func (ps *policyObjects) policiesUsingRows(k rowgroup.Key) []object.Ref {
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

// compile compiles a policy or QoS for each network that it applies to.
func (ps *policyObjects) compile(o object.Ref) {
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
		n := ps.networks.policyNetwork(network)
		n.Switch = ps.networks.topology(network).Switch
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
	status := PolicyStatus{Ours: ps.isOursToReport(o, obj)}
	if status.Ours {
		status.Problems = ps.problems(o, obj)
	}
	if len(omitted) > 0 {
		message := fmt.Sprintf("the rules don't apply to the networks %s: %v", firstFew(omitted), obj.overLimitError())
		status.Problems = append(status.Problems, problem.New(o, podevent.InvalidNetworkQoS, message))
	}
	ps.unreported[o] = status
	if obj == nil {
		ps.derivations.End(rowgroup.Compile(o))
	}
}

// networksOf returns the networks to which an object applies, and those that a QoS selects beyond its limit.
func (ps *policyObjects) networksOf(obj *policyObject) (networks map[string]bool, omitted []string) {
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
func (ps *policyObjects) addNetworksOfNAD(nad string, networks map[string]bool) {
	if status := ps.networks.nads.Get(nad); status.conf != nil {
		networks[status.network] = true
		return
	}
	for network := range ps.rows.networksByNAD.Get(nad) {
		networks[network] = true
	}
}

// retainedNetworks returns the networks, other than those in named, on which a policy already has rows and stays because
// one of its NADs is deleted or rejected. The policy may be isolating the ports of other NADs there.
func (ps *policyObjects) retainedNetworks(o object.Ref, obj *policyObject, named map[string]bool) (networks []string) {
	isUnserved := func(name string) bool {
		n := ps.objects.nads.Get(name)
		if n != nil && !n.ours {
			return false // the NADs of other plugins are ignored
		}
		return ps.networks.nads.Get(name).conf == nil
	}
	if obj == nil || obj.policy == nil || !slices.ContainsFunc(obj.policy.NADs, isUnserved) {
		return nil
	}
	for network := range ps.rows.networksByPolicy.Get(o.String()) {
		if !named[network] && ps.rows.byNetwork.Has(network) {
			networks = append(networks, network)
		}
	}
	return networks
}

func (ps *policyObjects) setRetainedNetworks(o object.Ref, networks []string) {
	for _, network := range networks { // add before removing, so that an unchanged element doesn't appear to change
		ps.retained.Add(namespaceOnNetwork{network, o.Namespace}.String(), o.Name, +1)
	}
	for _, network := range ps.retainedOn[o] {
		ps.retained.Add(namespaceOnNetwork{network, o.Namespace}.String(), o.Name, -1)
	}
	ps.retainedOn[o] = networks
	if len(networks) == 0 {
		delete(ps.retainedOn, o)
	}
}

// replaceCompiled replaces the compiled form of a policy or QoS on a network. Address sets that both the old and the new
// form use are kept.
func (ps *policyObjects) replaceCompiled(o object.Ref, network string, now compiledPolicy) {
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
	ps.indexCompiled(o, network, now, +1) // add before removing, so that the sets that both use are kept
	ps.indexCompiled(o, network, old, -1)
}

// indexCompiled registers a policy or QoS as a user of its default denies and address sets if n is 1, and unregisters it
// if n is -1.
func (ps *policyObjects) indexCompiled(o object.Ref, network string, c compiledPolicy, n int) {
	if p := c.policy(); p != nil {
		for _, d := range policy.Directions() {
			deny := rowgroup.Deny(network, o.Namespace, d)
			ps.derivations.Begin(deny)
			if p.Isolates(d) {
				ps.isolating.Add(deny.String(), o, n)
				ps.isolatingOn.Add(network, o, n)
			}
		}
		ps.selectorReaders.ChangedFor(selectablePods(network, p.Pods).namespaceOnNetwork, ps.selectedPortsFilter(p.Pods))
	}
	for _, s := range c.addressSets() {
		ps.addAddressSetUsers(network, s, c.isQoSSourceSet(s), n)
	}
}

// selectedPortsFilter returns a filter for ChangedFor that limits a change to the ports of the pods that a selector
// matches. The filter is only an optimization: a namespace can have thousands of pods, of which a policy may select just
// one.
func (ps *policyObjects) selectedPortsFilter(s *policy.Selector) func(rowgroup.Key) bool {
	return func(k rowgroup.Key) bool {
		p := ps.objects.pods.Peek(k.PodName())
		return k.Pod() == "" || p != nil && s.Matches(p.namespace, ps.objects.namespaceLabels(p.namespace), p.labels)
	}
}

// setPolicy stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (ps *policyObjects) setPolicy(o object.Ref, from *unstructured.Unstructured) (changed bool) {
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

// policiesOfPort returns the policies that apply to a port.
func (ps *policyObjects) policiesOfPort(k rowgroup.Key) (out []trace.Policy) {
	for _, group := range slices.Compact(ps.members.portGroups(k)) { // a port can be in several port groups of a policy
		p := ps.compiled.Get(group)
		if p.policy() == nil {
			continue
		}
		summary := trace.Policy{Name: group.Namespace() + "/" + group.Name()}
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

// takePolicyStatus returns the status of the policies and QoS that were compiled since the last call.
func (ps *policyObjects) takePolicyStatus() map[object.Ref]PolicyStatus {
	status := ps.unreported
	ps.unreported = map[object.Ref]PolicyStatus{}
	return status
}
