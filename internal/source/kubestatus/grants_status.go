// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// grantStatusLease names the zone that writes the status of NetworkGrants.
const grantStatusLease = "network-grant-status"

// oldCRDPause is how long the fields that the CRD lacks are left out of statuses, before they are tried again.
const oldCRDPause = 5 * time.Minute

// errOldCRD means that the API server has dropped fields from a status.
var errOldCRD = errors.New("the CRD of NetworkGrant is older than the controller, and lacks fields of the status: update it")

// grantStatusWriter writes the status of NetworkGrants. All zones know what that should be, but only the holder of a Lease
// writes it. As with the collector of conditions, nobody renews the Lease, and another zone takes it only when a status is
// overdue. So an idle cluster makes no requests.
type grantStatusWriter struct {
	writer    *Writer
	namespace string // of the Lease
	// patience is how long the holder may write nothing although a status is outdated. It differs between zones, so that few
	// try to take over at once.
	patience time.Duration
	changed  chan struct{} // signals a change of wanted or of a grant
	// edited has the names of the grants that the watch has reported since the last look, as its keys.
	edited sync.Map
	// decoded holds the grants as of the last look, and uids their keys by name.
	decoded map[types.UID]*v1alpha1.NetworkGrant
	uids    map[string]types.UID

	mu     sync.Mutex // guards wanted and unsettled
	wanted map[types.UID]*v1alpha1.NetworkGrantStatus
	// unsettled holds the grants whose status may differ from the wanted one.
	unsettled map[types.UID]bool

	// hasOldCRD is set during oldCRDPause.
	hasOldCRD atomic.Bool

	// isStandby means that another zone held the Lease at the last look.
	isStandby bool
	// awaited holds the resource versions of the grants that were outdated at the last look.
	awaited      []string
	waitingSince time.Time
}

func newGrantStatusWriter(w *Writer) *grantStatusWriter {
	return &grantStatusWriter{
		writer:    w,
		patience:  10*time.Second + rand.N(10*time.Second),
		changed:   make(chan struct{}, 1),
		decoded:   map[types.UID]*v1alpha1.NetworkGrant{},
		uids:      map[string]types.UID{},
		wanted:    map[types.UID]*v1alpha1.NetworkGrantStatus{},
		unsettled: map[types.UID]bool{},
	}
}

// grantChanged notes that the watch has reported a grant.
func (g *grantStatusWriter) grantChanged(name string) {
	g.edited.Store(name, true)
	signal(g.changed)
}

// SetGrantLeaseNamespace sets the namespace of the Lease that names the zone which writes the status of NetworkGrants.
// Call it before Run.
func (w *Writer) SetGrantLeaseNamespace(namespace string) { w.grantStatus.namespace = namespace }

// SetGrantStatuses implements controller.GrantStatusWriter. With zones, it needs the namespace of SetGrantLeaseNamespace.
func (w *Writer) SetGrantStatuses(statuses map[types.UID]v1alpha1.NetworkGrantStatus) {
	changes := map[types.UID]*v1alpha1.NetworkGrantStatus{}
	for uid, status := range statuses {
		changes[uid] = &status
	}
	w.grantStatus.mu.Lock()
	defer w.grantStatus.mu.Unlock()
	clear(w.grantStatus.wanted)
	w.grantStatus.want(changes)
}

// UpdateGrantStatuses is like SetGrantStatuses, but replaces only the given statuses, and forgets those that are nil.
func (w *Writer) UpdateGrantStatuses(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	w.grantStatus.mu.Lock()
	defer w.grantStatus.mu.Unlock()
	w.grantStatus.want(changes)
}

// want stores changed statuses. The caller holds mu.
func (g *grantStatusWriter) want(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	if g.writer.author.zone != "" && g.namespace == "" {
		return
	}
	for uid, status := range changes {
		if status == nil {
			delete(g.wanted, uid)
			continue
		}
		g.wanted[uid] = status
		g.unsettled[uid] = true
	}
	signal(g.changed)
}

