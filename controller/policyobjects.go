// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"iter"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
)

// policyObject is a MultiNetworkPolicy or a NetworkQoS. It is immutable.
type policyObject struct {
	source *unstructured.Unstructured
	// policy allows nothing if the object can't be read.
	policy *policy.Policy // nil for a QoS
	qos    *policy.QoS    // nil for a policy, and when it can't be read
	err    error          // why it can't be read
}

func parsePolicyObject(u *unstructured.Unstructured) *policyObject {
	r := &policyObject{source: u}
	if u.GetKind() == kindPolicy {
		r.policy, r.err = policy.ParsePolicy(u)
	} else {
		r.qos, r.err = policy.ParseQoS(u)
	}
	return r
}

func (r *policyObject) same(other *policyObject) bool {
	a, b := r.source, other.source
	if a.GetUID() != b.GetUID() || a.GetGeneration() != b.GetGeneration() {
		return false // the condition has to follow
	}
	return a.GetAPIVersion() == b.GetAPIVersion() && equality.Semantic.DeepEqual(a.Object["spec"], b.Object["spec"]) &&
		a.GetAnnotations()[policy.PolicyFor] == b.GetAnnotations()[policy.PolicyFor]
}

func (r *policyObject) compile(n policy.Network) policy.Compiled {
	switch {
	case r.policy != nil:
		return r.policy.Compile(n)
	case r.qos != nil:
		return r.qos.Compile(n)
	}
	return policy.Compiled{}
}

// locality is a namespace on a network.
type locality struct{ network, namespace string }

// podsWithLabel are the pods of a namespace on a network that have a label; the zero Label stands for all.
type podsWithLabel struct {
	locality
	label policy.Label
}

// podsOf returns the pods that a selector can select.
func podsOf(network string, s *policy.Selector) podsWithLabel {
	return podsWithLabel{locality{network, s.Namespace()}, s.Label()}
}

// compiledPolicy is a policy or QoS on one network; the zero value means none.
type compiledPolicy struct {
	object   *policyObject
	network  policy.Network
	compiled policy.Compiled
}

// policy returns the MultiNetworkPolicy; nil for a QoS or none.
func (p compiledPolicy) policy() *policy.Policy {
	if p.object == nil {
		return nil
	}
	return p.object.policy
}

// policyObjects has all policies and QoS, and the networks that they apply to.
type policyObjects struct {
	*networks
	members *memberships

	all      *facts[object, *policyObject]
	compiled *facts[key, compiledPolicy] // by the key of its rows
	on       map[object]map[string]bool  // the networks of each
	looked   map[object]report           // those compiled since the loop last reported
	// policies and setsAt have the policies and address sets by the pods that they can select. Sets that select
	// namespaces by their labels are under namespace "". at has the readers of both.
	policies map[podsWithLabel]map[object]compiledPolicy
	setsAt   map[podsWithLabel]map[string]*sharedSet
	at       *notes[locality]
	// isolating has the policies that isolate pods, by the key of the default deny.
	isolating index[object]
	sets      *facts[string, *sharedSet] // by the row's name
}

// report is what to report about a policy or QoS, if it concerns our networks.
type report struct {
	concerns bool
	problems []problem
}

func newPolicyObjects(in *inputs) *policyObjects {
	d := in.derivations
	return &policyObjects{
		networks: in.networks, members: in.members,

		all:       newFacts[object, *policyObject](d),
		compiled:  newFacts[key, compiledPolicy](d),
		on:        map[object]map[string]bool{},
		looked:    map[object]report{},
		policies:  map[podsWithLabel]map[object]compiledPolicy{},
		setsAt:    map[podsWithLabel]map[string]*sharedSet{},
		at:        newNotes[locality](d),
		isolating: newIndex[object](d),
		sets:      newFacts[string, *sharedSet](d),
	}
}

