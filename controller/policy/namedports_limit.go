// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"maps"
	"slices"
)

// rowElements is how many elements a port group or address set of a named port counts as. Unlike a peer in a match, it is
// a row of its own, which changes with its pods.
const rowElements = 10

// fittingRules are the first of a policy's named rules, as far as they expand to at most maxElements.
type fittingRules struct {
	rules []namedRule
	// templates holds the names of their templates. No other template gets rows.
	templates map[string]bool
}

// fitNamedRules returns the named rules that are within the limit. The error says which are left out.
func (c Compiled) fitNamedRules(numbersOf Numbers) (fittingRules, error) {
	f := fittingRules{templates: map[string]bool{}}
	room := maxElements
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
				r.port.Name, r.direction, r.index, maxElements)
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
