// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Writer writes to the pods' objects in the API: the attachments' entries in the annotation, and Events.
type Writer struct {
	*Reader
	// DisabledObservers is written into each entry. It must not change once the Writer is in use.
	DisabledObservers observer.Set

	attachments *state.Store
	// wallClock converts a time of the leases' clock to wall-clock time, which people and other programs see.
	wallClock func(time.Time) time.Time
	events    *prometheus.CounterVec // Events, by type and reason
	log       *slog.Logger
	trunks    batcher
	size      *clusterSize
	queue     *eventQueue
	// ProblemTurns are the turns for UpdateProblems.
	ProblemTurns *Turns
}

// NewWriter returns a Writer. wallClock is dhcp.Keeper.WallClock. events counts Events by type and reason.
func NewWriter(pods *Reader, attachments *state.Store, wallClock func(time.Time) time.Time, events *prometheus.CounterVec, log *slog.Logger) *Writer {
	size := &clusterSize{log: log}
	size.counter, _ = pods.api.API.(nodeCounter)
	return &Writer{Reader: pods, attachments: attachments, wallClock: wallClock, events: events, log: log, size: size, ProblemTurns: newTurns(size)}
}

// errRemoved ends a write for an attachment that is being removed, and whose entry must not come back.
var errRemoved = fmt.Errorf("the attachment has been removed: %w", state.ErrSuperseded)

// Annotate sets the annotation of an attachment's pod to what change returns for its old value. change is
// called again after a conflict. If the attachment has been replaced or removed by then, the error is state.ErrSuperseded.
func (w *Writer) Annotate(ctx context.Context, a state.Attachment, change func(old string) (string, error)) error {
	return w.annotate(ctx, a, nil, change)
}

// annotate makes the changes of the node daemon to an entry, other than its removal. If read is the attachment's pod, it isn't read again.
func (w *Writer) annotate(ctx context.Context, a state.Attachment, read *corev1.Pod, change func(old string) (string, error)) error {
	whileOwner := func(old string) (string, error) {
		if w.attachments.IsReplaced(a) {
			return old, state.ErrSuperseded
		}
		if w.attachments.IsRemoved(a.Key()) {
			return old, errRemoved
		}
		return change(old)
	}
	if read != nil && podnet.UID(read) == a.UID && !a.IsTagged() {
		return w.api.AnnotateReadPod(ctx, read, w.annotation.String(), whileOwner)
	}
	return w.write(ctx, a, whileOwner)
}

func (w *Writer) write(ctx context.Context, a state.Attachment, apply change) error {
	send := func(apply change) error {
		return w.api.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, w.annotation.String(), apply)
	}
	if a.IsTagged() {
		return w.trunks.write(ctx, a.UID, apply, send)
	}
	return send(apply)
}

// PublishMAC writes the attachment's MAC address into the pod's annotation, and the controller then creates the logical
// port. If the attachment has taken over a lease, its address stays in the entry. Any other address is removed.
func (w *Writer) PublishMAC(ctx context.Context, a *state.Add) error {
	if a.PlannedKind() == state.PodExternalDHCP {
		// Servers reply to the address that they offer to the plugin, so the port must allow any address (state "open")
		// until the pod has its lease.
		return w.writeEntryForAdd(ctx, a, EntryWithoutLease(a.Attachment, podnet.StateOpen))
	}
	if a.NeedsLeaseKeeper() && !a.Guest.Migrating && a.Lease.Addr.IsValid() {
		return w.writeEntryForAdd(ctx, a, LeasedEntry(a.Attachment, a.Lease, nil))
	}
	e := EntryWithoutLease(a.Attachment, "")
	if a.StandsBy() {
		e.Migration = &podnet.Migration{Standby: true}
	}
	return w.writeEntryForAdd(ctx, a, e)
}

// PublishAddress writes the lease's address into the pod's annotation. The controller then restricts the logical port
// to that address, except for a guest that asks the DHCP server itself.
func (w *Writer) PublishAddress(ctx context.Context, a *state.Add) error {
	e := LeasedEntry(a.Attachment, a.Lease, a.Routes)
	if a.Guest.Migrating && (a.LeasesIPv4() || a.GuestSetsIPv4()) {
		e = GuestEntry(a.Attachment, a.MigratedState.Published)
		if a.OVNAnswersGuest() && (a.Guest.SourcePod != "" || a.Guest.NewToNetwork) {
			e.FollowLease(a.Guest.Entry)
		}
	}
	e.DHCP.Provisional = a.HasProvisionalLease()
	e.Stations = nil
	if a.Guest.Migrating && a.MaxStations() > 0 {
		e.Stations = a.Guest.Entry.Stations
	}
	return w.writeEntryForAdd(ctx, a, e)
}

