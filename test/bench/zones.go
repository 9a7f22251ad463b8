// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/http"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	apisource "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// zones runs a controller for each node of a population in this process, because so many processes wouldn't fit. Each has
// its own client and watches, as in the command, and a northbound database in memory.
type zones struct {
	*population
	sources []*apisource.Source
	running errgroup.Group
	cancel  func()
	events  sharedEvents
}

// startZones returns when each zone has the port of its pod. The caller must stop the zones, even after an error.
func startZones(ctx context.Context, p *population) (*zones, error) {
	z := &zones{population: p, events: sharedEvents{seed: maphash.MakeSeed()}}
	ctx, z.cancel = context.WithCancel(ctx)
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go logs each watch that is canceled
	// The audit log leaves out the group system:masters.
	const user = "zones"
	_, err := p.plane.Client.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	if err != nil {
		return z, err
	}
	config, err := p.plane.Config(user)
	if err != nil {
		return z, err
	}
	config.QPS = -1
	config.DisableCompression = true
	var starting errgroup.Group
	starting.SetLimit(16)
	z.sources = make([]*apisource.Source, p.nodes)
	for i := range p.nodes {
		starting.Go(func() error { return z.start(ctx, i, config) })
	}
	return z, starting.Wait()
}

func (z *zones) start(ctx context.Context, i int, config *rest.Config) error {
	zone := z.node(i)
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})).With("zone", zone)
	client, err := z.newClient(zone, config, log)
	if err != nil {
		return err
	}
	z.sources[i] = client.NewSource(zone).ForAnnotation(annotation).WithRelayIn(namespace).WithSparseConditions()
	db := &nbdb.Fake{}
	c, err := controller.New(controller.Config{Source: z.sources[i], Database: db, Zone: zone, AnnotationKey: annotation, Log: log})
	if err != nil {
		return err
	}
	z.running.Go(func() error {
		err := c.Run(ctx)
		if errors.Is(err, context.Canceled) {
			return nil
		}
		z.cancel()
		return err
	})
	return poll.Wait(ctx, poll.True("the port in zone "+zone, func() bool { return len(db.All().Ports) > 1 }))
}

func (z *zones) newClient(zone string, config *rest.Config, log *slog.Logger) (*apisource.Client, error) {
	byProtobuf := rest.CopyConfig(config)
	byProtobuf.ContentType = runtime.ContentTypeProtobuf
	typed, err := kubernetes.NewForConfig(byProtobuf)
	if err != nil {
		return nil, err
	}
	byJSON := rest.CopyConfig(config)
	byJSON.Wrap(func(next http.RoundTripper) http.RoundTripper { return zoneTransport{next, zone, &z.events} })
	others, err := dynamic.NewForConfig(byJSON)
	if err != nil {
		return nil, err
	}
	return apisource.ForClients(typed, others, log), nil
}

func (z *zones) stop() error {
	z.cancel()
	return z.running.Wait()
}

// awaitLeases returns when the collector and all zones have their Leases, which they create when they see their first policy.
func (z *zones) awaitLeases(ctx context.Context) error {
	return poll.Wait(ctx, func() error {
		leases, err := z.plane.Client.CoordinationV1().Leases(namespace).List(ctx, metav1.ListOptions{LabelSelector: "ovn-dhcp-ipam/conditions"})
		if err != nil {
			return err
		}
		if len(leases.Items) <= z.nodes {
			return fmt.Errorf("%d zones and their collector have only %d Leases", z.nodes, len(leases.Items))
		}
		return nil
	})
}

// awaitConditions returns when each of the last selected zones has seen a true condition of its own for this generation of a policy, and all
// have seen the same write.
func (z *zones) awaitConditions(ctx context.Context, policy *unstructured.Unstructured, selected int) error {
	return poll.Wait(ctx, func() error {
		var versions []string
		for i, source := range z.sources {
			seen := source.Object(policy.GetKind(), policy.GetNamespace(), policy.GetName())
			if seen == nil || i >= z.nodes-selected && !isReadyIn(z.node(i), seen, policy.GetGeneration()) {
				return fmt.Errorf("zone %s hasn't seen its condition in %s", z.node(i), policy.GetName())
			}
			versions = append(versions, seen.GetResourceVersion())
		}
		if len(slices.Compact(versions)) > 1 {
			return fmt.Errorf("not all zones have seen the last write of %s", policy.GetName())
		}
		return nil
	})
}

func isReadyIn(zone string, policy *unstructured.Unstructured, generation int64) bool {
	field, _, _ := unstructured.NestedFieldNoCopy(policy.Object, "status", "conditions")
	conditions, _ := field.([]any)
	return slices.ContainsFunc(conditions, func(c any) bool {
		condition, _ := c.(map[string]any)
		return condition["type"] == conditionOfZone(zone) && condition["status"] == "True" && condition["observedGeneration"] == generation
	})
}
