// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package networks makes NetworkAttachmentDefinitions (NADs) from ClusterUserDefinedNetworks, as
// OVN-Kubernetes' cluster manager does: one in each namespace that the network selects. It serves
// networks of topology Localnet with ipam.mode DHCP. If nobody serves another network, it says so
// in that network's condition.
//
// render and restore, which are pure, say what a NAD is to be, and sync writes what differs. Each write
// depends on the resource version that it is made from, so a second process only costs a retry.
package networks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Config is what a Controller needs. All fields but AnnotationKey and Metrics are required.
type Config struct {
	// Kubernetes is the configuration of the API's clients.
	Kubernetes *rest.Config
	// PluginType is the type of the CNI configurations: the name of the plugin's program.
	PluginType string
	// AnnotationKey is the pod annotation that says which NADs are in use.
	AnnotationKey podnet.AnnotationKey
	// Metrics is where the Controller registers its metrics; nil for nowhere.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// A Controller keeps NADs in step with networks. Several can run at the same time; that only wastes work.
type Controller struct {
	pluginType string
	annotation podnet.AnnotationKey
	log        *slog.Logger
	panics     *panics.Catcher
	dynamic    dynamic.Interface
	metadata   metadata.Interface
	queue      workqueue.TypedRateLimitingInterface[cache.ObjectName]

	clusterwide cache.SharedIndexInformer // ClusterUserDefinedNetworks
	namespaced  cache.SharedIndexInformer // UserDefinedNetworks
	nads        cache.SharedIndexInformer // all, since anybody can remove the label from ours
	namespaces  cache.SharedIndexInformer // metadata only
}

// The interval between retries of a network grows from firstRetry to lastRetry.
const (
	firstRetry = 50 * time.Millisecond
	lastRetry  = 15 * time.Second
)

// discoveryInterval is how often awaitServed asks whether the API has the CRDs.
const discoveryInterval = 10 * time.Second

// byName is the index of objects by name, across all namespaces.
const byName = "name"

// New returns a Controller. It sends no requests before Run.
func New(cfg Config) (*Controller, error) {
	if cfg.Kubernetes == nil || cfg.PluginType == "" || cfg.Log == nil {
		return nil, errors.New("networks: Kubernetes, PluginType and Log must be set")
	}
	if err := cfg.AnnotationKey.Validate(); err != nil {
		return nil, fmt.Errorf("networks: AnnotationKey: %w", err)
	}
	c := &Controller{pluginType: cfg.PluginType, annotation: cfg.AnnotationKey, log: cfg.Log, panics: panics.NewCatcher(cfg.Log)}
	err := c.panics.Register(cfg.Metrics)
	if err != nil {
		return nil, fmt.Errorf("networks: %w", err)
	}
	if c.dynamic, err = dynamic.NewForConfig(cfg.Kubernetes); err != nil {
		return nil, fmt.Errorf("client of the Kubernetes API: %w", err)
	}
	if c.metadata, err = metadata.NewForConfig(cfg.Kubernetes); err != nil {
		return nil, fmt.Errorf("client of the Kubernetes API: %w", err)
	}
	c.queue = workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[cache.ObjectName](firstRetry, lastRetry))
	indexers := cache.Indexers{byName: func(object any) ([]string, error) {
		name, err := cache.ObjectToName(object)
		return []string{name.Name}, err
	}}
	follow := func(r schema.GroupVersionResource, transform cache.TransformFunc) cache.SharedIndexInformer {
		informer := dynamicinformer.NewFilteredDynamicInformer(c.dynamic, r, "", 0, indexers, nil).Informer()
		err = errors.Join(err, informer.SetTransform(transform))
		return informer
	}
	c.clusterwide = follow(clusterwideResource(), typed[v1.ClusterUserDefinedNetwork])
	c.namespaced = follow(namespacedResource(), typed[v1.UserDefinedNetwork])
	c.nads = follow(nadResource(), typed[podnet.NetworkAttachmentDefinition])
	c.namespaces = metadatainformer.NewFilteredMetadataInformer(c.metadata, schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}, "", 0, cache.Indexers{}, nil).Informer()
	return c, err
}

