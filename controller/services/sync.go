// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// reportAgain is when a lasting problem gets its Event again. Kubernetes deletes Events after an hour, by default.
	reportAgain = 20 * time.Minute
	// syncLimit bounds the writes for one Service.
	syncLimit = time.Minute
	// cacheLimit is how long a write is awaited in the cache. After a restore of etcd, it may never get there.
	cacheLimit = time.Minute
)

// history is what one sync of a Service leaves for the next.
type history struct {
	written    string // the resource version of the last write
	writtenAt  time.Time
	handovers  handovers
	reported   problem
	reportedAt time.Time
}

// errCacheBehind means that the cache lacks a write of ours. A plan from it could list an address twice.
var errCacheBehind = errors.New("the cache of EndpointSlices is out of date")

// containedSync is sync. If that panics, the Service keeps its slices and gets an Event, and its next change has it tried again.
func (w *Writer) containedSync(ctx context.Context, name cache.ObjectName) error {
	err := w.options.Panics.Try("service", name.String(), func() error { return w.sync(ctx, name) })
	if !panics.Is(err) {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.inventory.services[name.Namespace][name.Name]; s != nil {
		h := w.histories[name]
		w.report(s.Service, problem{podevent.InternalError, err.Error()}, &h, time.Now())
		w.histories[name] = h
	}
	return nil
}

// lookUp returns what the inventory knows about a Service now, and its history.
func (w *Writer) lookUp(name cache.ObjectName, now time.Time) (*service, problem, []backend, history) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inventory.update(now)
	s, trouble, backends := w.inventory.lookUp(name)
	return s, trouble, backends, w.histories[name]
}

// sync puts the slices of one Service right. The queue keeps two of them from running for the same Service.
func (w *Writer) sync(ctx context.Context, name cache.ObjectName) error {
	now := time.Now()
	s, trouble, backends, h := w.lookUp(name, now)
	if now.Sub(h.writtenAt) < cacheLimit && w.cacheLacks(h.written) {
		return errCacheBehind
	}
	existing, err := w.slicesOf(name)
	if err != nil {
		return err
	}
	if s == nil {
		w.forget(name)
		return w.write(ctx, plan{remove: existing}, &h)
	}
	wanted, handovers := wantedEndpoints(s, backends, existing, h.handovers, now)
	h.handovers = handovers
	for _, end := range handovers {
		w.queue.AddAfter(name, end.Sub(now))
	}
	err = w.write(ctx, planSlices(s.Service, wanted, existing), &h)
	if err != nil && !isPassing(ctx, err) {
		trouble = problem{podevent.EndpointsNotWritten, err.Error()}
	}
	w.report(s.Service, trouble, &h, now)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.histories[name] = h
	return err
}

func (w *Writer) forget(name cache.ObjectName) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.histories, name)
}

// cacheLacks reports whether the cache of slices has yet to come to a resource version.
func (w *Writer) cacheLacks(version string) bool {
	order, err := resourceversion.CompareResourceVersion(w.slices.LastStoreSyncResourceVersion(), version)
	return err == nil && order < 0
}

func (w *Writer) slicesOf(name cache.ObjectName) ([]*discoveryv1.EndpointSlice, error) {
	objects, err := w.slices.ByIndex(byService, name.String())
	var all []*discoveryv1.EndpointSlice
	for _, object := range objects {
		all = append(all, object.(*discoveryv1.EndpointSlice))
	}
	slices.SortFunc(all, func(a, b *discoveryv1.EndpointSlice) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// write carries out a plan, and notes the last write in h. It goes on after an error: a quota that refuses a new slice
// must not keep an outdated address listed.
func (w *Writer) write(ctx context.Context, p plan, h *history) error {
	limited, cancel := context.WithTimeout(ctx, syncLimit)
	defer cancel()
	var first error
	note := func(verb string, slice *discoveryv1.EndpointSlice, err error) {
		if err != nil && !isPassing(ctx, err) {
			w.log.Warn("can't "+verb+" an EndpointSlice; trying again", "service", serviceOf(slice).String(), "err", err)
		}
		if err != nil && first == nil {
			first = fmt.Errorf("%s an EndpointSlice: %w", verb, err)
		}
	}
	api := w.typed.DiscoveryV1()
	for _, slice := range p.create {
		written, err := api.EndpointSlices(slice.Namespace).Create(limited, slice, metav1.CreateOptions{})
		if note("create", slice, err); err == nil {
			h.written, h.writtenAt = written.ResourceVersion, time.Now()
		}
	}
	for _, slice := range p.update {
		written, err := api.EndpointSlices(slice.Namespace).Update(limited, slice, metav1.UpdateOptions{})
		if note("update", slice, err); err == nil {
			h.written, h.writtenAt = written.ResourceVersion, time.Now()
		}
	}
	for _, slice := range p.remove {
		unchanged := metav1.NewRVDeletionPrecondition(slice.ResourceVersion)
		note("delete", slice, api.EndpointSlices(slice.Namespace).Delete(limited, slice.Name, *unchanged))
	}
	return first
}

// isPassing reports whether an error is no news to anybody: the cache was behind, or something is ending.
func isPassing(ctx context.Context, err error) bool {
	return ctx.Err() != nil || apierrors.IsConflict(err) || apierrors.IsNotFound(err) ||
		apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}

// report creates an Event if a Service's problem is new, is over, or has lasted long.
func (w *Writer) report(s *corev1.Service, p problem, h *history, now time.Time) {
	if h.reported.reason != "" && h.reported.reason != p.reason {
		w.recorder.Event(s, corev1.EventTypeNormal, h.reported.reason, "this problem is over")
	}
	if p.reason != "" && (!p.repeats(h.reported) || now.Sub(h.reportedAt) >= reportAgain) {
		w.recorder.Eventf(s, corev1.EventTypeWarning, p.reason, "%.1000s", podnet.Printable(p.message))
		h.reportedAt = now
	}
	if p.reason != "" {
		w.queue.AddAfter(cache.MetaObjectToName(s), h.reportedAt.Add(reportAgain).Sub(now))
	}
	h.reported = p
}

// repeats reports whether a problem is no news after another. The message of a refused slice has a new name each time.
func (p problem) repeats(last problem) bool {
	return p == last || p.reason == podevent.EndpointsNotWritten && last.reason == podevent.EndpointsNotWritten
}
