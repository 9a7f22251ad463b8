// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// repairNode has the parts of a node daemon that remove and repair the leases and the annotation of one pod.
// Nothing runs in the background, so a test decides the order of all events.
type repairNode struct {
	*Attacher
	t        *testing.T
	stateDir string
	pod      *corev1.Pod
	keeper   *dhcp.Keeper
}

func newRepairNode(t *testing.T) *repairNode {
	t.Helper()
	n := &repairNode{t: t, stateDir: t.TempDir(), pod: cnitest.Launcher("web", 0, "")}
	log := slog.New(slog.DiscardHandler)
	records, err := state.Open(n.stateDir, log)
	n.must(err)
	newKeeper := func() *dhcp.Keeper {
		keeper, err := dhcp.NewKeeper(dhcp.KeeperConfig{
			Dir: t.TempDir(), Log: log,
			SendRelease: func(context.Context, string, dhcp.Lease) error { return nil },
		})
		n.must(err)
		return keeper
	}
	n.keeper = newKeeper()
	events := prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"type", "reason"})
	steps := prometheus.NewHistogramVec(prometheus.HistogramOpts{}, []string{"action", "step"})
	pods := podapi.NewWriter(podapi.NewReader(cnitest.Pods{n.pod}, podnet.Annotation, ""), records, n.keeper.WallClock, events, log)
	manager := leases.NewManager(leases.Config{Keeper: n.keeper, Keeper6: newKeeper(), Attachments: records, Pods: pods, Log: log})
	n.Attacher = &Attacher{preparer: &addplan.Preparer{Access: &addplan.Access{}}, hooks: &hooks.None().Add, attachments: records, pods: pods, leases: manager, times: steps, log: log}
	n.filters, n.vswitch = &filter.Filters{}, &vswitch.Switch{} // No step of theirs runs here.
	n.syncer = &portsync.Syncer{Ports: state.Ports{Records: records, LeaseOf: manager.Get, HasKeeper: n.keeper.Holds}, Pods: pods}
	n.announcer = announce.New(records, nil, nil, nil, n.syncer.ExpectedEntry)
	return n
}

