// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// A named port can have another number in each destination pod. So the destinations are divided by that number: into
// port groups for ingress, and into address sets for egress. A compiled policy has only the templates of these rows. Each
// number in use gets a copy of the template and its own ACLs, so a further pod with that number changes only members.

// NamedPort is a port that an ingress rule gives by name.
type NamedPort struct {
	Port namedport.Key
	// Group is the template of the port groups for the policy's pods that have the port.
	Group nbdb.PortGroup
}

// namedRule is the part of a rule that is about one named port.
//
// The destinations of an egress rule are the pods that its selectors match. Without peers they are the network's pods of all
// namespaces, and with an ipBlock those of their addresses that are within the block.
type namedRule struct {
	rule
	port namedport.Key
	// sources and template, the name of NamedPort.Group, are used for ingress.
	sources  []end
	template string
	// destinations are used for egress.
	destinations []Set
}

// portID returns a port's value of idNamedPort.
func portID(port namedport.Key) string { return protocols[port.Protocol] + "/" + port.Name }

func (c *Compiled) addNamedRule(r namedRule) {
	if r.direction == Egress {
		r.destinations = r.destinationSets()
		c.Sets = append(c.Sets, r.destinations...)
		c.namedRules = append(c.namedRules, r)
		return
	}
	group := r.network.portGroup(ownerPolicy, r.policy, id{idNamedPort, portID(r.port)})
	c.NamedPorts = append(c.NamedPorts, NamedPort{r.port, group})
	r.template = group.Name
	c.namedRules = append(c.namedRules, r)
}

// distinctPorts returns the ports without repetitions, sorted.
func distinctPorts(ports []NamedPort) []NamedPort {
	slices.SortFunc(ports, func(a, b NamedPort) int { return strings.Compare(portID(a.Port), portID(b.Port)) })
	return slices.CompactFunc(ports, func(a, b NamedPort) bool { return a.Port == b.Port })
}

// destinationSets returns the templates for the pods that an egress rule leads to. Only pods have named ports, so a rule
// without peers leads to all pods of the network, and a block to those with an address in it.
func (r namedRule) destinationSets() []Set {
	port := id{idNamedPort, portID(r.port)}
	allPods := &Selector{namespaces: new(everything()), pods: everything()}
	var sets []Set
	if r.any {
		sets = r.network.sets(allPods, ownerSelector, id{idName, allPods.Key()}, port)
	}
	if len(r.blocks) > 0 {
		within := id{idWithin, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, r.blocks)))}
		for _, set := range r.network.sets(allPods, ownerSelector, id{idName, allPods.Key()}, port, within) {
			set.within = r.blocks
			sets = append(sets, set)
		}
	}
	for _, peer := range r.peers {
		sets = append(sets, r.network.sets(peer.Selector, ownerSelector, id{idName, peer.Key()}, port)...)
	}
	for i := range sets {
		sets[i].Port = r.port
	}
	return distinct(sets)
}

// NumberedRow returns the name of the copy of a template for the pods whose port has this number.
func NumberedRow(template string, number int) string { return template + "_" + strconv.Itoa(number) }

func numberedIDs(template map[string]string, number int) map[string]string {
	ids := maps.Clone(template)
	ids[idNumber] = strconv.Itoa(number)
	ids[nbdb.IDKey] += ":" + ids[idNumber]
	return ids
}

// IsTemplate reports whether the set stands for the destinations of a named port.
func (s Set) IsTemplate() bool { return s.Port != namedport.Key{} }

// ForNumber returns the row of a template for the pods whose port has this number.
func (s Set) ForNumber(number int) nbdb.AddressSet {
	return nbdb.AddressSet{Name: NumberedRow(s.Row.Name, number), ExternalIDs: numberedIDs(s.Row.ExternalIDs, number)}
}

// Numbers returns the numbers that a named port has in the pods of a template, which is given by its row's name.
type Numbers func(template string) []int

// Resolve returns Rows together with the port groups and ACLs for named ports. The pods' owners choose how many numbers
// a name has, so it leaves out the rules that would exceed limit.PolicyElements. The rows are valid even then, and the error says
// what is missing.
func (c Compiled) Resolve(numbersOf Numbers) (nbdb.Rows, error) {
	rows := c.Rows
	rows.PortGroups = slices.Clip(rows.PortGroups)
	rows.ACLs = slices.Clip(rows.ACLs)
	fitting, err := c.fitNamedRules(numbersOf)
	for _, p := range c.NamedPorts {
		if !fitting.templates[p.Group.Name] {
			continue
		}
		for _, number := range numbersOf(p.Group.Name) {
			group := nbdb.PortGroup{Name: NumberedRow(p.Group.Name, number), ExternalIDs: numberedIDs(p.Group.ExternalIDs, number)}
			rows.PortGroups = append(rows.PortGroups, group)
		}
	}
	for _, a := range fitting.allowances(numbersOf) {
		rows.ACLs = append(rows.ACLs, a.acl())
	}
	return rows, err
}

