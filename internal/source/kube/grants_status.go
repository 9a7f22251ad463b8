// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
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
	source *Source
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

func newGrantStatusWriter(s *Source) *grantStatusWriter {
	return &grantStatusWriter{
		source:    s,
		patience:  10*time.Second + rand.N(10*time.Second),
		changed:   make(chan struct{}, 1),
		decoded:   map[types.UID]*v1alpha1.NetworkGrant{},
		uids:      map[string]types.UID{},
		wanted:    map[types.UID]*v1alpha1.NetworkGrantStatus{},
		unsettled: map[types.UID]bool{},
	}
}

// grantChanged notes that the watch has reported a grant.
func (w *grantStatusWriter) grantChanged(name string) {
	w.edited.Store(name, true)
	signal(w.changed)
}

// SetGrantStatuses implements controller.GrantStatusWriter. With zones, it needs the namespace of WithAdoptionsIn.
func (s *Source) SetGrantStatuses(statuses map[types.UID]v1alpha1.NetworkGrantStatus) {
	changes := map[types.UID]*v1alpha1.NetworkGrantStatus{}
	for uid, status := range statuses {
		changes[uid] = &status
	}
	s.grantStatus.mu.Lock()
	defer s.grantStatus.mu.Unlock()
	clear(s.grantStatus.wanted)
	s.grantStatus.want(changes)
}

// UpdateGrantStatuses is like SetGrantStatuses, but replaces only the given statuses, and forgets those that are nil.
func (s *Source) UpdateGrantStatuses(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	s.grantStatus.mu.Lock()
	defer s.grantStatus.mu.Unlock()
	s.grantStatus.want(changes)
}

// want stores changed statuses. The caller holds mu.
func (w *grantStatusWriter) want(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	if w.source.author.zone != "" && w.source.adoptionNamespace == "" {
		return
	}
	for uid, status := range changes {
		if status == nil {
			delete(w.wanted, uid)
			continue
		}
		w.wanted[uid] = status
		w.unsettled[uid] = true
	}
	signal(w.changed)
}

func (w *grantStatusWriter) run(ctx context.Context) error {
	for awaitSignal(ctx, w.changed) {
		pause := retryInterval
		if err := w.sync(ctx); err != nil && ctx.Err() == nil {
			w.source.client.log.Warn("can't write the status of NetworkGrants; trying again", "err", err)
			pause = discoveryInterval
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sync writes the outdated statuses if it is this zone's turn.
func (w *grantStatusWriter) sync(ctx context.Context) error {
	outdated := w.outdated()
	w.noteProgress(outdated)
	if len(outdated) == 0 {
		return nil
	}
	signal(w.changed) // Look again until the watch shows the new statuses.
	isOurs, err := w.claimTurn(ctx)
	if !isOurs {
		return ignoreRace(err)
	}
	var errs []error
	for _, grant := range outdated {
		err := w.write(ctx, grant)
		if errors.Is(err, errOldCRD) {
			w.source.client.log.Warn("can't write the whole status of NetworkGrants", "err", err)
			w.pauseNewFields()
			break
		}
		errs = append(errs, ignoreRace(err))
	}
	return errors.Join(errs...)
}

// pauseNewFields keeps the writer from repeating writes that have no effect.
func (w *grantStatusWriter) pauseNewFields() {
	w.hasOldCRD.Store(true)
	time.AfterFunc(oldCRDPause, func() {
		w.hasOldCRD.Store(false)
		signal(w.changed)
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
func (w *grantStatusWriter) outdated() map[string]*v1alpha1.NetworkGrant {
	edited := w.decodeEdited()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, uid := range edited {
		w.unsettled[uid] = true
	}
	outdated := map[string]*v1alpha1.NetworkGrant{}
	for uid := range w.unsettled {
		grant := w.decoded[uid]
		if !lacksStatus(grant, w.wanted[uid]) {
			delete(w.unsettled, uid)
			continue
		}
		status := *w.wanted[uid]
		if w.hasOldCRD.Load() {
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
func (w *grantStatusWriter) decodeEdited() (edited []types.UID) {
	for key := range w.edited.Range {
		w.edited.Delete(key)
		name := key.(string)
		delete(w.decoded, w.uids[name])
		delete(w.uids, name)
		object := w.source.Object(v1alpha1.NetworkGrantKind, "", name)
		grant := &v1alpha1.NetworkGrant{}
		if object != nil && runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, grant) == nil {
			w.decoded[grant.UID] = grant
			w.uids[name] = grant.UID
			edited = append(edited, grant.UID)
		}
	}
	return edited
}

// noteProgress begins the wait for the holder anew if any of the awaited grants has been written.
func (w *grantStatusWriter) noteProgress(outdated map[string]*v1alpha1.NetworkGrant) {
	isWritten := func(version string) bool { return outdated[version] == nil }
	if len(w.awaited) == 0 || slices.ContainsFunc(w.awaited, isWritten) {
		w.waitingSince = time.Now()
	}
	w.awaited = slices.Collect(maps.Keys(outdated))
}

// claimTurn reports whether this zone may write. Without zones, only the leader runs a Source.
func (w *grantStatusWriter) claimTurn(ctx context.Context) (bool, error) {
	zone := w.source.author.zone
	if zone == "" {
		return true, nil
	}
	isOverdue := time.Since(w.waitingSince) > w.patience
	if w.isStandby && !isOverdue {
		return false, nil
	}
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: grantStatusLease},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &zone, RenewTime: new(metav1.NowMicro())},
	}
	isOurs, err := claimLease(ctx, w.source.adoptionLeases(), lease, isOverdue, w.patience)
	w.isStandby = !isOurs
	w.waitingSince = time.Now()
	return isOurs, err
}

// write fails with a conflict if the grant has changed since it was read.
func (w *grantStatusWriter) write(ctx context.Context, grant *v1alpha1.NetworkGrant) error {
	patch, err := json.Marshal([]map[string]any{
		{"op": "replace", "path": "/metadata/resourceVersion", "value": grant.ResourceVersion},
		{"op": "add", "path": "/status", "value": grant.Status},
	})
	if err != nil {
		return err
	}
	stored, err := w.source.client.dynamic.Resource(v1alpha1.NetworkGrantResource()).Patch(ctx, grant.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err == nil && stored.GetResourceVersion() == grant.ResourceVersion {
		return errOldCRD // The status differs, and yet the write has changed nothing.
	}
	return err
}