func (n *repairNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// beginAdd takes the first steps of the ADD of a sandbox, which create its record and its entry in the annotation.
// It returns these steps.
func (n *repairNode) beginAdd(sandbox string) (*state.Add, []addStep) {
	n.t.Helper()
	a := &state.Add{Attachment: state.Attachment{
		State: state.Adding, ContainerID: sandbox, IfName: "net1", Namespace: n.pod.Namespace, Pod: n.pod.Name, UID: n.pod.UID,
		OnNetwork: state.OnNetwork{NADKey: "ns/lan", Network: "lan", MAC: "02:00:00:00:00:07"},
	}}
	done := slices.DeleteFunc(n.steps(nil)[:3], func(step addStep) bool { return step.name == evidence.StepProbeMAC })
	for _, step := range done {
		n.must(step.do(n.t.Context(), a))
	}
	return a, done
}

// attach is beginAdd for an ADD that succeeds with a lease. The keeper releases that without an interface.
func (n *repairNode) attach(sandbox string) (state.Attachment, []addStep) {
	n.t.Helper()
	a, done := n.beginAdd(sandbox)
	a.Lease = cnitest.Lease("192.0.2.10")
	client := dhcp.Client{IfName: a.IfName, Guest: true, Config: dhcp.Config{HardwareAddr: a.HardwareAddr()}}
	n.must(n.keeper.Resume(n.t.Context(), a.Key(), client, a.Lease))
	n.must(n.pods.PublishAddress(n.t.Context(), a))
	n.must(n.markRecordLive(n.t.Context(), a))
	live, _ := n.attachments.Get(a.Key())
	return live, done
}

// assertNoRepair checks that no repair would request an attachment's lease, and that none brings its entry back.
func (n *repairNode) assertNoRepair(key string) {
	n.t.Helper()
	a, ok := n.attachments.Get(key)
	if !ok {
		n.t.Fatalf("attachment %s has no record", key)
	}
	if n.leases.HasLeaseWithoutKeeper(a) {
		n.t.Errorf("the released lease of %s would be requested again", key)
	}
	n.must(n.syncer.RepairEntry(n.t.Context(), a))
	n.assertNoEntry()
}

func (n *repairNode) assertNoEntry() {
	n.t.Helper()
	if left := n.pod.Annotations[podnet.Annotation]; left != "" {
		n.t.Errorf("the pod has the annotation %s", left)
	}
}

// TestReplacedSandboxIsNotRepaired removes a pod's newer sandbox while the DEL of the older one is still to come.
// That releases the lease and removes the entry. No repair of the older sandbox may bring them back.
func TestReplacedSandboxIsNotRepaired(t *testing.T) {
	for name, phase := range map[string]string{"failed ADD": state.Adding, "DEL": state.Live} {
		t.Run(name, func(t *testing.T) {
			n := newRepairNode(t)
			older, _ := n.attach("older")
			newer, done := n.beginAdd("newer")
			newer.State = phase
			n.must(n.attachments.Put(newer.Key(), newer.Attachment))
			n.must(n.undo(t.Context(), newer.Attachment, done))
			n.assertNoRepair(older.Key())
		})
	}
}

// TestReplacedSandboxStaysSoAfterRestart reads the records again after the newer sandbox has gone. Meanwhile
// somebody has written an older copy of the replaced sandbox's record.
func TestReplacedSandboxStaysSoAfterRestart(t *testing.T) {
	n := newRepairNode(t)
	older, _ := n.attach("older")
	newer, done := n.beginAdd("newer")
	n.must(n.undo(t.Context(), newer.Attachment, done))
	assertReplaced := func(when string) {
		reopened, err := state.Open(n.stateDir, n.log)
		n.must(err)
		if !reopened.IsReplaced(older) {
			t.Errorf("%s, a restarted daemon would request the released lease again", when)
		}
	}
	assertReplaced("after the undo")
	n.must(n.attachments.Put(older.Key(), older))
	assertReplaced("after the write")
}

// TestReplacedSandboxRemovesItsEntry fails a newer sandbox's ADD before that has written to the annotation.
// The entry is then still the older sandbox's, whose DEL must remove it.
func TestReplacedSandboxRemovesItsEntry(t *testing.T) {
	n := newRepairNode(t)
	older, done := n.attach("older")
	newer := &state.Add{Attachment: older}
	newer.State = state.Adding
	newer.ContainerID = "newer"
	n.must(n.CreateRecord(t.Context(), newer))
	n.must(n.undo(t.Context(), newer.Attachment, done[:1]))
	n.must(n.undo(t.Context(), older, done))
	n.assertNoEntry()
}

// TestSandboxAddedAgainIsRepaired checks that having been replaced doesn't affect a later ADD of the same sandbox.
func TestSandboxAddedAgainIsRepaired(t *testing.T) {
	n := newRepairNode(t)
	older, done := n.attach("older")
	newer, _ := n.beginAdd("newer")
	n.must(n.undo(t.Context(), newer.Attachment, done))
	n.must(n.undo(t.Context(), older, done))
	again, _ := n.attach("older")
	n.must(n.keeper.Forget(t.Context(), again.Key()))
	if !n.leases.HasLeaseWithoutKeeper(again) {
		t.Error("a lease without a record would not be requested again")
	}
}

// TestAddDoesNotReplaceItself adds an interface again while the record of its earlier attachment still exists, as it
// does while a RELEASE is pending.
func TestAddDoesNotReplaceItself(t *testing.T) {
	n := newRepairNode(t)
	earlier, _ := n.attach("only")
	earlier.State = state.Leaving
	earlier.ReleasePending = true
	n.must(n.attachments.Put(earlier.Key(), earlier))
	again, _ := n.attach("only")
	if n.attachments.IsReplaced(again) {
		t.Error("the new attachment counts as replaced")
	}
}

// TestUnfinishedDelOnBrokenDiskIsNotRepaired fails one step of a DEL while no record can be written.
func TestUnfinishedDelOnBrokenDiskIsNotRepaired(t *testing.T) {
	n := newRepairNode(t)
	a, done := n.attach("only")
	n.must(os.RemoveAll(n.stateDir))
	errStep := errors.New("the step fails")
	done = append(done, addStep{name: "fail", undo: func(context.Context, state.Attachment) error { return errStep }})
	if err := n.undo(t.Context(), a, done); !errors.Is(err, errStep) {
		t.Fatalf("the undo ended with %v, want %v", err, errStep)
	}
	n.assertNoRepair(a.Key())
}

// TestLateUpdateLeavesEntryRemoved lets background work sync an attachment after its DEL.
func TestLateUpdateLeavesEntryRemoved(t *testing.T) {
	n := newRepairNode(t)
	a, done := n.attach("only")
	n.must(n.undo(t.Context(), a, done))
	_, err := n.syncer.Sync(t.Context(), a.Key(), portsync.NewLease)
	n.must(err)
	n.assertNoEntry()
}

// TestLeaseIsNotRenewedAfterDel starts from a DEL that timed out while the keeper was busy with the lease. The keeper
// knows nothing of that DEL and would go on renewing, so the retry must release the lease.
func TestLeaseIsNotRenewedAfterDel(t *testing.T) {
	n := newRepairNode(t)
	a, done := n.attach("only")
	a.State = state.Leaving
	a.ReleasePending = true
	n.must(n.attachments.Put(a.Key(), a))
	r := &backgroundRetrier{
		attachments: n.attachments, leases: n.leases, log: n.log,
		undo: func(ctx context.Context, a state.Attachment) error { return n.undo(ctx, a, done) },
	}
	n.must(r.retryUndo(t.Context(), a))
	if n.leases.Has(a.Key()) {
		t.Error("the keeper still has the lease")
	}
}