// thatCanSelect returns what can select a pod with these labels, of policies or setsAt.
func thatCanSelect[K comparable, V any](ps *policyObjects, of map[podsWithLabel]map[K]V, at locality, labels map[string]string) iter.Seq2[K, V] {
	ps.at.dependOn(at)
	return func(yield func(K, V) bool) {
		for k, v := range of[podsWithLabel{locality: at}] {
			if !yield(k, v) {
				return
			}
		}
		for key, value := range labels {
			for k, v := range of[podsWithLabel{at, policy.Label{Key: key, Value: value}}] {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// concerns reports whether we report on a policy or QoS: if it applies to a network of ours, or may
// be meant for one. The rest is for others to judge, such as OVN-Kubernetes.
func (ps *policyObjects) concerns(o object, r *policyObject) bool {
	switch {
	case r == nil:
		return false
	case len(ps.on[o]) > 0:
		return true
	case r.policy != nil:
		// A NAD that doesn't exist may well be a mistake.
		return len(r.policy.NADs) == 0 || slices.ContainsFunc(r.policy.NADs, func(name string) bool {
			n := ps.objects.nads.get(name)
			return n == nil || n.ours
		})
	}
	selectors, _, _ := unstructured.NestedSlice(r.source.Object, "spec", "networkSelectors")
	if r.err == nil || len(selectors) == 0 {
		return false
	}
	for range ps.networks.served.all() {
		return true
	}
	return false
}

// problems returns why a policy or QoS can't be read, and which NADs a policy names that are missing or refused.
func (ps *policyObjects) problems(o object, r *policyObject) (out []problem) {
	if r.policy == nil {
		if r.err != nil {
			out = append(out, problem{o, ReasonInvalidQoS, r.err.Error()})
		}
		return out
	}
	if r.err != nil {
		out = append(out, problem{o, ReasonInvalidPolicy,
			r.err.Error() + "; until this is fixed, the policy allows no traffic for the pods that it selects"})
	}
	for _, nad := range r.policy.NADs {
		if ps.objects.nads.get(nad) == nil {
			out = append(out, problem{o, ReasonNetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s does not exist", nad)})
		}
		if status := ps.networks.nads.get(nad); status.reason != "" {
			out = append(out, problem{o, ReasonNetworkUnusable, fmt.Sprintf("NetworkAttachmentDefinition %s is refused: %s", nad, status.message)})
		}
	}
	return out
}

// usersOf returns the policies and QoS that need the rows of a default deny or an address set.
func (ps *policyObjects) usersOf(k key) []object {
	if k.group != groupSet {
		return slices.Collect(ps.isolating.of(k.String()))
	}
	var users []object
	for user, c := range ps.compiled.all() {
		if slices.ContainsFunc(c.compiled.Sets, func(s policy.Set) bool { return s.Row.Name == k.name }) {
			users = append(users, user.policyObject())
		}
	}
	return users
}

// compile compiles a policy or QoS for each network that it applies to.
func (ps *policyObjects) compile(o object) {
	r := ps.all.get(o)
	networks := ps.networksOf(o, r)
	for network := range ps.on[o] {
		if !networks[network] {
			ps.exchange(o, network, compiledPolicy{})
		}
	}
	for network := range networks {
		n := ps.networks.compiler(network)
		if old := ps.compiled.peek(policyKey(o, network)); old.object != r || old.network != n {
			ps.exchange(o, network, compiledPolicy{r, n, r.compile(n)})
		}
	}
	if ps.on[o] = networks; len(networks) == 0 {
		delete(ps.on, o)
	}
	said := report{concerns: ps.concerns(o, r)}
	if said.concerns {
		said.problems = ps.problems(o, r)
	}
	if ps.looked[o] = said; r == nil {
		ps.derivations.end(compileKey(o))
	}
}

func (ps *policyObjects) networksOf(o object, r *policyObject) map[string]bool {
	networks := map[string]bool{}
	switch {
	case r == nil:
	case r.policy != nil:
		for _, nad := range r.policy.NADs {
			ps.addNetworksOf(o, nad, networks)
		}
	case r.qos != nil:
		for name, status := range ps.networks.nads.all() {
			if n := ps.objects.nads.get(name); status.conf != nil && n != nil && r.qos.Selects(n.source, ps.objects.labelsOf(n.source.GetNamespace())) {
				networks[status.network] = true
			}
		}
	}
	return networks
}

// addNetworksOf adds the network of a NAD that a policy names. If the NAD is gone or refused, its
// ports stay as they are, and so must the policy that isolates them.
func (ps *policyObjects) addNetworksOf(o object, nad string, networks map[string]bool) {
	if status := ps.networks.nads.get(nad); status.conf != nil {
		networks[status.network] = true
		return
	}
	for network := range ps.rows.networksByNAD.of(nad) {
		networks[network] = true
	}
	for network := range ps.rows.networksByPolicy.of(o.String()) {
		if ps.rows.byNetwork.has(network) {
			networks[network] = true
		}
	}
}

// exchange replaces a policy or QoS on a network. Address sets that the old and the new one use stay.
func (ps *policyObjects) exchange(o object, network string, now compiledPolicy) {
	k := policyKey(o, network)
	old := ps.compiled.get(k)
	ps.compiled.set(k, now, now.object != nil)
	ps.derivations.begin(k)
	if p := old.policy(); p != nil {
		drop(ps.policies, podsOf(network, p.Pods), o)
	}
	if p := now.policy(); p != nil {
		put(ps.policies, podsOf(network, p.Pods), o, now)
	}
	ps.count(o, network, now, +1) // first, so that the sets that both use stay
	ps.count(o, network, old, -1)
}

// count adds what a policy or QoS isolates and which sets it uses if n is 1, and removes that if n is -1.
func (ps *policyObjects) count(o object, network string, c compiledPolicy, n int) {
	if p := c.policy(); p != nil {
		for _, d := range policy.Directions() {
			deny := denyKey(network, o.namespace, d)
			ps.derivations.begin(deny)
			if p.Isolates(d) {
				ps.isolating.add(deny.String(), o, n)
			}
		}
		ps.at.changedFor(podsOf(network, p.Pods).locality, ps.selects(p.Pods))
	}
	for _, s := range c.compiled.Sets {
		ps.countUser(network, s, n)
	}
}

// selects returns a filter for changedFor: of all ports, a change concerns only those of the selected pods. The filter
// saves time, and nothing depends on it: a namespace can have thousands of pods, and a policy select one.
func (ps *policyObjects) selects(s *policy.Selector) func(key) bool {
	return func(k key) bool {
		p := ps.objects.pods.peek(k.podName())
		return k.pod == "" || p != nil && s.Matches(p.namespace, ps.objects.labelsOf(p.namespace), p.labels)
	}
}

// put sets an element of a map of maps; drop deletes one.
func put[A, B comparable, V any](m map[A]map[B]V, a A, b B, v V) {
	if m[a] == nil {
		m[a] = map[B]V{}
	}
	m[a][b] = v
}

func drop[A, B comparable, V any](m map[A]map[B]V, a A, b B) {
	if delete(m[a], b); len(m[a]) == 0 {
		delete(m, a)
	}
}
