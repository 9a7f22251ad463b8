// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

// store has the objects of one kind, as a reflector reports them. It calls changed directly from
// the reflector's call. An informer would put a queue and two goroutines for each handler in
// between. These cost time for every change, and memory for all objects at the start.
type store struct {
	// trim returns what is kept of an object, or nil if that is nothing. It accepts its own results.
	trim        func(object any) any
	changed     func(namespace, name string)
	filled      func() // called once, after changed for all objects that exist
	first       sync.Once
	transformer transformer // may be nil
	// forbidden means that there may be objects, but the API has never allowed a list of them.
	forbidden atomic.Bool

	mu      sync.RWMutex
	objects map[cache.ObjectName]any
	// patched holds the objects for which this process has sent a patch since the reflector last reported them.
	patched map[cache.ObjectName]bool
}

// transformer decides what a store has in place of the objects that its reflector reports. Its methods are called with the
// store's lock held.
type transformer interface {
	// transform returns what is stored under a name, given what was stored before and what trim has kept. All three may be nil.
	transform(name cache.ObjectName, before, kept any) any
	// pending returns the names of the objects that the transformer has held back.
	pending() []cache.ObjectName
}

func newStore() *store {
	return &store{trim: trim, objects: map[cache.ObjectName]any{}, patched: map[cache.ObjectName]bool{}}
}

// object returns one of the objects, or nil if there is none.
func (s *store) object(namespace, name string) any {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.objects[cache.NewObjectName(namespace, name)]
}

// namesIn returns the names of the objects in a namespace.
func (s *store) namesIn(namespace string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var names []string
	for name := range s.objects {
		if name.Namespace == namespace {
			names = append(names, name.Name)
		}
	}
	return names
}

// pod returns one of the pods, or nil if there is none.
func (s *store) pod(namespace, name string) *corev1.Pod { return unpack(s.object(namespace, name)) }

// unpack returns the pod that was kept in either form, or nil.
func unpack(kept any) *corev1.Pod {
	switch p := kept.(type) {
	case *keptPod:
		return p.pod()
	case packedPod:
		return p.Unpack()
	}
	return nil
}

// markPatched records that the stored copy of an object, if there is one, is probably outdated until the next report.
func (s *store) markPatched(namespace, name string) {
	key := cache.NewObjectName(namespace, name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[key] != nil {
		s.patched[key] = true
	}
}

func (s *store) isPatched(namespace, name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.patched[cache.NewObjectName(namespace, name)]
}

func (s *store) Add(object any) error    { return s.put(object, s.trim(object)) }
func (s *store) Update(object any) error { return s.put(object, s.trim(object)) }
func (s *store) Delete(object any) error { return s.put(object, nil) }
func (s *store) Resync() error           { return nil }

// put stores what is kept of an object, and calls changed unless that is nothing, now and before.
func (s *store) put(object, kept any) error {
	name, err := cache.ObjectToName(object)
	if err != nil {
		return err
	}
	s.mu.Lock()
	before := s.objects[name]
	delete(s.patched, name)
	if s.transformer != nil {
		kept = s.transformer.transform(name, before, kept)
	}
	if kept == nil {
		delete(s.objects, name)
	} else {
		s.objects[name] = kept
	}
	s.mu.Unlock()
	if before != nil || kept != nil {
		s.changed(name.Namespace, name.Name)
	}
	return nil
}

// Replace replaces all objects. It calls changed for those that are gone, and for the others unless trim has returned the
// object that is already stored.
func (s *store) Replace(objects []any, _ string) error {
	now := make(map[cache.ObjectName]any, len(objects))
	for _, object := range objects {
		kept := s.trim(object)
		if kept == nil {
			continue
		}
		name, err := nameOf(kept)
		if err != nil {
			return err
		}
		now[name] = kept
	}
	s.edit(func() []cache.ObjectName {
		previous := s.objects
		if s.transformer != nil {
			s.transformAll(previous, now)
		}
		s.objects = now
		clear(s.patched)
		return differences(previous, now)
	})
	if s.forbidden.Swap(false) {
		s.changed("", "")
	}
	s.first.Do(s.filled)
	return nil
}

// differences returns the names of the objects that are gone, and then those of the new and changed ones.
func differences(previous, now map[cache.ObjectName]any) []cache.ObjectName {
	names := make([]cache.ObjectName, 0, max(0, len(now)-len(previous)))
	for name := range previous {
		if now[name] == nil {
			names = append(names, name)
		}
	}
	for name, kept := range now {
		if kept != previous[name] {
			names = append(names, name)
		}
	}
	return names
}

// transformAll passes a new list through the transformer, and tells it of the objects that are gone. s.mu is held.
func (s *store) transformAll(previous, now map[cache.ObjectName]any) {
	known := sets.KeySet(previous).Insert(s.transformer.pending()...)
	for name := range known {
		if now[name] == nil {
			s.transformer.transform(name, previous[name], nil)
		}
	}
	for name, kept := range now {
		now[name] = s.transformer.transform(name, previous[name], kept)
		if now[name] == nil {
			delete(now, name)
		}
	}
}

// edit calls change with the lock held, and then calls changed for the objects that it returns.
func (s *store) edit(change func() []cache.ObjectName) {
	s.mu.Lock()
	names := change()
	s.mu.Unlock()
	for _, name := range names {
		s.changed(name.Namespace, name.Name)
	}
}

// replaceLocked stores a pod during an edit. The key is taken from the pod, so that it keeps no earlier version in memory.
func (s *store) replaceLocked(kept any) {
	name, _ := nameOf(kept) // can't fail with a pod
	s.objects[name] = kept
}

// markForbidden ends the wait for the first list. Both this and that list report a change without a name.
func (s *store) markForbidden() {
	s.forbidden.Store(true)
	s.changed("", "")
	s.first.Do(s.filled)
}

// nameOf returns the name of an object that is kept. It spares a pod the copy of all its metadata.
func nameOf(kept any) (cache.ObjectName, error) {
	switch pod := kept.(type) {
	case *keptPod:
		return cache.NewObjectName(pod.namespace, pod.name), nil
	case packedPod:
		return cache.NewObjectName(pod.Name()), nil
	}
	return cache.ObjectToName(kept)
}

// Transformer has a reflector trim the objects that it collects before it calls Replace.
func (s *store) Transformer() cache.TransformFunc {
	return func(object any) (any, error) { return s.trim(object), nil }
}
