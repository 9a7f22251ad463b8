// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const kindNAD = "NetworkAttachmentDefinition"

// NADResource returns the API's resource of NADs.
func NADResource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
}

// Source follows the objects that the controller needs: pods, NADs, nodes and namespaces, and
// MultiNetworkPolicies and NetworkQoS if the API has them. It is safe for concurrent use, and can
// run only once. The objects that it returns are shared and must not be changed.
type Source struct {
	*kubestatus.Writer
	client     *Client
	zone       string
	annotation podnet.AnnotationKey
	followed   map[string]followed // by kind
	recorder   record.EventRecorder
	events     record.EventBroadcaster
	lasting    workqueue.TypedDelayingInterface[objectName] // objects whose problems are to be reported again

	adoptionNamespace string          // see WithAdoptionsIn
	storedLeases      storedlease.API // see WithStoredLeasesIn
	vms               *vmStore        // nil without UseVMLabels

	mu       sync.Mutex
	reported map[objectName]report
}

// objectName names an object of any kind.
type objectName struct {
	kind string
	cache.ObjectName
}

// followed has the objects of one kind, and the function that follows them.
type followed struct {
	*store
	// run returns when ctx ends.
	run func(ctx context.Context) error
	// mayLackStatus is set if the objects come from a host's informer, whose type or transform may drop their status.
	mayLackStatus bool
}

// NewSource returns a Source for the controller of a zone, or "" without zones. It sends no
// requests before Run.
func (c *Client) NewSource(zone string) *Source {
	core := c.typed.CoreV1().RESTClient()
	s := &Source{
		client: c,
		zone:   zone,
		followed: map[string]followed{
			"Pod":       c.follow("Pod", &corev1.Pod{}, cache.NewListWatchFromClient(core, "pods", "", fields.Everything())),
			"Node":      c.follow("Node", &corev1.Node{}, cache.NewListWatchFromClient(core, "nodes", "", fields.Everything())),
			kindNAD:     c.follow(kindNAD, &unstructured.Unstructured{}, c.objects(NADResource())),
			"Namespace": c.follow("Namespace", &unstructured.Unstructured{}, c.objects(schema.GroupVersionResource{Version: "v1", Resource: "namespaces"})),
		},
		events:   record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{KeyFunc: aggregationKey})),
		lasting:  workqueue.NewTypedDelayingQueue[objectName](),
		reported: map[objectName]report{},
	}
	for kind, resources := range kubestatus.Kinds() {
		objects := newStore()
		objects.trim = s.trimConditions
		s.followed[kind] = followed{store: objects, run: func(ctx context.Context) error { return c.followOptional(ctx, kind, resources, objects) }}
	}
	s.Writer = kubestatus.NewWriter(zone, statusCluster{s}, c.typed, c.dynamic, c.log)
	s.recorder = s.events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: podevent.ControllerComponent})
	return s
}

// ForPlugin sets the controller's plugin type, if that isn't OVN-Kubernetes' own, and returns s. Call it before Run.
func (s *Source) ForPlugin(pluginType string) *Source {
	s.SetPlugin(pluginType)
	return s
}

// WithAnnotation sets the controller's annotation, and returns s. Call it before Run.
func (s *Source) WithAnnotation(key podnet.AnnotationKey) *Source {
	s.annotation = key
	return s
}

func (c *Client) follow(kind string, example runtime.Object, from cache.ListerWatcher) followed {
	s := newStore()
	return followed{store: s, run: func(ctx context.Context) error { return c.reflect(ctx, kind, example, from, s) }}
}

// reflect keeps s in step with the API until ctx ends.
func (c *Client) reflect(ctx context.Context, kind string, example runtime.Object, from cache.ListerWatcher, s cache.ReflectorStore) error {
	if c.typed != nil && c.typed.Discovery().RESTClient() != nil { // A fake client can neither end nor resume a watch.
		use := dependency.From(ctx).Track(dependency.APIRead)
		defer use.Close()
		from = newReading(kind, from, use)
	}
	r := cache.NewReflectorWithOptions(from, example, s, cache.ReflectorOptions{Name: "ovn-dhcp-ipam", TypeDescription: kind})
	r.RunWithContext(klog.NewContext(ctx, logr.FromSlogHandler(c.log.Handler()))) // logs its errors there, and goes on
	return ctx.Err()
}