// writeEntryForAdd writes an ADD's entry into the pod's annotation. It doesn't read the pod again if the ADD has just read it.
// It fails if the controller has revoked the ADD's grant, which the write would otherwise bring back.
func (w *Writer) writeEntryForAdd(ctx context.Context, a *state.Add, e podnet.Entry) error {
	pod := a.ReadPod
	a.ReadPod = nil
	set := w.entrySetter(a.Attachment, e, a.Reachability)
	// Error: … is forbidden: ValidatingAdmissionPolicy … denied request: …
	// Remedy: Exempt the service accounts `ovn-dhcp-ipam-node` and `ovn-dhcp-ipam-controller` from the admission policy, if that policy is your own.
	return w.annotate(ctx, a.Attachment, pod, func(old string) (string, error) {
		if !e.Static.Granted() {
			return set(old)
		}
		current, _, _ := w.annotation.EntryIn(old, a.NADKey) // an entry that can't be read has no answer
		if current.Static.SameRequest(e.Static) && current.Static.Refusal != "" {
			return old, StaticRejectionError(current.Static)
		}
		return set(old)
	})
}

// entrySetter returns the change of the annotation that writes an ADD's whole entry.
func (w *Writer) entrySetter(a state.Attachment, e podnet.Entry, report sitereport.Report) func(old string) (string, error) {
	return func(old string) (string, error) {
		now, ok := w.attachments.Get(a.Key())
		if ok {
			e = now.WithIPv6(e)
			e.Claims = now.Claims
		}
		if audit.ReportField.Read(old)[a.NADKey] != nil { // the new sandbox lacks the rules that this report vouches for
			old, _ = audit.ReportField.Write(old, a.NADKey, nil) // a removal can't fail
		}
		annotation, err := w.annotation.WithEntry(old, a.NADKey, w.WithWallClock(e))
		if err != nil {
			return annotation, err
		}
		return w.withObservations(annotation, a.NADKey, report)
	}
}

// ProblemUpdate returns the problems that replace those which an entry has at the time of a write.
type ProblemUpdate func(inEntry []entryproblem.Problem) []entryproblem.Problem

// UpdateProblems sets the problems and the reachability that the node daemon has found for an attachment in its entry, if there is one.
// The same write first applies before, unless that is nil.
func (w *Writer) UpdateProblems(ctx context.Context, a state.Attachment, update ProblemUpdate, report sitereport.Report, before func(old string) (string, error)) error {
	return ignoreNotFound(w.Annotate(ctx, a, func(old string) (string, error) {
		annotation, err := w.withObservations(old, a.NADKey, report)
		if err == nil && before != nil {
			annotation, err = before(annotation)
		}
		if err != nil {
			return old, err
		}
		problems := update(entryproblem.Node.Read(old)[a.NADKey].Problems)
		return entryproblem.Node.Write(annotation, a.NADKey, entryproblem.Report{Problems: problems})
	}))
}

// ignoreNotFound returns err, or nil if err says that the pod or the attachment no longer exists.
func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) || errors.Is(err, errRemoved) {
		return nil
	}
	return err
}

// WithWallClock returns an annotation entry whose lease times are converted to the wall clock.
func (w *Writer) WithWallClock(e podnet.Entry) podnet.Entry {
	if !e.DHCP.Expires.IsZero() {
		e.DHCP.Expires = w.wallClock(e.DHCP.Expires).UTC().Truncate(time.Second)
	}
	if !e.DHCP.Renews.IsZero() {
		e.DHCP.Renews = w.wallClock(e.DHCP.Renews).UTC().Truncate(time.Second)
	}
	return e
}

// RemoveEntry removes the attachment's entry from the pod's annotation. The controller then removes the logical port.
func (w *Writer) RemoveEntry(ctx context.Context, a state.Attachment) (podIsGone bool, err error) {
	err = w.write(ctx, a, func(old string) (string, error) {
		if w.attachments.IsEntryInherited(a) {
			return old, nil
		}
		networks, err := podnet.ParseNetworks(old)
		if err != nil {
			// The annotation is corrupt, so there is no entry to remove.
			return old, nil
		}
		networks = networks.Without(a.NADKey)
		if len(networks.Keys()) == 0 {
			return "", nil
		}
		return networks.String(), nil
	})
	return apierrors.IsNotFound(err), ignoreNotFound(err)
}

