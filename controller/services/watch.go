// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"
)

// byService is the index of slices by the "namespace/name" of their Service.
const byService = "service"

// watch starts the informers, and returns when their handlers have had all objects that exist.
func (w *Writer) watch(ctx context.Context, running *sync.WaitGroup) error {
	core := func(resource string, example runtime.Object) cache.SharedIndexInformer {
		from := cache.NewListWatchFromClient(w.typed.CoreV1().RESTClient(), resource, "", fields.Everything())
		return cache.NewSharedIndexInformer(from, example, 0, nil)
	}
	nadResource := schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
	nads := dynamicinformer.NewFilteredDynamicInformer(w.dynamic, nadResource, "", 0, nil, nil).Informer()
	slices := w.sliceInformer()
	w.slices = slices.GetIndexer()
	handlers := map[cache.SharedIndexInformer]cache.ResourceEventHandler{
		core("pods", &corev1.Pod{}):         storing(w, w.inventory.setPod),
		core("nodes", &corev1.Node{}):       storing(w, w.inventory.setNode),
		core("services", &corev1.Service{}): storing(w, w.inventory.setService),
		nads:                                storing(w, w.inventory.setNAD),
		slices:                              w.sliceHandler(),
	}
	var synced []cache.InformerSynced
	for informer, handler := range handlers {
		if err := informer.SetTransform(trimmer(w.cfg.AnnotationKey)); err != nil {
			return fmt.Errorf("services: %w", err)
		}
		registration, err := informer.AddEventHandler(handler)
		if err != nil {
			return fmt.Errorf("services: %w", err)
		}
		synced = append(synced, registration.HasSynced)
		running.Go(func() { informer.RunWithContext(ctx) })
	}
	cache.WaitForCacheSync(ctx.Done(), synced...)
	return ctx.Err()
}

// storing returns a handler that passes objects to set: nil for those that are gone, or trimmed to their identity.
func storing[T any](w *Writer, set func(cache.ObjectName, *T)) cache.ResourceEventHandler {
	store := func(named, object any) {
		name, _ := cache.DeletionHandlingObjectToName(named) // all have metadata
		typed, _ := object.(*T)
		w.change(func() { set(name, typed) })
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
