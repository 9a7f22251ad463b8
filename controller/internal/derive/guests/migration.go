// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"cmp"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// While a VM migrates, it has two pods, each with a port. The addresses belong to the port of the pod in which the guest
// runs (podnet.GuestPod). Usually the target's port is on standby, and works without a further change
// (migration_standby.go). Otherwise it is disabled, and the two ports swap roles in one transaction. If they are in two
// zones, each with its own database and controller, the source pod's controller then goes first: it disables its port,
// and records that in the source pod's annotation.

// Migrations decides which pod of a migrating VM has the enabled port.
type Migrations struct {
	objects  *input.Objects
	rows     *nbrows.Existing
	ports    *input.PortIndexes
	networks *netdef.Networks
}

// NewMigrations returns the rules for migrations.
func NewMigrations(in input.Facts, nets *netdef.Networks) *Migrations {
	return &Migrations{
		objects:  in.Objects,
		rows:     in.Rows,
		ports:    in.Ports,
		networks: nets,
	}
}

// MigrationState is the state of a virtual machine's port in a migration.
type MigrationState struct {
	// Disabled means that the port has handed the addresses over to another port, or is still waiting for them.
	Disabled bool
	// Arrived means that the port is still disabled, but the guest already runs in its pod. Address sets then count the
	// addresses as belonging to this port.
	Arrived bool
	// NewToNetwork means that the port is enabled for a guest that still uses its NIC on another link or with another
	// plugin.
	NewToNetwork bool
	// Edit changes the annotation of the port's pod once the port's row is written. It is nil if there is nothing to
	// change.
	Edit derived.EntryEdit
	// AnswerWith is the source pod's entry while ovnkube-node waits for a DHCP answer on this port, and otherwise nil.
	AnswerWith *input.Entry
}

// StateOf returns the state of a port in a migration. It is the zero value for a plain pod.
func (mig *Migrations) StateOf(k rowgroup.Key, p *input.Pod, e input.Entry) MigrationState {
	if p.VM == "" {
		return MigrationState{}
	}
	guest := mig.objects.PodRunningGuest(p, "")
	if guest == k.PodName() {
		h := mig.networks.LastKnownPort(k)
		waits := (!h.Present || h.Disabled) && mig.WaitsForSourceZone(p, e)
		return MigrationState{Disabled: waits, Arrived: waits}
	}
	if guest == "" {
		// The guest comes from another cluster, or the source pod has ended before the arrival was recorded. In that case
		// the guest may already use a port on standby.
		return MigrationState{Disabled: !mig.MayStandBy(e)}
	}
	other := mig.objects.Pods.Get(guest)
	if out, ok := mig.stateOfOVNKubeTarget(p, e, other); ok {
		return out
	}
	theirs, ok := mig.networks.SameNICIn(e, other)
	if !ok {
		return mig.stateWithoutCounterpart(p, e, other)
	}
	out := MigrationState{Disabled: true}
	if !p.Launcher.Awaited() {
		if mig.objects.MayBeInOtherZone(other) && e.YieldedTo != other.UID {
			out.Edit = migrationHandoverEdit(types.UID(other.UID))
		}
	} else if e.State != "" && theirs.State != "" && !e.SameLease(theirs) {
		out.Edit = mig.copyLeaseEdit(theirs.Key, other)
	}
	return out
}

// stateWithoutCounterpart returns the state of a port of pod p if the guest runs in another pod, which has no port for the
// same NIC on the same link. The guest may be on that link all the same, since another plugin can serve the NIC there.
func (mig *Migrations) stateWithoutCounterpart(p *input.Pod, e input.Entry, guest *input.Pod) MigrationState {
	if p.Launcher.Awaited() {
		return MigrationState{NewToNetwork: mig.MayStandBy(e)}
	}
	hasLeft := guest.Launcher.Arrived && !p.Created.After(guest.Created)
	return MigrationState{Disabled: hasLeft}
}

// WaitsForSourceZone reports whether a guest has migrated to pod p, and the controller of another zone has yet to
// disable the source pod's port. A target port that isn't enabled yet waits for that. It doesn't wait if the source pod
// is deleted or on a dead node, because no guest runs there.
func (mig *Migrations) WaitsForSourceZone(p *input.Pod, e input.Entry) bool {
	if mig.MayStandBy(e) {
		return false // the guest already uses the port
	}
	if !p.Launcher.Target || mig.objects.LocationOf(p) != input.InOurZone || mig.objects.PodRunningGuest(p, "") != e.Key.PodName() {
		return false
	}
	other := mig.objects.Pods.Get(mig.objects.PodRunningGuest(p, e.Key.PodName()))
	if mig.objects.LocationOf(other) != input.InOtherZone {
		return false
	}
	theirs, ok := mig.networks.SameNICIn(e, other)
	return ok && theirs.YieldedTo != p.UID && !mig.objects.OnDeadNode(other)
}

// SiblingPorts returns the enabled ports of the other pods of k's VM. They may have the addresses that port k is about
// to get, so all of them must be changed in one transaction.
func (mig *Migrations) SiblingPorts(k rowgroup.Key) []rowgroup.Key {
	var out []rowgroup.Key
	for _, name := range mig.objects.PodsOfGuest(mig.objects.Pods.Get(k.PodName())) {
		for other := range mig.ports.ByPod.Get(name) {
			if h := mig.rows.Get(other); name != k.PodName() && h.Present && !h.Disabled {
				out = append(out, other)
			}
		}
	}
	return out
}

// migrationHandoverEdit returns the edit which records in a pod's annotation that an attachment's port was disabled in
// favor of a migration's target pod.
func migrationHandoverEdit(to types.UID) derived.EntryEdit {
	return func(e *podnet.Entry) {
		e.Migration = cmp.Or(e.Migration, &podnet.Migration{})
		e.Migration.YieldedTo = to
	}
}

// copyLeaseEdit returns the edit that copies a guest's lease from the pod in which the guest runs to the annotation of
// the migration's target pod. k is the port of the pod that runs the guest, and must have a valid entry in that pod's
// annotation.
func (mig *Migrations) copyLeaseEdit(k rowgroup.Key, guest *input.Pod) derived.EntryEdit {
	from, _, _ := mig.objects.Annotation.EntryIn(guest.Annotation, k.NADKey())
	return func(e *podnet.Entry) {
		if e.Migration == nil || !e.Migration.Arrived { // after the arrival, the target's node maintains the lease
			e.FollowLease(from)
		}
	}
}
