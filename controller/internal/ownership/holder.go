// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ownership

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// clusterNetwork is OVN-Kubernetes' name for the cluster's own network, which needs no NAD.
const clusterNetwork = "default"

// networkState is what decides who holds a network.
type networkState struct {
	name   string
	plugin string // ours
	// wanted means that a valid NAD of ours names the network. others are the NADs of others that do, by name.
	wanted bool
	others []input.NADInfo
	// wantedSince is when the oldest valid NAD of ours was created.
	wantedSince time.Time
	// ownedSwitch is the network's switch, if a controller of any plugin type has it.
	ownedSwitch *nbdb.Switch
	// unowned are the rows that OVN-Kubernetes has made for the network.
	unowned nbdb.Rows
	// ports returns what the pods' ports on the switch say. It is slow.
	ports func() portSummary
	// yielded means that another controller has taken the network while we wanted it.
	yielded bool
}

// portSummary is about the pods' ports of a network.
type portSummary struct {
	plugin    string // of any of them
	otherNADs bool   // some port is not of a NAD of ours
}

// holder says who else holds the network; "" means that we may write its rows.
func (s networkState) holder() string {
	return cmp.Or(s.heldByOVNKubernetes(), s.heldByController())
}

// isLeftToOtherPlugin reports whether the switch belongs to a controller of the type ovn-dhcp, whose NADs we would otherwise serve too.
func (s networkState) isLeftToOtherPlugin() bool {
	return s.plugin == derive.DefaultPluginType && s.switchPlugin() == plugintype.Beside
}

func (s networkState) heldByOVNKubernetes() string {
	beside := s.plugin != derive.DefaultPluginType
	if beside && s.ownedSwitch != nil && s.switchPlugin() != derive.DefaultPluginType {
		return "" // else any tenant's NAD would end the policies of a running network
	}
	for _, n := range s.others {
		// In a new database, it may not have made its rows yet.
		older := beside && s.wanted && s.cameFirst(n)
		if n.Plugin == derive.DefaultPluginType && (older || !s.unowned.Empty()) {
			return "OVN-Kubernetes, by NetworkAttachmentDefinition " + n.Name
		}
	}
	if s.unowned.Empty() {
		return ""
	}
	otherTopology := slices.ContainsFunc(s.unowned.Ports, func(p nbdb.Port) bool { return p.ExternalIDs[nbrows.TopologyKey] != podnet.TopologyLocalnet })
	if s.name == clusterNetwork || otherTopology {
		return "OVN-Kubernetes"
	}
	if beside {
		return "OVN-Kubernetes" // only its own plugin type takes over from it
	}
	for _, p := range s.unowned.Ports {
		if _, ok := keyOfPort(p); !ok { // no policy could select it
			return fmt.Sprintf("OVN-Kubernetes, until its port %s is gone, whose pod can't be told", p.Name)
		}
	}
	return ""
}

// cameFirst reports whether a NAD of OVN-Kubernetes' plugin type has an older claim than ours. One with DHCP may
// also be for a controller of ours with that type, so the switch decides if there is one, or if both are of the same age.
func (s networkState) cameFirst(n input.NADInfo) bool {
	if n.DHCP {
		return s.ownedSwitch == nil && n.Created.Before(s.wantedSince)
	}
	return !n.Created.After(s.wantedSince)
}

func (s networkState) heldByController() string {
	plugin := s.switchPlugin()
	if plugin == s.plugin || plugin == "" && s.wanted {
		return ""
	}
	for _, n := range s.others {
		if n.DHCP && (plugin == "" || plugin == n.Plugin) {
			return fmt.Sprintf("the controller of plugin type %q, by NetworkAttachmentDefinition %s", n.Plugin, n.Name)
		}
	}
	switch {
	case plugin == "" && s.ownedSwitch != nil && s.plugin == derive.DefaultPluginType:
		return "the controller of another plugin type"
	case plugin == "":
		return "" // these are remains that nobody needs
	case s.wanted && !s.yielded && !s.ports().otherNADs:
		return "" // its NADs have changed their type to ours
	}
	return fmt.Sprintf("the controller of plugin type %q", plugin)
}

// switchPlugin returns the plugin type of the controller that has the switch; "" if there is none, or
// if all that is known is that it isn't the default.
func (s networkState) switchPlugin() string {
	if s.ownedSwitch == nil {
		return ""
	}
	return nbrows.PluginOfSwitch(s.ownedSwitch.ExternalIDs, func() string { return s.ports().plugin })
}
