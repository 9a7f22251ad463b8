// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// While a VM migrates, it has two pods, each with a port. The addresses belong to the port of the pod in which the guest
// runs (podnet.GuestPod). Usually the target's port is on standby, and works without a further change
// (migration_standby.go). Otherwise it is disabled, and the two ports swap roles in one transaction. If they are in two
// zones, each with its own database and controller, the source pod's controller then goes first: it disables its port,
// and records that in the source pod's annotation.

// migrations decides which pod of a migrating VM has the enabled port.
type migrations struct {
	objects  *sourceObjects
	rows     *existingRows
	ports    *portIndexes
	networks *networks
}

func newMigrations(st *State) *migrations {
	return &migrations{
		objects:  st.objects,
		rows:     st.rows,
		ports:    st.ports,
		networks: st.networks,
	}
}

// migrationState is the state of a virtual machine's port in a migration.
type migrationState struct {
	// disabled means that the port has handed the addresses over to another port, or is still waiting for them.
	disabled bool
	// arrived means that the port is still disabled, but the guest already runs in its pod. Address sets then count the
	// addresses as belonging to this port.
	arrived bool
	// newToNetwork means that the port is enabled for a guest that still uses its NIC on another link or with another
	// plugin.
	newToNetwork bool
	// edit changes the annotation of the port's pod once the port's row is written. It is nil if there is nothing to
	// change.
	edit EntryEdit
	// answerWith is the source pod's entry while ovnkube-node waits for a DHCP answer on this port, and otherwise nil.
	answerWith *annotationEntry
}

func (mig *migrations) stateOf(k rowgroup.Key, p *pod, e annotationEntry) migrationState {
	if p.vm == "" {
		return migrationState{}
	}
	guest := mig.objects.podRunningGuest(p, "")
	if guest == k.PodName() {
		h := mig.networks.lastKnownPort(k)
		waits := (!h.present || h.disabled) && mig.waitsForSourceZone(p, e)
		return migrationState{disabled: waits, arrived: waits}
	}
	if guest == "" {
		// The guest comes from another cluster, or the source pod has ended before the arrival was recorded. In that case
		// the guest may already use a port on standby.
		return migrationState{disabled: !mig.mayStandBy(e)}
	}
	other := mig.objects.pods.Get(guest)
	if out, ok := mig.stateOfOVNKubeTarget(p, e, other); ok {
		return out
	}
	theirs, ok := mig.networks.sameNICIn(e, other)
	if !ok {
		return mig.stateWithoutCounterpart(p, e, other)
	}
	out := migrationState{disabled: true}
	if !p.launcher.Awaited() {
		if mig.objects.mayBeInOtherZone(other) && e.yieldedTo != other.uid {
			out.edit = migrationHandoverEdit(types.UID(other.uid))
		}
	} else if e.State != "" && theirs.State != "" && !e.sameLease(theirs) {
		out.edit = mig.copyLeaseEdit(theirs.key, other)
	}
	return out
}

// stateWithoutCounterpart returns the state of a port of pod p if the guest runs in another pod, which has no port for the
// same NIC on the same link. The guest may be on that link all the same, since another plugin can serve the NIC there.
func (mig *migrations) stateWithoutCounterpart(p *pod, e annotationEntry, guest *pod) migrationState {
	if p.launcher.Awaited() {
		return migrationState{newToNetwork: mig.mayStandBy(e)}
	}
	hasLeft := guest.launcher.Arrived && !p.created.After(guest.created)
	return migrationState{disabled: hasLeft}
}

// waitsForSourceZone reports whether a guest has migrated to pod p, and the controller of another zone has yet to
// disable the source pod's port. A target port that isn't enabled yet waits for that. It doesn't wait if the source pod
// is deleted or on a dead node, because no guest runs there.
func (mig *migrations) waitsForSourceZone(p *pod, e annotationEntry) bool {
	if mig.mayStandBy(e) {
		return false // the guest already uses the port
	}
	if !p.launcher.Target || mig.objects.locationOf(p) != inOurZone || mig.objects.podRunningGuest(p, "") != e.key.PodName() {
		return false
	}
	other := mig.objects.pods.Get(mig.objects.podRunningGuest(p, e.key.PodName()))
	if mig.objects.locationOf(other) != inOtherZone {
		return false
	}
	theirs, ok := mig.networks.sameNICIn(e, other)
	return ok && theirs.yieldedTo != p.uid && !mig.objects.onDeadNode(other)
}

// siblingPorts returns the enabled ports of the other pods of k's VM. They may have the addresses that port k is about
// to get, so all of them must be changed in one transaction.
func (mig *migrations) siblingPorts(k rowgroup.Key) []rowgroup.Key {
	var out []rowgroup.Key
	for _, name := range mig.objects.podsOfGuest(mig.objects.pods.Get(k.PodName())) {
		for other := range mig.ports.byPod.Get(name) {
			if h := mig.rows.Get(other); name != k.PodName() && h.present && !h.disabled {
				out = append(out, other)
			}
		}
	}
	return out
}

// withPortDisabled changes the rows of a port whose pod doesn't run the guest: it disables the port and removes its
// addresses. Two ports with the same address would have conflicting flows.
func withPortDisabled(rows nbdb.Rows, mac string, placeholder []string) nbdb.Rows {
	for i := range rows.Ports {
		p := &rows.Ports[i]
		p.Addresses, p.PortSecurity, p.Enabled, p.DHCPv4Options = placeholder, []string{mac}, new(bool), ""
		delete(p.ExternalIDs, virtualKey)
	}
	return rows
}

// migrationHandoverEdit returns the edit which records in a pod's annotation that an attachment's port was disabled in
// favor of a migration's target pod.
func migrationHandoverEdit(to types.UID) EntryEdit {
	return func(e *podnet.Entry) {
		e.Migration = cmp.Or(e.Migration, &podnet.Migration{})
		e.Migration.YieldedTo = to
	}
}

// copyLeaseEdit returns the edit that copies a guest's lease from the pod in which the guest runs to the annotation of
// the migration's target pod. k is the port of the pod that runs the guest, and must have a valid entry in that pod's
// annotation.
func (mig *migrations) copyLeaseEdit(k rowgroup.Key, guest *pod) EntryEdit {
	from, _, _ := mig.objects.annotation.EntryIn(guest.annotation, k.NADKey())
	return func(e *podnet.Entry) {
		if e.Migration == nil || !e.Migration.Arrived { // after the arrival, the target's node maintains the lease
			e.FollowLease(from)
		}
	}
}
