// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// stopCheckInterval is how often an informer is asked whether it has stopped. It doesn't tell its handlers.
	stopCheckInterval = time.Second
	// syncWarningInterval is how often an informer that hasn't synced is logged.
	syncWarningInterval = 30 * time.Second
)

// UseInformer has s take the objects of a kind from the host's informer, in place of a watch of its own.
// Call it before Run.
func (s *Source) UseInformer(kind string, informer cache.SharedInformer) {
	objects := newStore()
	run := func(ctx context.Context) error {
		err := s.client.followInformer(ctx, kind, informer, objects)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fmt.Errorf("%s informer: %w", kind, err)
	}
	s.followed[kind] = followed{store: objects, run: run, mayLackStatus: true}
}

// notification is a call of an informer's handler.
type notification struct {
	object  any // may be a tombstone if deleted is set
	deleted bool
}

// followInformer keeps s in step with an informer until ctx ends, the informer stops, or an object can't be converted.
// Only this goroutine changes s: an informer may still call a handler that was removed.
func (c *Client) followInformer(ctx context.Context, kind string, informer cache.SharedInformer, s *store) error {
	notifications := make(chan notification) // unbuffered, so that all objects are stored before the sync is seen
	done := make(chan struct{})
	defer close(done)
	registration, err := informer.AddEventHandlerWithResyncPeriod(forwardTo(notifications, done), 0)
	if err != nil {
		return err
	}
	defer informer.RemoveEventHandler(registration) // fails only for a registration that it hasn't made

	use := dependency.From(ctx).Track(dependency.APIRead)
	defer use.Close()
	use.Expect(syncWarningInterval, fmt.Errorf("the %s informer has not synced", kind))
	synced := registration.HasSyncedChecker().Done()
	syncWarning := time.Tick(syncWarningInterval)
	stopCheck := time.Tick(stopCheckInterval)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case n := <-notifications:
			if err := n.apply(kind, s); err != nil {
				return err
			}
		case <-synced:
			synced = nil
			syncWarning = nil
			use.Report(nil)
			s.filled()
		case <-syncWarning:
			c.log.Warn("an informer hasn't synced, so nothing is written; is it started, and may it list?", "kind", kind)
		case <-stopCheck:
			if informer.IsStopped() {
				return errors.New("it has stopped")
			}
		}
	}
}

// forwardTo returns a handler that sends its calls to a channel until done is closed.
func forwardTo(notifications chan<- notification, done <-chan struct{}) cache.ResourceEventHandler {
	send := func(n notification) {
		select {
		case notifications <- n:
		case <-done:
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { send(notification{object: object}) },
		UpdateFunc: func(_, object any) { send(notification{object: object}) },
		DeleteFunc: func(object any) { send(notification{object: object, deleted: true}) },
	}
}

// apply stores or deletes the object. After an error s is unchanged.
func (n notification) apply(kind string, s *store) error {
	name, err := cache.DeletionHandlingObjectToName(n.object)
	if err != nil {
		return err
	}
	if n.deleted {
		return s.Delete(&metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name})
	}
	object, err := convert(kind, n.object)
	if err != nil {
		return fmt.Errorf("convert %s: %w", name, err)
	}
	return s.Update(object)
}

// convert returns an object of a host's informer as the Source's own watch would get it. The host's object is
// shared, so the result is a copy as far as trim changes it.
func convert(kind string, object any) (any, error) {
	gvk, err := identify(kind, object)
	if err != nil {
		return nil, err
	}
	switch kind {
	case "Pod":
		pod, err := copyAs[corev1.Pod](object)
		if err != nil {
			return nil, err
		}
		restoreVirtualMachine(pod)
		return pod, nil
	case "Node":
		node, err := copyAs[corev1.Node](object)
		if err != nil {
			return nil, err
		}
		node.Status.Conditions = slices.Clone(node.Status.Conditions)
		return node, nil
	}
	fields, err := copyAs[map[string]any](object)
	if err != nil {
		return nil, err
	}
	u := &unstructured.Unstructured{Object: *fields}
	if u.GetName() == "" {
		return nil, fmt.Errorf("metadata.name: missing in the JSON of %T", object)
	}
	u.SetGroupVersionKind(gvk)
	if kind == kubestatus.KindQoS {
		dropUnsetQoSFields(u)
	}
	return u, nil
}

