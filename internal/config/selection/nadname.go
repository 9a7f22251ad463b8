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

// SuspectNADs checks the netAttachDefName of an ADD, which a copied NAD may have kept from its original. Multus doesn't say
// from which NAD a configuration comes, so the name of the interface is the only sign of that.
//
// It returns nothing if the pod selects that NAD for the interface, and an error if it selects another one. But Multus numbers
// the interfaces of its defaultNetworks first, which no pod selects and which we can't see. So the selection may leave the
// question open. SuspectNADs then returns the NADs from which the call may come, with netAttachDefName as the last.
func (s Selections) SuspectNADs(netAttachDefName, ifname string) ([]string, error) {
	elements := s.secondary
	if s.isDefaultNetwork(ifname) {
		elements = s.defaults
	}
	position, _ := strconv.Atoi(strings.TrimPrefix(ifname, "net")) // It is 0 for a name that Multus has not made.
	namespace, _, _ := strings.Cut(netAttachDefName, "/")
	var suspects []string
	var err error
	for i, e := range elements {
		nad := cmp.Or(e.Namespace, namespace) + "/" + e.Name
		ownsInterface := e.isDefault || e.Interface == ifname
		switch {
		case nad == netAttachDefName:
			if e.Namespace != "" && (ownsInterface || e.Interface == "" && i+1 == position) {
				return nil, nil
			}
		case ownsInterface:
			err = WrongNADName(netAttachDefName, path.Join(e.Namespace, e.Name))
		case e.Interface == "" && i+1 <= position && !slices.Contains(suspects, nad):
			suspects = append(suspects, nad)
		}
	}
	if err != nil {
		return nil, err
	}
	return append(suspects, netAttachDefName), nil
}

// WrongNADName returns the error for a selected NAD whose configuration names another one.
func WrongNADName(netAttachDefName, selected string) error {
	return fmt.Errorf("netAttachDefName: Invalid value: %q: must be the name of the NetworkAttachmentDefinition that the pod selects, %s",
		netAttachDefName, selected)
}