// change returns the new value of a pod's annotation.
type change = func(old string) (string, error)

// batcher combines the changes that wait for one pod into one write. The VLANs of a trunk change at the same time, and all but
// one of their separate writes would conflict, again and again.
type batcher struct {
	writing keylock.Locks // by the pod's UID

	mu      sync.Mutex
	waiting []*batchedChange
}

type batchedChange struct {
	pod   ktypes.UID
	apply change
	// err is the result of the last call of apply, and isWritten says that this call counts.
	err       error
	isWritten bool
}

// write makes a change by calling send, unless another caller's write includes it first.
func (b *batcher) write(ctx context.Context, pod ktypes.UID, apply change, send func(change) error) error {
	own := &batchedChange{pod: pod, apply: apply}
	b.mu.Lock()
	b.waiting = append(b.waiting, own)
	b.mu.Unlock()
	defer b.withdraw(own)
	unlock, err := b.writing.Lock(ctx, string(pod), nil)
	if err != nil {
		return err
	}
	defer unlock()
	if own.isWritten {
		return own.err
	}
	var included []*batchedChange
	err = send(func(value string) (string, error) {
		value, included = b.applyWaiting(pod, value)
		return value, nil
	})
	if err != nil {
		return err
	}
	for _, c := range included {
		c.isWritten = true
	}
	return own.err
}

// applyWaiting applies all changes for a pod, except those that fail. The caller holds the pod's lock.
func (b *batcher) applyWaiting(pod ktypes.UID, value string) (_ string, included []*batchedChange) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.waiting {
		if c.pod != pod || c.isWritten {
			continue
		}
		var changed string
		if changed, c.err = c.apply(value); c.err == nil {
			value = changed
		}
		included = append(included, c)
	}
	return value, included
}

func (b *batcher) withdraw(own *batchedChange) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = slices.DeleteFunc(b.waiting, func(c *batchedChange) bool { return c == own })
}

// IsNetworkStatusStale returns the test of whether Multus' network-status lists other addresses for an attachment than its entry.
func (r *Reader) IsNetworkStatusStale(pod *corev1.Pod) func(state.Attachment) bool {
	status := networkstatus.Parse(pod.Annotations[networkstatus.Annotation])
	networks, _ := r.Annotation().Networks(pod) // It has no entries if it can't be read.
	return func(a state.Attachment) bool {
		iface, ok := interfaceIn(networks, a)
		return ok && status.IsStale(iface)
	}
}

// UpdateNetworkStatus copies an attachment's addresses from its entry to Multus' network-status. It writes nothing if
// they are there already.
func (w *Writer) UpdateNetworkStatus(ctx context.Context, a state.Attachment) error {
	pod, err := w.PodOf(ctx, a)
	if pod == nil || !w.IsNetworkStatusStale(pod)(a) {
		return err
	}
	networks, _ := w.Annotation().Networks(pod) // Both have just succeeded.
	iface, _ := interfaceIn(networks, a)
	return ignoreNotFound(w.api.AnnotateReadPod(ctx, pod, networkstatus.Annotation, func(old string) (string, error) {
		return networkstatus.Update(old, iface), nil
	}))
}

// interfaceIn returns what network-status should say about an attachment. ok is false for a missing or damaged entry, which
// changes nothing, since the daemon is about to restore it.
func interfaceIn(networks podnet.Networks, a state.Attachment) (iface networkstatus.Interface, ok bool) {
	e, ok, err := networks.Entry(a.NADKey)
	return networkstatus.Interface{Name: a.IfName, MAC: e.MAC, Addrs: e.AllAddrs()}, ok && err == nil && e.MAC.String() == a.MAC
}

// withObservations returns an annotation in which an entry has its reachability, and the list of disabled observers.
func (w *Writer) withObservations(annotation, nadKey string, report sitereport.Report) (string, error) {
	annotation, err := report.Write(annotation, nadKey)
	if err != nil {
		return annotation, err
	}
	return observer.WriteDisabled(annotation, nadKey, w.DisabledObservers)
}
