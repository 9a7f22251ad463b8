// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// A daemon lists the checks that its settings keep it from making. A trace shows each of them as unknown.

func notChecked(u dependency.Unchecked) Result {
	r := unknown("not checked: %s", u.Why)
	r.Place = string(u.Name)
	return r
}

// uncheckedOnNode returns a result for each check that the node's daemon can't make.
func (a *attachment) uncheckedOnNode() (results Results) {
	answer := a.daemonAnswer()
	if answer == nil || answer.Name != a.node {
		return nil
	}
	for _, u := range answer.Unchecked {
		if u.Name != dependency.Southbound { // The daemons of the command standalone share their list.
			results = append(results, notChecked(u))
		}
	}
	return results
}

// withUnchecked returns a pod's trace in which uncheckedOnNode follows the node daemon.
func (a *attachment) withUnchecked(results Results) Results {
	daemon := slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceDaemon })
	return slices.Insert(results, daemon+1, a.uncheckedOnNode()...)
}

// uncheckedSouthbound returns false unless the controller says that it doesn't use the southbound database.
func (a *attachment) uncheckedSouthbound() (Result, bool) {
	if a.Controller == nil {
		return Result{}, false
	}
	i := slices.IndexFunc(a.Controller.Unchecked, func(u dependency.Unchecked) bool { return u.Name == dependency.Southbound })
	if i < 0 {
		return Result{}, false
	}
	return notChecked(a.Controller.Unchecked[i]), true
}
