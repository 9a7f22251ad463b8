// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// While a VM migrates, it has two pods, each with a port. The addresses belong to the port of the pod in which the guest
// runs (podnet.GuestPod). Usually the target's port is on standby, and works without a further change.
// Otherwise it is disabled, and the two ports swap roles in one transaction. If they are in two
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

// On a localnet network, no row says where a guest is while its memory is copied, so the switchover changes no row. The
// ports of the source and the target both have the guest's port security, and nbrows.UnknownAddress in place of its addresses.
// OVN then gives a frame for the guest to those of the two that are on the same node, and to the localnet port. The
// physical network carries it to the node that has last sent from the MAC address. OVN answers no ARP for such ports.
//
// The target's port is on standby. It only mirrors the source's, so it counts as disabled wherever ports compete for an
// address.
//
// If the guest comes from another plugin's network, or goes to one, only one of the two ports is ours. That port has
// nbrows.UnknownAddress in the same way, with its own port security.

// MayStandBy reports whether the port of a migration's target may be enabled before the guest arrives.
//
// On a layer2 network it may not. No switch learns the guest's location there, so OVN would copy all its traffic to each
// node that takes part in any migration.
//
// OVN's activation-strategy is no alternative, because it works only within one zone. It also sends the port's traffic
// through tunnels, which nodes may lack, and which have a smaller MTU.
func (mig *Migrations) MayStandBy(e input.Entry) bool {
	return e.Standby && mig.networks.LayoutOfPort(e.Key).LearnsLocations()
}

// HasStandbyTarget reports whether a port in any zone is on standby for the guest of a port.
func (mig *Migrations) HasStandbyTarget(p *input.Pod, e input.Entry, layout netdef.PortLayout) bool {
	return layout.LearnsLocations() && mig.networks.AnyOtherPodOfNIC(p, e, func(other *input.Pod, theirs input.Entry) bool {
		return other.Namespace == p.Namespace && other.Launcher.Awaited() && mig.MayStandBy(theirs)
	})
}

// HasTargetWithoutNIC reports whether the guest of a port is to migrate to a pod that has no port for the same NIC, or none
// yet. Another plugin may serve the NIC there, and then nothing announces the guest's departure in time.
func (mig *Migrations) HasTargetWithoutNIC(p *input.Pod, e input.Entry, layout netdef.PortLayout) bool {
	if !layout.LearnsLocations() || p.Launcher.Awaited() {
		return false
	}
	return slices.ContainsFunc(mig.objects.PodsOfGuest(p), func(name string) bool {
		other := mig.objects.Pods.Get(name)
		if !other.Active || !other.Launcher.Awaited() || other.Namespace != p.Namespace {
			return false
		}
		_, hasNIC := mig.networks.SameNICIn(e, other)
		return !hasNIC && !slices.ContainsFunc(other.Entries, other.IsOVNKubeTarget) // its MAC address may yet be replaced
	})
}

// IsUnannounced reports whether a guest has arrived at a port that was on standby, and its node daemon has not noticed. That
// daemon may be down, and port security drops QEMU's RARP. So OVN has to announce the guest, if its address is certain.
func (mig *Migrations) IsUnannounced(p *input.Pod, e input.Entry, addrs []netip.Addr) bool {
	return p.Launcher.Arrived && mig.MayStandBy(e) && !e.Heard && len(addrs) > 0 && !e.HasUnconfirmedGuestAddress()
}

// ovnkube-node treats a migration's target like the pod of a VM that starts (cmdAdd in OVN-Kubernetes' pkg/cni). So the
// controller does three things that are otherwise our node daemon's job:
//
//   - The ADD fails unless a DHCP exchange through the target's port succeeds. That must not reach the physical network,
//     whose switches would learn the guest's MAC address on the wrong node. So the port is isolated and not yet
//     disabled, and OVN answers with the guest's address.
//   - The target gets a random MAC address unless the VM's spec has one. The controller replaces it after the ADD.
//   - The port is enabled when KubeVirt reports the guest's arrival, which is after QEMU has announced the guest. So OVN
//     announces it again.

// stateOfOVNKubeTarget returns the state of the port of a target that ovnkube-node attaches, and that awaits the guest
// of the pod source. ok is false for all other ports, and for a NIC that is new to its link.
func (mig *Migrations) stateOfOVNKubeTarget(p *input.Pod, e input.Entry, source *input.Pod) (out MigrationState, ok bool) {
	if !p.Launcher.Awaited() || !p.IsOVNKubeTarget(e) {
		return MigrationState{}, false
	}
	inherited := mig.inheritedMAC(p, e, source)
	if inherited != nil {
		e.MAC = inherited.String()
	}
	theirs, ok := mig.networks.SameNICIn(e, source)
	if !ok || !theirs.MayBeFromOVNKubeNode() || !theirs.IPv4Prefix().IsValid() {
		return MigrationState{}, false
	}
	out.Disabled = true
	if len(e.Addrs) == 0 {
		out.AnswerWith = &theirs
	} else if inherited != nil {
		out.Edit = replaceMACEdit(inherited)
	}
	return out, true
}

// inheritedMAC returns the MAC address with which the guest will arrive, if ovnkube-node has given the target's NIC a
// random one. Otherwise it returns nil. A virtual function keeps the random address, because the guest gets it as a new
// device.
func (mig *Migrations) inheritedMAC(p *input.Pod, e input.Entry, source *input.Pod) net.HardwareAddr {
	n := mig.objects.NADs.Get(e.Key.NAD())
	if n == nil || n.HasDevices || p.NICs == nil || source.NICs == nil {
		return nil
	}
	selections := p.NICs.Selections()
	i := slices.IndexFunc(selections, func(s podnet.Selection) bool { return s.NADKey == e.Key.NADKey() })
	if i < 0 || selections[i].MAC != "" || selections[i].Interface == "" {
		return nil
	}
	nic, ok := p.NICs.Counterpart(*source.NICs, selections[i].Interface, podnet.Request{NADKey: e.Key.NADKey()})
	if !ok || p.NICs.UsesMAC(nic.Entry.MAC, "") {
		return nil
	}
	return nic.Entry.MAC
}

// replaceMACEdit returns the edit that sets an entry's MAC address. It leaves an entry without an IP address alone,
// because ovnkube-node cancels an ADD whose MAC address changes.
func replaceMACEdit(mac net.HardwareAddr) derived.EntryEdit {
	return func(e *podnet.Entry) {
		if len(e.Addrs) > 0 {
			e.MAC = mac
		}
	}
}

// SurveyToRelay returns the request that the target of a migration has for the node of a guest's port, which is 0 once it is
// withdrawn. The result is nil if the port's entry has that ID already.
func (mig *Migrations) SurveyToRelay(p *input.Pod, e input.Entry) *sitesurvey.ID {
	if p.VM == "" || p.Launcher.Awaited() {
		return nil
	}
	var wanted sitesurvey.ID
	var newest *input.Pod // The target of a failed migration may still be there.
	for _, name := range mig.objects.PodsOfGuest(p) {
		other := mig.objects.Pods.Get(name)
		if !other.Active || !other.Launcher.Awaited() || newest != nil && !other.Created.After(newest.Created) {
			continue
		}
		if theirs, ok := mig.networks.SameNICIn(e, other); ok && theirs.SurveyRequest != 0 {
			wanted = theirs.SurveyRequest
			newest = other
		}
	}
	if wanted == e.SurveyRelay {
		return nil
	}
	return &wanted
}
