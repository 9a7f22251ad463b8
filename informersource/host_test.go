// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	cachetesting "k8s.io/client-go/tools/cache/testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const (
	kindNAD    = "NetworkAttachmentDefinition"
	kindPolicy = "MultiNetworkPolicy"
	kindQoS    = "NetworkQoS"
)

// dynamicObjects returns an object of each kind.
func dynamicObjects(t *testing.T) map[string]runtime.Object {
	t.Helper()
	data, err := os.ReadFile("testdata/objects.yaml")
	must(t, err)
	var all map[string]any
	must(t, yaml.Unmarshal(data, &all))
	objects := map[string]runtime.Object{}
	for kind, fields := range all {
		u := &unstructured.Unstructured{Object: fields.(map[string]any)}
		u.SetKind(kind)
		objects[kind] = u
	}
	return objects
}

// typedObjects returns the same as a typed client decodes them, without TypeMeta.
func typedObjects(t *testing.T) map[string]runtime.Object {
	t.Helper()
	objects := map[string]runtime.Object{
		"Pod":       &corev1.Pod{},
		"Node":      &corev1.Node{},
		"Namespace": &corev1.Namespace{},
		kindNAD:     &NetworkAttachmentDefinition{},
		kindPolicy:  &MultiNetworkPolicy{},
		kindQoS:     &NetworkQoS{},
	}
	for kind, object := range dynamicObjects(t) {
		fields := object.(*unstructured.Unstructured).Object
		delete(fields, "apiVersion")
		delete(fields, "kind")
		must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(fields, objects[kind]))
	}
	return objects
}

// testInformer is a real informer on objects in memory. It counts its handlers.
type testInformer struct {
	cache.SharedInformer
	api      *cachetesting.FakeControllerSource
	handlers int
}

func (i *testInformer) AddEventHandlerWithResyncPeriod(h cache.ResourceEventHandler, period time.Duration) (cache.ResourceEventHandlerRegistration, error) {
	i.handlers++
	return i.SharedInformer.AddEventHandlerWithResyncPeriod(h, period)
}

func (i *testInformer) RemoveEventHandler(r cache.ResourceEventHandlerRegistration) error {
	i.handlers--
	return i.SharedInformer.RemoveEventHandler(r)
}

// testInformers are by kind.
type testInformers map[string]*testInformer

func newInformers(t *testing.T, objects map[string]runtime.Object) testInformers {
	informers := testInformers{}
	for kind, object := range objects {
		api := cachetesting.NewFakeControllerSource()
		t.Cleanup(func() {
			synctest.Wait()
			api.Shutdown()
		})
		api.Add(object)
		informers[kind] = &testInformer{SharedInformer: cache.NewSharedInformer(api, object, 0), api: api}
	}
	return informers
}

// startExcept starts the informers of all other kinds, and lets them sync.
func (in testInformers) startExcept(t *testing.T, except string) {
	for kind, informer := range in {
		if kind != except {
			go informer.RunWithContext(t.Context())
		}
	}
	settle()
}

func startInformers(t *testing.T, objects map[string]runtime.Object) testInformers {
	informers := newInformers(t, objects)
	informers.startExcept(t, "")
	return informers
}

// emptyAPI is an API server without any resource. test/embed checks what is written to a real one.
type emptyAPI struct{}

func (emptyAPI) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNotFound, Body: io.NopCloser(strings.NewReader(""))}, nil
}

func (in testInformers) host() Host {
	config := &rest.Config{Transport: emptyAPI{}}
	return Host{
		Client:                       kubernetes.NewForConfigOrDie(config),
		Dynamic:                      dynamic.NewForConfigOrDie(config),
		Pods:                         in["Pod"],
		Nodes:                        in["Node"],
		Namespaces:                   in["Namespace"],
		NetworkAttachmentDefinitions: in[kindNAD],
		MultiNetworkPolicies:         in[kindPolicy],
		NetworkQoSes:                 in[kindQoS],
	}
}

// runController returns when a new controller has nothing left to do. stop ends it, and returns Run's error.
func runController(t *testing.T, host Host, db *nbdb.Fake) (stop func() error) {
	t.Helper()
	cfg := controller.Config{Database: db, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	must(t, Configure(&cfg, host))
	c, err := controller.New(cfg)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	settle()
	return func() error {
		cancel()
		return <-ended
	}
}

// settle lets more virtual time pass than any retry or grace period takes.
func settle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
