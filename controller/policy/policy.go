// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation/field"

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

	rules map[Direction][]traffic // only has the directions that the policy is about
}

// Values of idBlock: blockNone is for ACLs whose peers are selectors or any address, blockAll for
// the ACL with all address blocks of a rule.
const (
	blockNone = "-1"
	blockAll  = "-2"
)

// ParsePolicy reads a MultiNetworkPolicy of k8s.cni.cncf.io, v1beta1 or v1beta2. Its error names
// each wrong field and value. Even then it returns a policy, which allows nothing to the pods that
// it selects, in its directions. If the selector can't be read, these are all pods of the
// namespace. If the directions can't be read, it is both.
func ParsePolicy(u *unstructured.Unstructured) (*Policy, error) {
	r := &reader{}
	r.identity(u, "MultiNetworkPolicy", "k8s.cni.cncf.io/v1beta1", "k8s.cni.cncf.io/v1beta2")
	p := &Policy{
		Namespace: u.GetNamespace(),
		Name:      u.GetName(),
		NADs:      r.policyFor(u),
		rules:     map[Direction][]traffic{},
	}
	pods, types, rules := r.spec(u.Object["spec"], p.Namespace)
	p.Pods = &Selector{namespace: p.Namespace, pods: pods}
	for _, d := range types {
		p.rules[d] = rules[d]
		if r.errors() > 0 {
			p.rules[d] = nil
		}
	}
	return p, r.err()
}

func (r *reader) policyFor(u *unstructured.Unstructured) []string {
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
			r.note(at, nad, "must be the name or namespace/name of a NetworkAttachmentDefinition")
		}
	}
	if len(out) == 0 {
		r.note(at, text, "must name at least one NetworkAttachmentDefinition")
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (r *reader) spec(v any, namespace string) (pods labelSelector, types []Direction, rules map[Direction][]traffic) {
	pods, rules = everything(), map[Direction][]traffic{}
	implied := []Direction{Ingress} // if there are no policyTypes
	if _, ok := v.(map[string]any); v != nil && !ok {
		implied = Directions()
	}
	r.fields(field.NewPath("spec"), v, []child{
		{"podSelector", func(at *field.Path, v any) {
			before := r.errors()
			if selector := r.labels(at, v); r.errors() == before {
				pods = selector
			}
		}},
		{"policyTypes", func(at *field.Path, v any) { types = r.policyTypes(at, v) }},
		{"ingress", func(at *field.Path, v any) {
			rules[Ingress] = listOf(r, at, v, func(at *field.Path, v any) traffic { return r.traffic(at, v, "from", namespace) })
		}},
		{"egress", func(at *field.Path, v any) {
			rules[Egress] = listOf(r, at, v, func(at *field.Path, v any) traffic { return r.traffic(at, v, "to", namespace) })
			if list, ok := v.([]any); !ok || len(list) > 0 {
				implied = Directions()
			}
		}},
	})
	if len(types) == 0 {
		types = implied
	}
	return pods, types, rules
}

// policyTypes reads the directions. It returns both if it can't read one.
func (r *reader) policyTypes(at *field.Path, v any) []Direction {
	before := r.errors()
	out := listOf(r, at, v, func(at *field.Path, v any) Direction {
		name, _ := v.(string)
		if !slices.Contains(Directions(), Direction(name)) {
			r.note(at, v, "must be Ingress or Egress")
		}
		return Direction(name)
	})
	if r.errors() > before {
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
	// Source is the name of the IPv4 set among Sources.
	//
	// Deprecated: Use Sources.
	Source string
}

// Allows reports whether a policy allows anything in a direction.
func (c Compiled) Allows(d Direction) bool {
	return slices.ContainsFunc(c.Rows.ACLs, func(a nbdb.ACL) bool { return a.ExternalIDs[idDirection] == string(d) })
}

// Compile returns the port group for the ports of the policy's pods, and the ACLs for what the
// policy allows. Network.DefaultDeny has the ACLs that deny the rest.
func (p *Policy) Compile(n Network) Compiled {
	name := id{idName, p.Namespace + ":" + p.Name}
	group := n.portGroup(ownerPolicy, name)
	out := nbdb.Rows{PortGroups: []nbdb.PortGroup{group}}
	var all []Set
	for _, d := range Directions() {
		for i, rule := range p.rules[d] {
			sets := rule.sets(n)
			all = append(all, sets...)
			for _, e := range rule.ends(n, d, references(sets)) {
				for _, l := range rule.l4 {
					ids := n.externalIDs(ownerPolicy, name, id{idDirection, string(d)}, id{idGress, strconv.Itoa(i)},
						id{idProtocol, l.protocol}, id{idBlock, e.block})
					match := and(e.match, l.match, d.of(group.Name))
					out.ACLs = append(out.ACLs, policyACL(group.Name, d, priorityAllow, match, actionAllowRelated, ids))
				}
			}
		}
	}
	return Compiled{Rows: out, Sets: distinct(all)}
}

// end is a match for the peer's address, and the ACL's value of idBlock.
type end struct{ block, match string }

// ends returns the matches for the peers of a rule: any address, or the pods in address sets and
// the address blocks. It returns none if the exceptions leave nothing of the blocks, or if the
// network doesn't have their version of IP.
func (t traffic) ends(n Network, d Direction, pods addresses) []end {
	if t.any && n.IPv6 {
		return []end{{blockNone, "(ip4 || ip6)"}}
	}
	if t.any {
		return []end{{blockNone, "ip4"}}
	}
	var out []end
	if len(pods) > 0 {
		out = append(out, end{blockNone, pods.match(d.peer())})
	}
	if blocks := t.addBlocks(n, addresses{}); len(blocks) > 0 {
		out = append(out, end{blockAll, blocks.match(d.peer())})
	}
	return out
}

// distinct returns the sets without repetitions, sorted by name.
func distinct(sets []Set) []Set {
	slices.SortFunc(sets, func(a, b Set) int { return strings.Compare(a.Row.Name, b.Row.Name) })
	return slices.CompactFunc(sets, func(a, b Set) bool { return a.Row.Name == b.Row.Name })
}