// Run works until ctx ends, and returns ctx's error. A Controller can run only once.
func (c *Controller) Run(ctx context.Context) error {
	if err := c.awaitServed(ctx); err != nil {
		return err
	}
	var informers sync.WaitGroup
	defer informers.Wait()
	var synced []cache.InformerSynced
	for informer, changed := range map[cache.SharedIndexInformer]func(name cache.ObjectName){
		c.clusterwide: c.queue.Add,
		c.namespaced:  c.queue.Add,
		c.nads:        func(nad cache.ObjectName) { c.queue.Add(cache.ObjectName{Name: nad.Name}) },
		c.namespaces:  c.namespaceChanged,
	} {
		tell(informer, changed)
		informers.Go(func() { informer.RunWithContext(ctx) })
		synced = append(synced, informer.HasSynced)
	}
	if !cache.WaitForCacheSync(ctx.Done(), synced...) {
		return ctx.Err()
	}
	stop := context.AfterFunc(ctx, c.queue.ShutDown)
	defer stop()
	for {
		name, shutdown := c.queue.Get()
		if shutdown {
			return ctx.Err()
		}
		c.work(ctx, name)
	}
}

// tell calls changed with the name of each object that is added, changed or deleted. The informer must
// not have ended.
func tell(informer cache.SharedIndexInformer, changed func(name cache.ObjectName)) {
	f := func(object any) {
		if name, err := cache.DeletionHandlingObjectToName(object); err == nil {
			changed(name)
		}
	}
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: f, UpdateFunc: func(_, now any) { f(now) }, DeleteFunc: f})
}

// work brings a network in step. If that fails, it queues another try.
func (c *Controller) work(ctx context.Context, name cache.ObjectName) {
	defer c.queue.Done(name)
	err := c.panics.Try("network", name.String(), func() error { return c.sync(ctx, name) })
	if panics.Is(err) {
		err = c.reportBug(ctx, name, err) // the network's next change has it tried again
	}
	if err == nil {
		c.queue.Forget(name)
		return
	}
	// Pods can hold a network for days, so this is logged ever more rarely.
	if tries := c.queue.NumRequeues(name); !stale(err) && ctx.Err() == nil && tries&(tries-1) == 0 {
		c.log.Warn("can't update the network's NetworkAttachmentDefinitions yet", "network", name.String(), "err", err)
	}
	c.queue.AddRateLimited(name)
}

// namespaceChanged queues the networks that select the namespace but have no NAD in it, and those
// that have a NAD in it but no longer select it.
func (c *Controller) namespaceChanged(name cache.ObjectName) {
	for _, object := range c.clusterwide.GetStore().List() {
		network, ok := object.(*v1.ClusterUserDefinedNetwork)
		if !ok {
			continue
		}
		due := true // after a panic, too, so that the network's condition reports it
		_ = c.panics.Do("network", network.Name, func() { due = c.isOutOfStepIn(network, name.Name) })
		if due {
			c.queue.Add(cache.ObjectName{Name: network.Name})
		}
	}
}

func (c *Controller) isOutOfStepIn(network *v1.ClusterUserDefinedNetwork, namespace string) bool {
	if !cudn.Served(network) {
		return false
	}
	selector, err := cudn.NamespaceSelector(network)
	nad, there := get[podnet.NetworkAttachmentDefinition](c.nads, namespace+"/"+network.Name)
	has := there && metav1.IsControlledBy(nad, network)
	return err == nil && c.selects(network, selector, namespace) != has
}

// awaitServed returns when the API has the CRDs of all objects, or when ctx ends.
func (c *Controller) awaitServed(ctx context.Context) error {
	resources := []schema.GroupVersionResource{clusterwideResource(), namespacedResource(), nadResource()}
	told := false
	return wait.PollUntilContextCancel(ctx, discoveryInterval, true, func(ctx context.Context) (served bool, _ error) {
		missing := slices.IndexFunc(resources, func(r schema.GroupVersionResource) bool {
			_, err := c.metadata.Resource(r).List(ctx, metav1.ListOptions{Limit: 1})
			return apierrors.IsNotFound(err)
		})
		if missing >= 0 && !told {
			c.log.Info("waiting for a CRD; no NetworkAttachmentDefinitions are created until the Kubernetes API has it", "missing", resources[missing].GroupResource().String())
			told = true
		}
		return missing < 0, ctx.Err()
	})
}
