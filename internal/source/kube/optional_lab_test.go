// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package kube

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestOptionalKindWithoutPolling checks that policies come and go with their CRD, though discovery is never asked.
func TestOptionalKindWithoutPolling(t *testing.T) {
	cluster := kube.New(t, kube.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var discoveries atomic.Int32
	config := rest.CopyConfig(cluster.Admin)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripFunc(func(r *http.Request) (*http.Response, error) {
			if strings.HasPrefix(r.URL.Path, "/apis/") && strings.Count(r.URL.Path, "/") == 3 {
				discoveries.Add(1)
			}
			return next.RoundTrip(r)
		})
	})
	access, err := NewAPI(config, "test")
	if err != nil {
		t.Fatal(err)
	}
	client := &Client{API: access, log: slog.New(slog.DiscardHandler)}
	policies := newStore()
	filled := make(chan string, 1)
	policies.changed = func(string, string) {}
	policies.filled = func() { filled <- "filled" }
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_ = client.followOptional(ctx, kubestatus.KindPolicy, kubestatus.Kinds()[kubestatus.KindPolicy], policies)
	})
	if err := await(ctx, filled, "filled"); err != nil {
		t.Fatal(err)
	}
	awaitPolicy := func(exists bool) {
		t.Helper()
		err := poll.Wait(ctx, func() error {
			if (policies.object("default", "one") != nil) != exists {
				return errors.New("not yet")
			}
			return nil
		})
		if err != nil {
			t.Fatalf("wait until it is %v that the policy exists: %v", exists, err)
		}
	}

	installCRD(t, cluster, "k8s.cni.cncf.io_multi-networkpolicies.yaml")
	resource := kubestatus.Kinds()[kubestatus.KindPolicy][0]
	policy := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"podSelector": map[string]any{}}}}
	policy.SetGroupVersionKind(resource.GroupVersion().WithKind(kubestatus.KindPolicy))
	policy.SetName("one")
	if _, err := cluster.Dynamic.Resource(resource).Namespace("default").Create(ctx, policy, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	awaitPolicy(true)
	if err := cluster.Dynamic.Resource(definitionResource).Delete(ctx, resource.GroupResource().String(), metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	awaitPolicy(false)
	if n := discoveries.Load(); n > 0 {
		t.Errorf("discovery was asked %d times", n)
	}
}
