// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dependency keeps the list of what a daemon depends on, with the last success and the last error of each.
// The daemon's work feeds the list. Readiness, a metric, the ADD's error, the node's offer to the scheduler and the commands
// show it, and nothing else acts on it.
package dependency

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Name names a dependency in /readyz, in the metric and in the daemons' answers.
type Name string

// These are the dependencies.
const (
	APIRead        Name = "api-read"  // or the directory of objects
	Node           Name = "node"      // the node daemon's Node, or a Node in the controller's zone
	APIWrite       Name = "api-write" // or the directory of objects
	Northbound     Name = "northbound"
	Southbound     Name = "southbound"
	Northd         Name = "ovn-northd"
	OVSDatabase    Name = "ovs-database"
	VSwitchd       Name = "ovs-vswitchd"
	OVNController  Name = "ovn-controller" // runs, and is connected to the southbound database
	Chassis        Name = "chassis"
	StateDirectory Name = "state-directory"
	AnnotationKey  Name = "annotation-key" // the controller's record of it, which other daemons need at their first start
)

// kind describes a dependency.
type kind struct {
	name    Name
	problem string
	// grace is how long an error must last to count, so that an ordinary restart of the dependency doesn't.
	// There is none before the first success.
	grace time.Duration
}

// kinds has each dependency before those that may fail because of it.
var kinds = []kind{
	{APIRead, "can't read the Kubernetes objects", time.Minute},
	{Node, "has no Node", 0},
	{APIWrite, "can't write the Kubernetes objects", 40 * time.Second},
	{Northbound, "can't use OVN's northbound database", 0},
	{Southbound, "can't use OVN's southbound database", 30 * time.Second},
	{Northd, "has no working ovn-northd", 45 * time.Second},
	{OVSDatabase, "can't use the database of Open vSwitch", 0},
	{VSwitchd, "has no working ovs-vswitchd", 0},
	{OVNController, "has no working ovn-controller", 30 * time.Second},
	{Chassis, "has no usable chassis", 30 * time.Second},
	{StateDirectory, "can't write its state directory", 0},
	{AnnotationKey, "is waiting for the annotation's key", 0},
}

// Names returns the names of all dependencies, each before those that may fail because of it.
func Names() (names []Name) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// Problem returns what a daemon suffers while the dependency fails, as the rest of a sentence about that daemon.
func (n Name) Problem() string {
	for _, k := range kinds {
		if k.name == n {
			return k.problem
		}
	}
	return "can't use " + string(n) // A newer daemon may have further dependencies.
}

// Reason returns the reason of the findings about a dependency's failure, or "" if it has none of its own.
func (n Name) Reason() string {
	switch n {
	case Northbound:
		return podevent.NorthboundUnavailable
	case Southbound:
		return podevent.SouthboundUnavailable
	case Northd:
		return podevent.NorthdUnavailable
	case OVSDatabase, VSwitchd:
		return podevent.OpenVSwitchUnavailable
	case OVNController, Chassis:
		return podevent.OVNControllerUnavailable
	}
	return ""
}

// PollInterval is how often the node daemon asks a working program on its node for its state.
const PollInterval = 5 * time.Second

// State is what a daemon knows about a dependency.
type State struct {
	Name Name `json:"name"`
	// Failing says that the present error is no ordinary restart of the dependency. The daemon is then not ready.
	Failing bool `json:"failing,omitempty"`
	// Since is when the present error began. It is zero while the dependency works.
	Since time.Time `json:"since,omitzero"`
	// OwnSince is like Since, but leaves out each SharedError and what came before it. Only the daemon itself knows it.
	OwnSince    time.Time `json:"-"`
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	// LastError stays after a repair. It may quote other programs.
	LastError     string    `json:"lastError,omitempty"`
	LastErrorTime time.Time `json:"lastErrorTime,omitzero"`
}

// States has causes before their consequences. It lacks the dependencies that the daemon has not used.
type States []State

// Failing returns the dependencies that make the daemon unready.
func (all States) Failing() States {
	return slices.DeleteFunc(slices.Clone(all), func(s State) bool { return !s.Failing })
}

// InError returns the dependencies that have an error now, however new it is.
func (all States) InError() States {
	return slices.DeleteFunc(slices.Clone(all), func(s State) bool { return s.Since.IsZero() })
}

// Only returns the dependencies that have one of the names.
func (all States) Only(names ...Name) States {
	return slices.DeleteFunc(slices.Clone(all), func(s State) bool { return !slices.Contains(names, s.Name) })
}

// With returns the states with an error that only one caller has, unless the dependency has an error for all.
func (all States) With(name Name, at time.Time, err error) States {
	if len(all.Only(name).InError()) > 0 {
		return all
	}
	others := slices.DeleteFunc(slices.Clone(all), func(s State) bool { return s.Name == name })
	return append(others, State{Name: name, Since: at, LastError: printable(err.Error()), LastErrorTime: at})
}

// Err returns the errors of the failing dependencies, or nil.
func (all States) Err() error {
	var errs []error
	for _, s := range all.Failing() {
		errs = append(errs, fmt.Errorf("%s: %s", s.Name.Problem(), s.LastError))
	}
	return errors.Join(errs...)
}

// PortFaults returns the errors that keep OVN from installing a port on the daemon's node.
func (all States) PortFaults() States {
	return all.InError().Only(Node, OVSDatabase, VSwitchd, OVNController, Chassis)
}
