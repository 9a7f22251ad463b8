// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"slices"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// numbersListName returns the name of a member list that no database row uses. It lists the numbers that a named port has
// in the pods of a template (see package policy). It changes only with the first and the last pod that has a number.
func numbersListName(template string) string { return "numbers of " + template }

// namedPortMemberships turns the membership in a template into that in the row for the number which a named port has in
// a pod, and notes that the number is in use. It returns nothing if the pod lacks the port.
func namedPortMemberships(template nbrows.Membership, ports *namedport.Index, port namedport.Key) []nbrows.Membership {
	number, ok := ports.Number(port)
	if !ok {
		return nil
	}
	return []nbrows.Membership{
		{Group: template.Group, Row: policy.NumberedRow(template.Row, number), Element: template.Element},
		{Group: template.Group, Row: numbersListName(template.Row), Element: strconv.Itoa(number)},
	}
}

// numbersOf implements policy.Numbers.
func (ps *Policies) numbersOf(template string) (numbers []int) {
	for text := range ps.members.MembersOf(numbersListName(template)).All() {
		number, _ := strconv.Atoi(text) // namedPortMemberships has written it
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return numbers
}

// UndeclaredPorts returns the named ports that no destination pod declares, by the name of each policy of a port.
func (ps *Policies) UndeclaredPorts(k rowgroup.Key) map[string][]string {
	out := map[string][]string{}
	for _, group := range slices.Compact(ps.members.PortGroups(k)) {
		if ports := ps.compiled.Get(group).compiled.UndeclaredPorts(ps.numbersOf); len(ports) > 0 {
			out[group.Namespace()+"/"+group.Name()] = ports
		}
	}
	return out
}
