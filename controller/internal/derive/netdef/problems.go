// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	return append(problems, nets.networkNameClashProblems()...)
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
