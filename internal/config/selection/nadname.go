// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Candidates returns the elements for which Multus may be attaching an interface. Multus doesn't say from which NAD a
// configuration comes, so the name of the interface is the only sign of that.
//
// The elements of direct name the interface, or have the position that gives it its name: net1, net2 and so on. But Multus
// numbers the interfaces of its defaultNetworks first, which no pod selects and which we can't see. So the call may also be
// for an element at an earlier position, or for no element at all.
func (s Selections) Candidates(ifname string) (direct, earlier []Element) {
	if s.isDefaultNetwork(ifname) {
		return s.defaults, nil
	}
	position, _ := strconv.Atoi(strings.TrimPrefix(ifname, "net")) // It is 0 for a name that Multus has not made.
	for i, e := range s.secondary {
		switch {
		case e.Interface == ifname, e.Interface == "" && i+1 == position:
			direct = append(direct, e)
		case e.Interface == "" && i+1 < position:
			earlier = append(earlier, e)
		}
	}
	return direct, earlier
}

// SuspectNADs checks the netAttachDefName of an ADD, which a copied NAD may have kept from its original.
//
// It returns nothing if the pod selects that NAD for the interface, and an error if it selects another one. If the selection
// leaves the question open, it returns the NADs from which the call may come, with netAttachDefName as the last.
func (s Selections) SuspectNADs(netAttachDefName, ifname string) ([]string, error) {
	direct, earlier := s.Candidates(ifname)
	if slices.ContainsFunc(direct, func(e Element) bool { return e.Namespace+"/"+e.Name == netAttachDefName }) {
		return nil, nil
	}
	namespace, _, _ := strings.Cut(netAttachDefName, "/")
	var suspects []string
	for _, e := range slices.Concat(earlier, direct) {
		nad := cmp.Or(e.Namespace, namespace) + "/" + e.Name
		switch {
		case nad == netAttachDefName:
			continue
		case e.isDefault || e.Interface != "":
			return nil, WrongNADName(netAttachDefName, path.Join(e.Namespace, e.Name))
		case !slices.Contains(suspects, nad):
			suspects = append(suspects, nad)
		}
	}
	return append(suspects, netAttachDefName), nil
}

// WrongNADName returns the error for a selected NAD whose configuration names another one.
func WrongNADName(netAttachDefName, selected string) error {
	return fmt.Errorf("netAttachDefName: Invalid value: %q: must be the name of the NetworkAttachmentDefinition that the pod selects, %s",
		netAttachDefName, selected)
}
