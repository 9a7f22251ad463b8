// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
)

// byService is the index of slices by the "namespace/name" of their Service.
const byService = "service"

var (
	nadResource            = schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
	clusterNetworkResource = schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"}
)

// watched is one kind of object.
type watched struct {
	informer cache.SharedIndexInformer
	handler  cache.ResourceEventHandler
	// optional means that a cluster may lack the kind, or the right to read it.
	optional bool
}

// watch starts the informers, and returns when their handlers have had all objects that exist.
func (w *Writer) watch(ctx context.Context, running *sync.WaitGroup) error {
	slices := w.sliceInformer()
	w.slices = slices.GetIndexer()
	var synced []cache.InformerSynced
	for _, kind := range []watched{
		{informer: w.coreInformer("pods", &corev1.Pod{}), handler: storing(w, w.inventory.setPod)},
		{informer: w.coreInformer("nodes", &corev1.Node{}), handler: storing(w, w.inventory.setNode)},
		{informer: w.coreInformer("services", &corev1.Service{}), handler: storing(w, w.inventory.setService)},
		{informer: w.customInformer(nadResource), handler: storing(w, w.inventory.setNAD)},
		{informer: w.customInformer(clusterNetworkResource), handler: storing(w, w.inventory.setClusterNetwork), optional: true},
		{informer: w.customInformer(v1alpha1.NetworkGrantResource()), handler: storing(w, w.inventory.setGrant), optional: true},
		{informer: slices, handler: w.sliceHandler()},
	} {
		hasSynced, err := kind.prepare(trimmer(w.options.AnnotationKey))
		if err != nil {
			return fmt.Errorf("services: %w", err)
		}
		synced = append(synced, hasSynced)
		running.Go(func() { kind.informer.RunWithContext(ctx) })
	}
	cache.WaitForCacheSync(ctx.Done(), synced...)
	return ctx.Err()
}

// prepare sets the informer up. One of an optional kind counts as synced if the API lacks or forbids the kind, and keeps trying.
func (k watched) prepare(trim cache.TransformFunc) (cache.InformerSynced, error) {
	var missing atomic.Bool
	failed := func(ctx context.Context, r *cache.Reflector, err error) {
		if k.optional && apierrors.IsNotFound(err) {
			missing.Store(true)
			return
		}
		if k.optional && apierrors.IsForbidden(err) {
			missing.Store(true)
		}
		cache.DefaultWatchErrorHandler(ctx, r, err)
	}
	registration, err := k.informer.AddEventHandler(k.handler)
	if err := errors.Join(err, k.informer.SetTransform(trim), k.informer.SetWatchErrorHandlerWithContext(failed)); err != nil {
		return nil, err
	}
	return func() bool { return registration.HasSynced() || missing.Load() }, nil
}

func (w *Writer) coreInformer(resource string, example runtime.Object) cache.SharedIndexInformer {
	from := cache.NewListWatchFromClient(w.typed.CoreV1().RESTClient(), resource, "", fields.Everything())
	return cache.NewSharedIndexInformer(from, example, 0, nil)
}

func (w *Writer) customInformer(resource schema.GroupVersionResource) cache.SharedIndexInformer {
	return dynamicinformer.NewFilteredDynamicInformer(w.dynamic, resource, "", 0, nil, nil).Informer()
}

// storing returns a handler that passes objects to set: nil for those that are gone, or trimmed to their identity.
func storing[T any](w *Writer, set func(cache.ObjectName, *T)) cache.ResourceEventHandler {
	store := func(named, object any) {
		name, _ := cache.DeletionHandlingObjectToName(named) // all have metadata
		typed, _ := object.(*T)
		w.change(func() {
			_ = w.options.Panics.Do("look", name.String(), func() { set(name, typed) }) // the log and the metric show it
		})
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { store(object, object) },
		UpdateFunc: func(_, object any) { store(object, object) },
		DeleteFunc: func(object any) { store(object, nil) },
	}
}

func (w *Writer) sliceInformer() cache.SharedIndexInformer {
	ours := func(o *metav1.ListOptions) { o.LabelSelector = discoveryv1.LabelManagedBy + "=" + managedBy }
	from := cache.NewFilteredListWatchFromClient(w.typed.DiscoveryV1().RESTClient(), "endpointslices", "", ours)
	index := func(object any) ([]string, error) {
		return []string{serviceOf(object.(*discoveryv1.EndpointSlice)).String()}, nil
	}
	return cache.NewSharedIndexInformer(from, &discoveryv1.EndpointSlice{}, 0, cache.Indexers{byService: index})
}

func (w *Writer) sliceHandler() cache.ResourceEventHandler {
	changed := func(object any) {
		if gone, ok := object.(cache.DeletedFinalStateUnknown); ok {
			object = gone.Obj
		}
		if slice, ok := object.(*discoveryv1.EndpointSlice); ok {
			w.queue.Add(serviceOf(slice))
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: changed,
		UpdateFunc: func(old, now any) {
			changed(old)
			changed(now)
		},
		DeleteFunc: changed,
	}
}

func serviceOf(slice *discoveryv1.EndpointSlice) cache.ObjectName {
	return cache.NewObjectName(slice.Namespace, slice.Labels[discoveryv1.LabelServiceName])
}