func (g *grantStatusWriter) run(ctx context.Context) error {
	for awaitSignal(ctx, g.changed) {
		pause := shortPause
		if err := g.sync(ctx); err != nil && ctx.Err() == nil {
			g.writer.log.Warn("can't write the status of NetworkGrants; trying again", "err", err)
			pause = errorPause
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sync writes the outdated statuses if it is this zone's turn.
func (g *grantStatusWriter) sync(ctx context.Context) error {
	outdated := g.outdated()
	g.noteProgress(outdated)
	if len(outdated) == 0 {
		return nil
	}
	signal(g.changed) // Look again until the watch shows the new statuses.
	isOurs, err := g.claimTurn(ctx)
	if !isOurs {
		return ignoreRace(err)
	}
	var errs []error
	for _, grant := range outdated {
		err := g.write(ctx, grant)
		if errors.Is(err, errOldCRD) {
			g.writer.log.Warn("can't write the whole status of NetworkGrants", "err", err)
			g.pauseNewFields()
			break
		}
		errs = append(errs, ignoreRace(err))
	}
	return errors.Join(errs...)
}

// pauseNewFields keeps the writer from repeating writes that have no effect.
func (g *grantStatusWriter) pauseNewFields() {
	g.hasOldCRD.Store(true)
	time.AfterFunc(oldCRDPause, func() {
		g.hasOldCRD.Store(false)
		signal(g.changed)
	})
}

// ignoreRace returns nil for the error of a write that another write has preceded.
func ignoreRace(err error) error {
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// outdated returns the grants whose status has to change, with the new status, by their resource versions.
func (g *grantStatusWriter) outdated() map[string]*v1alpha1.NetworkGrant {
	edited := g.decodeEdited()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, uid := range edited {
		g.unsettled[uid] = true
	}
	outdated := map[string]*v1alpha1.NetworkGrant{}
	for uid := range g.unsettled {
		grant := g.decoded[uid]
		if !lacksStatus(grant, g.wanted[uid]) {
			delete(g.unsettled, uid)
			continue
		}
		status := *g.wanted[uid]
		if g.hasOldCRD.Load() {
			status.NetworkAttachmentDefinition = grant.Status.NetworkAttachmentDefinition
			status.Reserved = grant.Status.Reserved
			status.PortSecurity = grant.Status.PortSecurity
			status.Workloads = grant.Status.Workloads
		}
		if hasStatus(grant, status) {
			continue
		}
		updated := *grant
		updated.Status = status
		updated.Status.Conditions = slices.Clone(grant.Status.Conditions)
		meta.SetStatusCondition(&updated.Status.Conditions, status.Conditions[0])
		outdated[grant.ResourceVersion] = &updated
	}
	return outdated
}

// lacksStatus reports whether a status is meant for this version of a grant, which doesn't have it. Either may be nil.
func lacksStatus(grant *v1alpha1.NetworkGrant, want *v1alpha1.NetworkGrantStatus) bool {
	if grant == nil || want == nil {
		return false
	}
	return want.Conditions[0].ObservedGeneration == grant.Generation && !hasStatus(grant, *want)
}

// hasStatus reports whether a grant has a wanted status, apart from the time of its condition and from other conditions.
func hasStatus(grant *v1alpha1.NetworkGrant, want v1alpha1.NetworkGrantStatus) bool {
	got := &grant.Status
	condition := want.Conditions[0]
	stored := meta.FindStatusCondition(got.Conditions, condition.Type)
	if stored == nil {
		return false
	}
	condition.LastTransitionTime = stored.LastTransitionTime
	return *stored == condition && got.Network == want.Network && got.NetworkAttachmentDefinition == want.NetworkAttachmentDefinition &&
		got.Ranges == want.Ranges && got.Used == want.Used && got.Free == want.Free && slices.Equal(got.Reserved, want.Reserved) &&
		got.PortSecurity == want.PortSecurity && reflect.DeepEqual(got.Workloads, want.Workloads)
}

// decodeEdited brings decoded up to date, and returns the grants that it has read.
func (g *grantStatusWriter) decodeEdited() (edited []types.UID) {
	for key := range g.edited.Range {
		g.edited.Delete(key)
		name := key.(string)
		delete(g.decoded, g.uids[name])
		delete(g.uids, name)
		object := g.writer.cluster.Object(v1alpha1.NetworkGrantKind, "", name)
		grant := &v1alpha1.NetworkGrant{}
		if object != nil && runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, grant) == nil {
			g.decoded[grant.UID] = grant
			g.uids[name] = grant.UID
			edited = append(edited, grant.UID)
		}
	}
	return edited
}

// noteProgress begins the wait for the holder anew if any of the awaited grants has been written.
func (g *grantStatusWriter) noteProgress(outdated map[string]*v1alpha1.NetworkGrant) {
	isWritten := func(version string) bool { return outdated[version] == nil }
	if len(g.awaited) == 0 || slices.ContainsFunc(g.awaited, isWritten) {
		g.waitingSince = time.Now()
	}
	g.awaited = slices.Collect(maps.Keys(outdated))
}

// claimTurn reports whether this zone may write. Without zones, only the leader runs a Source.
func (g *grantStatusWriter) claimTurn(ctx context.Context) (bool, error) {
	zone := g.writer.author.zone
	if zone == "" {
		return true, nil
	}
	isOverdue := time.Since(g.waitingSince) > g.patience
	if g.isStandby && !isOverdue {
		return false, nil
	}
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: grantStatusLease},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &zone, RenewTime: new(metav1.NowMicro())},
	}
	isOurs, err := claimLease(ctx, g.writer.cluster.Leases(g.namespace), lease, isOverdue, g.patience)
	g.isStandby = !isOurs
	g.waitingSince = time.Now()
	return isOurs, err
}

// write fails with a conflict if the grant has changed since it was read.
func (g *grantStatusWriter) write(ctx context.Context, grant *v1alpha1.NetworkGrant) error {
	patch, err := json.Marshal([]map[string]any{
		{"op": "replace", "path": "/metadata/resourceVersion", "value": grant.ResourceVersion},
		{"op": "add", "path": "/status", "value": grant.Status},
	})
	if err != nil {
		return err
	}
	stored, err := g.writer.dynamic.Resource(v1alpha1.NetworkGrantResource()).Patch(ctx, grant.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err == nil && stored.GetResourceVersion() == grant.ResourceVersion {
		return errOldCRD // The status differs, and yet the write has changed nothing.
	}
	return err
}
