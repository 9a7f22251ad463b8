// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Conflict records that NADs were rejected because they conflict with a network, or with some of its ports. It
// decides which ports need a backup copy of their row in the pod's annotation, so that the same side wins if the
// database is lost.
type Conflict struct {
	// RejectedNAD means that a NAD was rejected in favor of the network. With an empty database, the network would win
	// again if its pods' annotations show that they are attached.
	RejectedNAD bool
	// RejectedNADHasPods means that the rejected NAD also has attached pods, so the annotations alone wouldn't show
	// which side has won. It is also set while zones run the network with different settings.
	RejectedNADHasPods bool
	// Ports lists the ports that have an address which a rejected NAD wants for its router.
	Ports []rowgroup.Key
}

// networkConflicts collects the conflicts between NADs and networks by the name of the winning network, while the NADs are
// evaluated.
type networkConflicts map[string]Conflict

func (all networkConflicts) addRejectedNAD(network string, attached bool) {
	d := all[network]
	d.RejectedNAD = true
	d.RejectedNADHasPods = d.RejectedNADHasPods || attached
	all[network] = d
}

func (all networkConflicts) addPort(network string, port rowgroup.Key) {
	d := all[network]
	d.Ports = append(d.Ports, port)
	all[network] = d
}

// The networks a-b and a.b have the same names in OVN, and a row finds its switch by name. So neither is served while the
// other's switch exists, whatever has become of that one's NADs. In the same way, a NAD's ports hold their names.

// portNamesHolder returns the other NAD whose ports have the names that a NAD without ports needs, or "".
func (nets *Networks) portNamesHolder(n *input.NAD) (holder string) {
	for other := range nets.rows.NADsByPrefix.Get(podnet.Prefix(n.Name)) {
		if other == n.Name {
			return ""
		}
		holder = max(holder, other)
	}
	return holder
}

// foreignSwitches maps the names of switches to the networks that other programs hold.
func (nets *Networks) foreignSwitches() map[string]string {
	byName := map[string]string{}
	for network := range nets.otherOwners.All() {
		name := podnet.SwitchName(network)
		byName[name] = max(byName[name], network)
	}
	return byName
}

// switchHolder returns the other network that has the name which a network needs for its switch, or "". foreign is the
// result of foreignSwitches.
func (nets *Networks) switchHolder(network string, foreign map[string]string) string {
	if nets.rows.Get(rowgroup.Network(network)).Present {
		return ""
	}
	name := podnet.SwitchName(network)
	holder := foreign[name]
	for other := range nets.rows.NetworksBySwitch.Get(name) {
		holder = max(holder, other)
	}
	return holder
}

// releaseAwaitedSwitches gives up the networks that have no served NAD, and whose names others wait for. Their rows are
// then deleted as soon as they have no ports.
func (d *nadDecisions) releaseAwaitedSwitches() {
	for _, network := range d.awaited {
		if len(d.networks[network]) == 0 {
			delete(d.networks, network)
		}
	}
}

// TakeNADProblems returns the problems of all NADs if their status was derived again since the last call.
func (nets *Networks) TakeNADProblems() (problems []problem.Problem, changed bool) {
	if !nets.changed {
		return nil, false
	}
	nets.changed = false
	return nets.nadProblems(), true
}

func (nets *Networks) nadProblems() []problem.Problem {
	var problems []problem.Problem
	for name, r := range nets.NADs.All() {
		if r.Reason != "" {
			problems = append(problems, problem.New(object.NAD(name), r.Reason, r.Message))
		}
		if r.Conf != nil && r.Conf.Learn == podnet.LearnAll && nets.gateways.noSouthbound {
			problems = append(problems, problem.New(object.NAD(name), podevent.InvalidNetworkConfig,
				"learn: \"all\" needs OVN's southbound database (--sb): without it, no addresses are learned from ARP"))
		}
	}
	for _, n := range nets.objects.NADs.All() {
		problems = append(problems, n.ConfigKeyProblems()...)
	}
	return slices.Concat(problems, nets.nodeSubnetProblems(), nets.networkNameClashProblems())
}

// networkNameClashProblems returns a problem for each NAD of OVN-Kubernetes that names a network which we serve under
// another plugin type. Both controllers would write rows with the same names.
func (nets *Networks) networkNameClashProblems() []problem.Problem {
	if nets.objects.Plugin == plugintype.OVNKubernetes {
		return nil
	}
	var problems []problem.Problem
	for name, n := range nets.objects.NADs.All() {
		if n.Declared.Plugin == plugintype.OVNKubernetes && len(nets.Served.Peek(n.Declared.Network)) > 0 {
			problems = append(problems, problem.New(object.NAD(name), podevent.NameCollision, fmt.Sprintf(
				"network %q is a network of plugin type %s, whose rows have the same names: give this one another name", n.Declared.Network, nets.objects.Plugin)))
		}
	}
	return problems
}
