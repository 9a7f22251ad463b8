// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Policies let a migrated guest's connections be picked up for a limited time after its arrival. The port's row holds the time
// of the arrival, so a restart of the controller doesn't prolong that. The times in the pod's metadata are of no use, because
// the pod's owner can change them. If a row lacks the time, as after an upgrade, the guest counts as arriving now.

// recordArrival writes into the row of a migration's target when the guest has arrived.
func (pp *Ports) recordArrival(row *nbdb.Port, port admittedPort) {
	if port.pod.Launcher.Target && port.pod.Launcher.Arrived {
		at := arrivalTime(pp.rows.Get(port.key).Arrived, pp.derivations.Now())
		row.ExternalIDs[nbrows.ArrivedKey] = at.UTC().Format(time.RFC3339)
	}
}

// maxClockSkew is how far the clock of the controller that has recorded an arrival may be ahead of ours.
const maxClockSkew = 5 * time.Minute

// arrivalTime returns the recorded time of an arrival, or now if that is missing or can't be right.
func arrivalTime(recorded string, now time.Time) time.Time {
	at, err := time.Parse(time.RFC3339, recorded)
	if err != nil || at.After(now.Add(maxClockSkew)) {
		return now
	}
	return at
}

// migrationPhase returns the phase of a target's port whose row has this value of nbrows.ArrivedKey. The running derivation
// becomes due when the phase ends.
func (sel *PolicyMatcher) migrationPhase(arrived string) policy.MigrationPhase {
	at, err := time.Parse(time.RFC3339, arrived)
	if err == nil && sel.derivations.Passed(at.Add(policy.PickUpTime)) {
		return policy.PickedUp
	}
	return policy.PickingUp
}
