// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"cmp"
	"slices"
)

// isDefaultNetwork reports whether an interface is that of the pod's default network. Without the annotation, Multus'
// own configuration (clusterNetwork, or the first of its delegates) or the container runtime's chooses that network.
// The interface's name is then the only sign of it.
func (s Selections) isDefaultNetwork(ifname string) bool {
	if len(s.defaults) == 1 {
		return ifname == cmp.Or(s.defaults[0].Interface, DefaultInterface)
	}
	return ifname == DefaultInterface && !slices.ContainsFunc(s.secondary, func(e Element) bool { return e.Interface == ifname })
}

// routesByDefault reports whether an interface provides the pod's default route without being asked to. The default
// network does, unless Multus would delete that route. It does so if the pod has secondary networks and any element has
// the field default-route, even an empty one (see its TryLoadPodDelegates).
func (s Selections) routesByDefault(ifname string) bool {
	if !s.isDefaultNetwork(ifname) {
		return false
	}
	return len(s.secondary) == 0 || !slices.ContainsFunc(s.Elements(), func(e Element) bool { return e.DefaultRoute != nil })
}