// identify returns an object's group and version, or an error if it is not of this kind. A typed object has an empty
// TypeMeta, but its Go type is named after the kind, and its package usually after the version.
func identify(kind string, object any) (schema.GroupVersionKind, error) {
	known := versionsOf(kind)
	oldest := known[len(known)-1]
	if u, ok := object.(*unstructured.Unstructured); ok {
		if !slices.Contains(known, u.GroupVersionKind()) {
			return oldest, fmt.Errorf("apiVersion %q, kind %q: must be one of %q", u.GetAPIVersion(), u.GetKind(), known)
		}
		return u.GroupVersionKind(), nil
	}
	goType := reflect.Indirect(reflect.ValueOf(object)).Type()
	if goType.Name() != kind {
		return oldest, fmt.Errorf("type %T: must be a %s or Unstructured", object, kind)
	}
	for _, gvk := range known {
		if gvk.Version == path.Base(goType.PkgPath()) {
			return gvk, nil
		}
	}
	return oldest, nil
}

// versionsOf returns the versions of a kind that the controller reads, the newest first.
func versionsOf(kind string) []schema.GroupVersionKind {
	switch kind {
	case kindNAD:
		return []schema.GroupVersionKind{NADResource().GroupVersion().WithKind(kind)}
	case v1alpha1.NetworkGrantKind:
		return []schema.GroupVersionKind{v1alpha1.GroupVersion().WithKind(kind)}
	case kubestatus.KindPolicy, kubestatus.KindQoS:
		var versions []schema.GroupVersionKind
		for _, resource := range kubestatus.Kinds()[kind] {
			versions = append(versions, resource.GroupVersion().WithKind(kind))
		}
		return versions
	}
	return []schema.GroupVersionKind{corev1.SchemeGroupVersion.WithKind(kind)}
}

// copyAs returns a shallow copy of a *T, and converts anything else by its JSON.
func copyAs[T any](object any) (*T, error) {
	var result T
	if typed, ok := object.(*T); ok {
		result = *typed
		return &result, nil
	}
	data, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &result); err != nil {
		return nil, err
	}
	return &result, nil
}

// restoreVirtualMachine gives a virt-launcher pod back the owner that gets its Events. ovnkube-controller's transform
// drops owner references.
func restoreVirtualMachine(pod *corev1.Pod) {
	machine := metav1.ObjectMeta{Name: podnet.VMName(pod), UID: types.UID(pod.Labels["kubevirt.io/created-by"])}
	if len(pod.OwnerReferences) > 0 || machine.Name == "" || machine.UID == "" {
		return
	}
	gvk := schema.GroupVersionKind{Group: "kubevirt.io", Version: "v1", Kind: "VirtualMachineInstance"}
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(&machine, gvk)}
}

// dropUnsetQoSFields removes the zeros that OVN-Kubernetes' Go type, which lacks omitempty, has for unset fields.
// The CRD refuses these values, so no user has written them.
func dropUnsetQoSFields(qos *unstructured.Unstructured) {
	for _, rule := range objectsAt(qos.Object, "spec", "egress") {
		bandwidth, _ := rule["bandwidth"].(map[string]any)
		for _, field := range []string{"rate", "burst"} {
			if bandwidth[field] == int64(0) {
				delete(bandwidth, field)
			}
		}
		for _, port := range objectsAt(rule, "classifier", "ports") {
			if port["protocol"] == "" {
				delete(port, "protocol")
			}
		}
	}
}

// objectsAt returns the objects in a nested list, without copying them.
func objectsAt(parent map[string]any, fields ...string) []map[string]any {
	value, _, _ := unstructured.NestedFieldNoCopy(parent, fields...)
	list, _ := value.([]any)
	var objects []map[string]any
	for _, element := range list {
		if object, ok := element.(map[string]any); ok {
			objects = append(objects, object)
		}
	}
	return objects
}
