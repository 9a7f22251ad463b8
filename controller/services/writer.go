// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Config configures a Writer.
type Config struct {
	// Kubernetes must have the rights in deploy/components/services/rbac.yaml.
	Kubernetes *rest.Config
	// PluginType, AnnotationKey and StaticRanges must be as in the controllers' Config.
	PluginType    string
	AnnotationKey podnet.AnnotationKey
	StaticRanges  string
	// Metrics is where the Writer registers its metrics; nil for nowhere.
	Metrics prometheus.Registerer
	// Log must be set.
	Log *slog.Logger
}

// Writer keeps the EndpointSlices of a cluster's annotated Services.
type Writer struct {
	options  derive.Options
	log      *slog.Logger
	typed    kubernetes.Interface
	dynamic  dynamic.Interface
	slices   cache.Indexer // only ours
	queue    workqueue.TypedRateLimitingInterface[cache.ObjectName]
	recorder record.EventRecorder
	reading  atomic.Bool // Run has yet to read all objects

	mu        sync.Mutex
	inventory *inventory
	histories map[cache.ObjectName]history // by Service
}

const (
	workers = 4
	// minRetry and maxRetry bound the pause after a failed write.
	minRetry = 10 * time.Millisecond
	maxRetry = 30 * time.Second
)

// New checks cfg. It doesn't connect yet.
func New(cfg Config) (*Writer, error) {
	if cfg.Kubernetes == nil || cfg.Log == nil {
		return nil, errors.New("services: Kubernetes and Log must be set")
	}
	if err := cfg.AnnotationKey.Validate(); err != nil {
		return nil, fmt.Errorf("services: AnnotationKey: %w", err)
	}
	ranges, err := staticrange.ParseFlag(cfg.StaticRanges)
	if err != nil {
		return nil, fmt.Errorf("services: StaticRanges: %w", err)
	}
	options := derive.Options{PluginType: cmp.Or(cfg.PluginType, derive.DefaultPluginType), AnnotationKey: cfg.AnnotationKey, StaticRanges: ranges}
	options.Panics = panics.NewCatcher(cfg.Log)
	if err := options.Panics.Register(cfg.Metrics); err != nil {
		return nil, fmt.Errorf("services: %w", err)
	}
	protobuf := rest.CopyConfig(cfg.Kubernetes)
	protobuf.ContentType = runtime.ContentTypeProtobuf
	typed, err := kubernetes.NewForConfig(protobuf)
	others, otherErr := dynamic.NewForConfig(cfg.Kubernetes)
	if err := cmp.Or(err, otherErr); err != nil {
		return nil, fmt.Errorf("services: create the Kubernetes client: %w", err)
	}
	return &Writer{options: options, log: cfg.Log, typed: typed, dynamic: others, histories: map[cache.ObjectName]history{}}, nil
}

// Ready returns an error while Run is active, but has not read all objects. A process that waits for its election is ready.
func (w *Writer) Ready() error {
	if w.reading.Load() {
		return errors.New("EndpointSlices are not kept up to date: the objects are still being read")
	}
	return nil
}

// Run keeps the slices in step until ctx ends. It must be called only once, and in one process of the cluster at a time.
func (w *Writer) Run(ctx context.Context) error {
	w.reading.Store(true)
	defer w.reading.Store(false)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(klog.NewContext(ctx, logr.FromSlogHandler(w.log.Handler())))
	defer cancel()

	events := record.NewBroadcaster(record.WithContext(ctx))
	defer events.Shutdown()
	events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: w.typed.CoreV1().Events("")})
	w.recorder = events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "ovn-dhcp-ipam-services"})
	w.queue = workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[cache.ObjectName](minRetry, maxRetry))
	defer w.queue.ShutDown()
	w.inventory = newInventory(derive.NewObserver(w.options), w.queue.Add)
	w.inventory.panics = w.options.Panics

	if err := w.watch(ctx, &running); err != nil {
		return err
	}
	w.reading.Store(false)
	for range workers {
		running.Go(func() { w.work(ctx) })
	}
	// The lease of a pod on a dead node ends without any event.
	wait.UntilWithContext(ctx, func(context.Context) { w.change(func() {}) }, time.Second)
	return ctx.Err()
}

// change makes a change to the inventory, and queues the Services that it concerns. While the objects are first read,
// that is put off: each NAD would have all NADs judged again.
func (w *Writer) change(apply func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	apply()
	if !w.reading.Load() {
		w.inventory.update(time.Now())
	}
}

func (w *Writer) work(ctx context.Context) {
	for {
		name, over := w.queue.Get()
		if over {
			return
		}
		if err := w.containedSync(ctx, name); err != nil {
			w.queue.AddRateLimited(name)
		} else {
			w.queue.Forget(name)
		}
		w.queue.Done(name)
	}
}