// objects lists and watches the objects of any resource.
func (c *Client) objects(r schema.GroupVersionResource) cache.ListerWatcher {
	return c.selected(r, fields.Everything())
}

// selected lists and watches some objects of any resource.
func (c *Client) selected(r schema.GroupVersionResource, by fields.Selector) *cache.ListWatch {
	all := c.dynamic.Resource(r)
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.FieldSelector = by.String()
			return all.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.FieldSelector = by.String()
			return all.Watch(ctx, options)
		},
	}
}

// Run implements controller.Source.
func (s *Source) Run(ctx context.Context, changed func(kind, namespace, name string), synced func()) error {
	sink := s.events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: s.client.typed.CoreV1().Events("")})
	defer sink.Stop()
	defer s.events.Shutdown()
	s.client.watchedPods.Store(s.followed["Pod"].store)
	var unfilled atomic.Int32
	unfilled.Store(int32(len(s.followed)))
	filled := func() {
		if unfilled.Add(-1) == 0 {
			synced()
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	for kind, f := range s.followed {
		f.changed = func(namespace, name string) {
			s.ObjectChanged(kind, namespace, name)
			changed(kind, namespace, name)
		}
		f.filled = filled
		if kind == "Pod" && s.vms != nil { // The pods are complete only with the labels of their VMs.
			f.filled = func() { close(s.vms.podsListed) }
			s.vms.filled = filled
			g.Go(func() error { return s.client.followVMs(ctx, s.vms) })
		}
		g.Go(func() error { return f.run(ctx) })
	}
	g.Go(func() error { return s.Writer.Run(ctx) })
	g.Go(func() error { return s.reportAgain(ctx) })
	return g.Wait()
}

func (s *Source) get(kind, namespace, name string) any {
	f, ok := s.followed[kind]
	if !ok {
		return nil
	}
	return f.object(namespace, name)
}

// Pod returns a pod, or nil if there is none. It has only the fields of a keptPod.
func (s *Source) Pod(namespace, name string) *corev1.Pod {
	return s.followed["Pod"].pod(namespace, name)
}

// Node returns a node's metadata and whether it is ready, or nil if there is none.
func (s *Source) Node(name string) *corev1.Node {
	node, _ := s.get("Node", "", name).(*corev1.Node)
	return node
}

// Object returns an object of a kind that has no method of its own, or nil if there is none.
func (s *Source) Object(kind, namespace, name string) *unstructured.Unstructured {
	object, _ := s.get(kind, namespace, name).(*unstructured.Unstructured)
	return object
}

// WithClusterNetworks has s follow ClusterUserDefinedNetworks too, for their static ranges, and returns s. Call it
// before Run. While the API lacks them, there are none. Run doesn't wait for the right to list them: see IsForbidden.
func (s *Source) WithClusterNetworks() *Source {
	s.followIfAllowed("ClusterUserDefinedNetwork", schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"})
	return s
}

// WithGrants is like WithClusterNetworks for NetworkGrants.
func (s *Source) WithGrants() *Source {
	s.followIfAllowed(v1alpha1.NetworkGrantKind, v1alpha1.NetworkGrantResource())
	return s
}

// IsForbidden reports whether the API has a kind, but has not allowed a list of it yet. When that changes, Run reports a
// change of the kind with an empty name.
func (s *Source) IsForbidden(kind string) bool {
	f, ok := s.followed[kind]
	return ok && f.forbidden.Load()
}

func (s *Source) followIfAllowed(kind string, resource schema.GroupVersionResource) {
	objects := newStore()
	resources := []schema.GroupVersionResource{resource}
	run := func(ctx context.Context) error {
		err := s.client.awaitList(ctx, s.client.selected(resource, fields.Everything()))
		if apierrors.IsForbidden(err) {
			// The API checks the rights first, so it also forbids a kind that it lacks.
			served, discoveryErr := s.client.firstServed(ctx, resources)
			if discoveryErr == nil && served.Empty() {
				_ = objects.Replace(nil, "") // only an object can be invalid
			} else {
				s.client.log.Warn("can't list a kind of object; its static ranges have no effect, but adopted addresses stay reserved", "kind", kind, "err", err)
				objects.markForbidden()
			}
		}
		return s.client.followOptional(ctx, kind, resources, objects)
	}
	s.followed[kind] = followed{store: objects, run: run}
}
