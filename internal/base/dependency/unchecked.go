// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"cmp"
	"maps"
	"slices"
)

// These name the checks that a flag can turn off, and that have no State.
const (
	PortLimit    Name = "port-limit"
	DeviceOwners Name = "device-owners"
	DHCPDaemon   Name = "dhcp-daemon" // that of the CNI dhcp plugin
)

// Unchecked is a check that a daemon can't make as it is set up, which shows neither health nor a fault. It is no State,
// because the commands of older versions would take one without an error for a success.
type Unchecked struct {
	Name Name `json:"name"`
	// Why is a clause that names the setting.
	Why string `json:"why"`
	// IsUnintended says that no setting turns the check off, so that the daemon would make it if it could.
	IsUnintended bool `json:"unintended,omitempty"`
}

// SetUnchecked records which setting turns a check off, or with an empty why that the check is made.
func (l *List) SetUnchecked(name Name, why string) { l.setUnchecked(Unchecked{Name: name, Why: why}) }

// SetUncheckable records why a check that is turned on can't be made.
func (l *List) SetUncheckable(name Name, why string) {
	l.setUnchecked(Unchecked{Name: name, Why: why, IsUnintended: true})
}

func (l *List) setUnchecked(u Unchecked) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if u.Why == "" {
		delete(l.unchecked, u.Name)
		return
	}
	if l.unchecked == nil {
		l.unchecked = map[Name]Unchecked{}
	}
	u.Why = printable(u.Why)
	l.unchecked[u.Name] = u
	delete(l.past, u.Name) // An earlier result no longer says anything.
}

// Unchecked returns the checks that can't be made, sorted by name.
func (l *List) Unchecked() []Unchecked {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.unchecked), func(a, b Unchecked) int { return cmp.Compare(a.Name, b.Name) })
}
