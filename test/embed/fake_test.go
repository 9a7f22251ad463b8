// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	nadv1 "github.com/k8snetworkplumbingwg/network-attachment-definition-client/pkg/apis/k8s.cni.cncf.io/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/cache"
	cachetesting "k8s.io/client-go/tools/cache/testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/informersource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestOnFake runs the controller on a database in memory, as the unit tests of a program can that embeds it.
func TestOnFake(t *testing.T) {
	nad := &nadv1.NetworkAttachmentDefinition{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "lan"},
		Spec: nadv1.NetworkAttachmentDefinitionSpec{
			Config: `{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet","ipam":{"type":"dhcp"}}`,
		},
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web", Annotations: map[string]string{
			"k8s.ovn.org/pod-networks": `{"default/lan":{"ip_addresses":["192.0.2.7/24"],"mac_address":"0a:58:c0:00:02:07","ipam_mode":"dhcp"}}`,
		}},
		Spec: corev1.PodSpec{NodeName: "n1"},
	}
	host := informersource.Host{
		Client:                       fake.NewSimpleClientset(),
		Dynamic:                      dynamicfake.NewSimpleDynamicClient(runtime.NewScheme()),
		Pods:                         informerOf(t, pod),
		Nodes:                        informerOf(t),
		Namespaces:                   informerOf(t),
		NetworkAttachmentDefinitions: informerOf(t, nad),
		MultiNetworkPolicies:         informerOf(t),
	}
	var db nbdb.Fake
	cfg := controller.Config{Database: &db, Log: slog.New(slog.DiscardHandler)}
	if err := informersource.Configure(&cfg, host); err == nil || !strings.Contains(err.Error(), "Host.NetworkQoSes") {
		t.Errorf("Configure() = %v, want an error: a fake client needs all informers", err)
	}
	host.NetworkQoSes = informerOf(t)
	if err := informersource.Configure(&cfg, host); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	changed := make(chan struct{}, 1)
	db.Watch(func(string) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	c, err := controller.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	for !strings.Contains(db.String(), `addresses = "0a:58:c0:00:02:07 192.0.2.7"`) {
		select {
		case <-changed:
		case err := <-ended:
			t.Fatalf("the controller has ended with %v", err)
		case <-time.After(time.Minute):
			t.Fatalf("the pod has no port; rows:\n%s", &db)
		}
	}
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the controller has ended with %v", err)
	}
}

// informerOf returns a running informer that has these objects.
func informerOf(t *testing.T, objects ...runtime.Object) cache.SharedInformer {
	api := cachetesting.NewFakeControllerSource()
	t.Cleanup(api.Shutdown)
	for _, object := range objects {
		api.Add(object)
	}
	informer := cache.NewSharedInformer(api, nil, 0)
	go informer.RunWithContext(t.Context())
	return informer
}