// UndeclaredPorts returns the named ports that have no number in any destination of their rule, such as "Ingress tcp/http".
func (c Compiled) UndeclaredPorts(numbersOf Numbers) []string {
	var ports []string
	for _, r := range c.namedRules {
		if r.elements(numbersOf) == 0 {
			ports = append(ports, string(r.direction)+" "+portID(r.port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// elements returns how many combinations of a peer and a number the rule has.
func (r namedRule) elements(numbersOf Numbers) (n int) {
	if r.direction == Ingress {
		return max(1, len(r.peers)+len(r.blocks)) * len(numbersOf(r.template))
	}
	for _, template := range r.destinations {
		n += len(numbersOf(template.Row.Name))
	}
	return n
}

func (r namedRule) allowances(numbersOf Numbers) []allowance {
	if r.direction == Ingress {
		return r.allowIngress(numbersOf)
	}
	return r.allowEgress(numbersOf)
}

func (r namedRule) allowIngress(numbersOf Numbers) (out []allowance) {
	for _, number := range numbersOf(r.template) {
		for _, e := range r.sources {
			a := r.allowNumber(e, number)
			a.group = NumberedRow(r.template, number)
			out = append(out, a)
		}
	}
	return out
}

func (r namedRule) allowEgress(numbersOf Numbers) (out []allowance) {
	byNumber := map[int][]Set{}
	for _, template := range r.destinations {
		for _, number := range numbersOf(template.Row.Name) {
			byNumber[number] = append(byNumber[number], Set{Row: template.ForNumber(number), family: template.family})
		}
	}
	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		out = append(out, r.allowNumber(end{blockNone, references(byNumber[number])}, number))
	}
	return out
}

func (r namedRule) allowNumber(e end, number int) allowance {
	ports := l4{protocols[r.port.Protocol], []portRange{{number, number}}}
	return r.allow(e, ports, id{idNamedPort, portID(r.port)}, id{idNumber, strconv.Itoa(number)})
}

// rowElements is how many elements a port group or address set of a named port counts as. Unlike a peer in a match, it is
// a row of its own, which changes with its pods.
const rowElements = 10

// fittingRules are the first of a policy's named rules, as far as they expand to at most limit.PolicyElements.
type fittingRules struct {
	rules []namedRule
	// templates holds the names of their templates. No other template gets rows.
	templates map[string]bool
}

// fitNamedRules returns the named rules that are within the limit. The error says which are left out.
func (c Compiled) fitNamedRules(numbersOf Numbers) (fittingRules, error) {
	f := fittingRules{templates: map[string]bool{}}
	room := limit.PolicyElements
	for _, r := range c.namedRules {
		weights := r.templateWeights()
		room -= r.elements(numbersOf)
		for template, weight := range weights {
			if !f.templates[template] {
				room -= rowElements * weight * len(numbersOf(template))
			}
		}
		if room < 0 {
			return f, fmt.Errorf("the named ports allow nothing from port %q of %s rule %d on, because the pods' numbers for them expand to more than %d elements; use numbers instead",
				r.port.Name, r.direction, r.index, limit.PolicyElements)
		}
		f.rules = append(f.rules, r)
		for template := range weights {
			f.templates[template] = true
		}
	}
	return f, nil
}

// templateWeights maps the names of a rule's templates to the number of ordinary rows that each copy counts as.
func (r namedRule) templateWeights() map[string]int {
	if r.direction == Ingress {
		return map[string]int{r.template: 1}
	}
	weights := map[string]int{}
	for _, set := range r.destinations {
		weights[set.Row.Name] = set.Selector.weight()
	}
	return weights
}

func (f fittingRules) allowances(numbersOf Numbers) (out []allowance) {
	for _, r := range f.rules {
		out = append(out, r.allowances(numbersOf)...)
	}
	return out
}

// ResolvedTemplates returns the sorted names of the templates whose copies the rows of Resolve refer to.
func (c Compiled) ResolvedTemplates(numbersOf Numbers) []string {
	fitting, _ := c.fitNamedRules(numbersOf) // Resolve returns the same error.
	return slices.Sorted(maps.Keys(fitting.templates))
}
