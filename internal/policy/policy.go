// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// PolicyFor is the annotation that names the networks of a MultiNetworkPolicy. It is a
// comma-separated list of NADs: "namespace/name", or "name" for one in the policy's own namespace.
const PolicyFor = "k8s.v1.cni.cncf.io/policy-for"

// Policy is a MultiNetworkPolicy.
type Policy struct {
	// Namespace and Name are the object's.
	Namespace, Name string
	// NADs are the NADs of its networks, as "namespace/name", sorted. On such a network, the policy
	// applies to all ports of the pods that it selects.
	NADs []string
	// Pods selects the pods that the policy applies to.
	Pods *Selector

	rules    map[Direction][]traffic // only has the directions that the policy is about
	elements int
}

// Elements returns how many rules, peers, prefixes, ports and labels the policy has.
func (p *Policy) Elements() int { return p.elements }

// Values of idBlock: blockNone is for ACLs whose peers are selectors or any address, blockAll for
// the ACL with all address blocks of a rule.
const (
	blockNone = "-1"
	blockAll  = "-2"
)

// ParsePolicy reads a MultiNetworkPolicy of k8s.cni.cncf.io, v1beta1 or v1beta2. Its error names
// wrong fields and their values. Even then it returns a policy, which allows nothing to the pods that
// it selects, in its directions. If the selector can't be read, these are all pods of the
// namespace. If the directions can't be read, it is both.
func ParsePolicy(u *unstructured.Unstructured) (*Policy, error) {
	v := &validator{}
	v.identity(u, "MultiNetworkPolicy", "k8s.cni.cncf.io/v1beta1", "k8s.cni.cncf.io/v1beta2")
	p := &Policy{
		Namespace: u.GetNamespace(),
		Name:      u.GetName(),
		NADs:      v.policyFor(u),
		rules:     map[Direction][]traffic{},
	}
	at := field.NewPath("spec")
	spec := decodeSpec[policySpec](v, u.Object, "podSelector", "policyTypes")
	p.Pods = &Selector{namespace: p.Namespace, pods: v.labels(at.Child("podSelector"), spec.PodSelector)}
	types := v.policyTypes(at.Child("policyTypes"), spec.PolicyTypes)
	if len(types) == 0 {
		types = impliedTypes(u)
	}
	rules := map[Direction][]traffic{}
	for i, rule := range spec.Ingress {
		rules[Ingress] = append(rules[Ingress], v.traffic(at.Child("ingress").Index(i), "from", rule.From, rule.Ports, p.Namespace))
	}
	for i, rule := range spec.Egress {
		rules[Egress] = append(rules[Egress], v.traffic(at.Child("egress").Index(i), "to", rule.To, rule.Ports, p.Namespace))
	}
	for _, d := range types {
		p.rules[d] = rules[d]
		if v.errors() > 0 {
			p.rules[d] = nil
		}
	}
	p.elements = v.elements
	return p, v.err()
}

func (v *validator) policyFor(u *unstructured.Unstructured) []string {
	at := field.NewPath("metadata", "annotations").Key(PolicyFor)
	text := u.GetAnnotations()[PolicyFor]
	var out []string
	for nad := range strings.SplitSeq(text, ",") {
		nad = strings.TrimSpace(nad)
		namespace, name, ok := strings.Cut(nad, "/")
		switch {
		case nad == "":
		case !ok:
			out = append(out, u.GetNamespace()+"/"+nad)
		case namespace != "" && name != "" && !strings.Contains(name, "/"):
			out = append(out, nad)
		default:
			v.note(at, nad, "must be the name or namespace/name of a NetworkAttachmentDefinition")
		}
	}
	if len(out) == 0 {
		v.note(at, text, "must name at least one NetworkAttachmentDefinition")
	}
	slices.Sort(out)
	out = slices.Compact(out)
	// The policy keeps the NADs past the limit, or its pods would not be isolated on their networks.
	v.mistakes.Add(limit.Check(at.String(), len(out), "NADs", limit.PolicyNADs))
	return out
}

// impliedTypes returns the directions of a policy of which no policyTypes were decoded: Ingress alone if it is certain
// that it has neither those nor egress rules. It looks at the object, since fields with errors are not decoded.
func impliedTypes(u *unstructured.Unstructured) []Direction {
	if len(unknownFields(u.Object, topLevelFields...)) > 0 { // it may be meant as the spec, or a part of it
		return Directions()
	}
	spec, _ := u.Object["spec"].(map[string]any)
	for _, name := range unknownFields(spec, "podSelector", "policyTypes", "ingress", "egress") {
		if _, isList := spec[name].([]any); isList { // it may be meant as egress
			return Directions()
		}
	}
	for _, name := range []string{"policyTypes", "egress"} {
		value, _, err := unstructured.NestedFieldNoCopy(u.Object, "spec", name)
		list, isList := value.([]any)
		if err != nil || value != nil && !isList || len(list) > 0 {
			return Directions()
		}
	}
	return []Direction{Ingress}
}

// policyTypes converts the directions. It returns both if one is wrong.
func (v *validator) policyTypes(at *field.Path, types []networkingv1.PolicyType) []Direction {
	before := v.errors()
	var out []Direction
	for i, name := range types {
		if !slices.Contains(Directions(), Direction(name)) {
			v.note(at.Index(i), string(name), "must be Ingress or Egress")
		}
		out = append(out, Direction(name))
	}
	if v.errors() > before {
		return Directions()
	}
	return out
}

