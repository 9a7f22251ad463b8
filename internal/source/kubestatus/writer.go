// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kubestatus writes the conditions of policies and QoS, and the status of NetworkGrants. It watches no objects
// but Leases, and reads the others from a [Cluster].
//
// With zones, relay.go collects the zones' conditions. Every zone computes the same status for a NetworkGrant, and the holder
// of a Lease writes it (grants_status.go). No zone may write the NetworkGrant CRD, so the command crd installs that.
package kubestatus

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// The kinds that get a condition from each zone. A cluster may lack them.
const (
	KindPolicy = "MultiNetworkPolicy"
	KindQoS    = "NetworkQoS"
)

// Kinds returns the kinds that get conditions, with their resources in the order of preference.
func Kinds() map[string][]schema.GroupVersionResource {
	policies := schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1beta2", Resource: "multi-networkpolicies"}
	return map[string][]schema.GroupVersionResource{
		KindPolicy: {policies, policies.GroupResource().WithVersion("v1beta1")},
		KindQoS:    {{Group: "k8s.ovn.org", Version: "v1alpha1", Resource: "networkqoses"}},
	}
}

const (
	// shortPause is the least time between two rounds of writes.
	shortPause = time.Second
	// errorPause is the time after which a write that has failed is tried again.
	errorPause = 10 * time.Second
)

// Cluster is what a Writer needs from the watches of the API.
type Cluster interface {
	// Object returns a policy, QoS or grant as the watch has last reported it, or nil.
	Object(kind, namespace, name string) *unstructured.Unstructured
	// NodeNames returns the names of all nodes.
	NodeNames() []string
	// Node returns a node, or nil.
	Node(name string) *corev1.Node
	// MayLackStatus reports whether Object may return the objects of a kind without the status that they have in the API.
	MayLackStatus(kind string) bool
	// HasNoStatusSubresource reports whether the CRD of a kind is known to have no status that could be written.
	HasNoStatusSubresource(kind string) bool
	// Leases returns the Leases of a namespace.
	Leases(namespace string) Leases
	// WriteCondition calls send, and notes whether its result shows a fault of the access to the API.
	WriteCondition(ctx context.Context, object *unstructured.Unstructured, send func(context.Context) error) error
}

// Leases gives access to the Leases of one namespace.
type Leases interface {
	typedcoordinationv1.LeaseInterface
	// Follow calls changed for the Leases that match a label selector, until ctx ends. The Lease is nil if it was deleted.
	Follow(ctx context.Context, selector string, changed func(name string, lease *coordinationv1.Lease), synced func()) error
}

// Writer writes the conditions and statuses of one controller. It is safe for concurrent use, and can run only once.
type Writer struct {
	cluster     Cluster
	typed       kubernetes.Interface
	dynamic     dynamic.Interface
	log         *slog.Logger
	author      author
	conditions  workqueue.TypedDelayingInterface[objectName] // objects whose condition has to be written
	relay       *relay                                       // nil if the zone writes its own conditions: see UseRelay
	grantStatus *grantStatusWriter

	mu       sync.Mutex
	problems map[objectName]map[string]string // the messages by their reasons
	compiled map[objectName]revision          // of the policies and QoS that the controller has read; nil until SetCompiled
	judged   map[objectName]revision          // of the policies and QoS that were reported on
	unserved map[objectName]bool              // policies and QoS that apply to no network of ours
	idle     sets.Set[objectName]             // those that select no pod in the zone; nil without UseSparseConditions
}

// objectName names an object of any kind.
type objectName struct {
	kind string
	cache.ObjectName
}

// NewWriter returns a Writer for the controller of a zone, or "" without zones. It sends no requests before Run.
func NewWriter(zone string, cluster Cluster, typed kubernetes.Interface, others dynamic.Interface, log *slog.Logger) *Writer {
	w := &Writer{
		cluster:    cluster,
		typed:      typed,
		dynamic:    others,
		log:        log,
		author:     author{zone: zone},
		conditions: workqueue.NewTypedDelayingQueue[objectName](),
		problems:   map[objectName]map[string]string{},
		judged:     map[objectName]revision{},
		unserved:   map[objectName]bool{},
	}
	w.grantStatus = newGrantStatusWriter(w)
	return w
}

// SetPlugin sets the controller's plugin type, after which conditions are named. Call it before Run.
func (w *Writer) SetPlugin(pluginType string) {
	if pluginType != plugintype.OVNKubernetes {
		w.author.plugin = pluginType
	}
}

// ObjectChanged has the status of an object checked, after the watch has reported it.
func (w *Writer) ObjectChanged(kind, namespace, name string) {
	switch kind {
	case KindPolicy, KindQoS:
		w.restoreCondition(objectName{kind, cache.NewObjectName(namespace, name)})
	case v1alpha1.NetworkGrantKind:
		w.grantStatus.grantChanged(name)
	}
}

// Run writes until ctx ends.
func (w *Writer) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return w.writeConditions(ctx) })
	g.Go(func() error { return w.grantStatus.run(ctx) })
	if w.relay != nil {
		g.Go(func() error { return w.relay.run(ctx) })
	}
	return g.Wait()
}