// Isolates reports whether the policy isolates its pods in a direction, so that they may do only
// what some policy allows. Such pods belong to the group of Network.DefaultDeny.
func (p *Policy) Isolates(d Direction) bool {
	_, ok := p.rules[d]
	return ok
}

// Compiled has the rows of a policy or QoS on one network, and the address sets that their matches
// refer to, sorted by name. Other policies can refer to the same sets.
type Compiled struct {
	Rows nbdb.Rows
	Sets []Set
	// Sources are the sets of the addresses that the traffic of a QoS comes from.
	// While all of them are empty, the rows match nothing.
	Sources []Set
	// NamedPorts are the ports that the ingress rules of a policy give by name. Those of its egress rules are in Sets.
	NamedPorts []NamedPort

	namedRules []namedRule
}

// Allows reports whether a policy allows anything in a direction.
func (c Compiled) Allows(d Direction) bool {
	if slices.ContainsFunc(c.namedRules, func(r namedRule) bool { return r.direction == d }) {
		return true
	}
	return slices.ContainsFunc(c.Rows.ACLs, func(a nbdb.ACL) bool { return a.ExternalIDs[idDirection] == string(d) })
}

// Compile returns the port group for the ports of the policy's pods, and the ACLs for what the
// policy allows. Network.DefaultDeny has the ACLs that deny the rest, and Compiled.Resolve adds those for named ports.
func (p *Policy) Compile(n Network) Compiled {
	group := n.portGroup(ownerPolicy, p.id())
	c := Compiled{Rows: nbdb.Rows{PortGroups: []nbdb.PortGroup{group}}}
	for _, r := range p.rulesOn(n, group.Name) {
		c.addRule(r)
	}
	c.Sets = distinct(c.Sets)
	c.NamedPorts = distinctPorts(c.NamedPorts)
	return c
}

func (p *Policy) id() id { return id{idName, p.Namespace + ":" + p.Name} }

// rulesOn returns the policy's rules for the ports of a port group.
func (p *Policy) rulesOn(n Network, group string) (out []rule) {
	for _, d := range Directions() {
		for i, t := range p.rules[d] {
			out = append(out, rule{traffic: t, network: n, policy: p.id(), group: group, direction: d, index: i})
		}
	}
	return out
}

func (c *Compiled) addRule(r rule) {
	sets := r.sets(r.network)
	if len(r.l4) > 0 || r.direction == Ingress { // named ports have their own sets of destinations
		c.Sets = append(c.Sets, sets...)
	}
	ends := r.ends(references(sets))
	for _, a := range r.allowances(ends) {
		c.Rows.ACLs = append(c.Rows.ACLs, a.acl())
	}
	for _, port := range r.named {
		c.addNamedRule(namedRule{rule: r, port: port, sources: ends})
	}
}

// distinct returns the sets without repetitions, sorted by name.
func distinct(sets []Set) []Set {
	slices.SortFunc(sets, func(a, b Set) int { return strings.Compare(a.Row.Name, b.Row.Name) })
	return slices.CompactFunc(sets, func(a, b Set) bool { return a.Row.Name == b.Row.Name })
}

// rule is an ingress or egress rule of a policy on a network.
type rule struct {
	traffic
	network Network
	policy  id
	// group is the name of the port group whose ports the rule applies to.
	group     string
	direction Direction
	index     int
}

// end has some peers of a rule, and their ACL's value of idBlock.
type end struct {
	block string
	peers addresses // nil for any address
}

// ends returns the peers of a rule: any address, or the pods in address sets and the address blocks. It returns none if
// the exceptions leave nothing of the blocks, or if the network doesn't have their version of IP.
func (r rule) ends(pods addresses) []end {
	if r.any {
		return []end{{block: blockNone}}
	}
	var out []end
	if len(pods) > 0 {
		out = append(out, end{blockNone, pods})
	}
	if blocks := r.addBlocks(r.network, addresses{}); len(blocks) > 0 {
		out = append(out, end{blockAll, blocks})
	}
	return out
}

// allowances returns what a rule allows, except for its named ports.
func (r rule) allowances(ends []end) (out []allowance) {
	for _, e := range ends {
		for _, l := range r.l4 {
			out = append(out, r.allow(e, l))
		}
	}
	return out
}

// allowance is the part of a rule that one ACL allows.
type allowance struct {
	network   Network
	group     string
	direction Direction
	peers     addresses // nil for any address
	l4        l4
	identity  []id
}

// allow returns the allowance for some peers and ports of a rule. further is added to its identity.
func (r rule) allow(e end, l l4, further ...id) allowance {
	identity := []id{r.policy, {idDirection, string(r.direction)}, {idGress, strconv.Itoa(r.index)}, {idProtocol, l.protocol}, {idBlock, e.block}}
	return allowance{network: r.network, group: r.group, direction: r.direction, peers: e.peers, l4: l, identity: slices.Concat(identity, further)}
}

func (a allowance) acl() nbdb.ACL {
	match := and(a.peerMatch(a.direction), a.l4.match(destination), a.direction.of(a.group))
	return policyACL(a.group, a.direction, priorityAllow, match, actionAllowRelated, a.network.externalIDs(ownerPolicy, a.identity...))
}

// peerMatch returns a match for packets from (ingress) or to (egress) the peers.
func (a allowance) peerMatch(d Direction) string {
	switch {
	case a.peers != nil:
		return a.peers.match(d.peer())
	case a.network.IPv6:
		return "(ip4 || ip6)"
	}
	return "ip4"
}
