// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// conditions counts what the conditions of one changed policy cost the API server, if each node is a zone.
func (b *bench) conditions(ctx context.Context) error {
	// Both only shorten the start of so many controllers in one process. Plain lists cost less than streamed ones.
	debug.SetGCPercent(400)
	if err := os.Setenv("KUBE_FEATURE_WatchListClient", "false"); err != nil {
		return err
	}
	few, small, large := b.sized(5, 1), b.sized(50, 3), b.sized(500, 6)
	atSmall, err := costOfConditions(ctx, small, few)
	if err != nil {
		return err
	}
	atLarge, err := costOfConditions(ctx, large, few)
	if err != nil {
		return err
	}
	t := table{title: "One changed policy, with a zone for each node and --sparse-conditions: the Kubernetes API, all controllers in one process, northbound databases in memory"}
	linear := flatRatio * float64(large) / float64(small)
	for i, affected := range []string{fmt.Sprint(few), "all"} {
		mostWrites := []float64{flatRatio, linear}[i]
		figure := fmt.Sprintf("policy that affects %s of %d zones: ", affected, large)
		rows := atLarge[i].beside(figure, fmt.Sprintf("with %d zones", small), atSmall[i])
		t.add(rows[0].atMost(mostWrites), rows[1].atMost(linear), rows[2])
	}
	return t.print()
}

// apiLoad is what the API server has done. bytes is the size of the policy with its conditions, which most events carry.
type apiLoad struct{ writes, events, bytes float64 }

// beside returns the rows of writes, watch events and the policy's size.
func (l apiLoad) beside(figure, name string, yardstick apiLoad) []row {
	compare := func(what, format string, got, other float64) row {
		return row{figure: figure + what, got: fmt.Sprintf(format, got), yardstick: name + " " + fmt.Sprintf(format, other), ratio: got / other}
	}
	return []row{
		compare("API writes", "%.0f", l.writes, yardstick.writes),
		compare("watch events", "%.0f", l.events, yardstick.events),
		compare("size of the policy", "%.0f kB", l.bytes/1e3, yardstick.bytes/1e3),
	}
}

// costOfConditions starts a cluster with one pod in each zone, and changes two policies: one that selects the pods of a
// few zones, and one that selects all.
func costOfConditions(ctx context.Context, count, few int) (loads [2]apiLoad, err error) {
	progress("conditions: starting etcd, kube-apiserver and the controllers of %d zones", count)
	plane, err := kube.Start(ctx, kube.Options{Audit: true})
	if err != nil {
		return loads, err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	if err := plane.InstallCRDs(ctx); err != nil {
		return loads, err
	}
	p, err := populate(ctx, plane, count, 1, smallPod())
	if err != nil {
		return loads, err
	}
	if err := p.grow(ctx, count, 0); err != nil {
		return loads, err
	}
	for i := range few {
		patch := []byte(`{"metadata":{"labels":{"few":"true"}}}`)
		if _, err := plane.Client.CoreV1().Pods(p.tenant(0)).Patch(ctx, attachmentOf(count-1-i).pod, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return loads, err
		}
	}
	z, err := startZones(ctx, p)
	defer func() { err = errors.Join(err, z.stop()) }()
	if err != nil {
		return loads, err
	}
	for i, pods := range []map[string]any{{"matchLabels": map[string]any{"few": "true"}}, {}} {
		loads[i], err = z.changePolicy(ctx, fmt.Sprint("policy", i), pods, []int{few, count}[i])
		if err != nil {
			return loads, err
		}
	}
	return loads, nil
}

// changePolicy creates a policy and changes its port. It returns the load from that change until each selected zone has seen its condition.
func (z *zones) changePolicy(ctx context.Context, name string, pods map[string]any, selected int) (apiLoad, error) {
	progress("conditions: creating and changing a policy")
	var changed []byte
	apply := func(port int) error {
		policy, err := z.plane.Dynamic.Resource(policyResource()).Namespace(z.tenant(0)).Apply(ctx, name, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": policyResource().GroupVersion().String(), "kind": "MultiNetworkPolicy",
			"metadata": map[string]any{"name": name, "annotations": map[string]any{"k8s.v1.cni.cncf.io/policy-for": network}},
			"spec":     map[string]any{"podSelector": pods, "ingress": []any{map[string]any{"ports": []any{map[string]any{"port": port}}}}},
		}}, metav1.ApplyOptions{FieldManager: "bench"})
		if err != nil {
			return err
		}
		changed, err = policy.MarshalJSON()
		if err != nil {
			return err
		}
		return z.awaitConditions(ctx, policy, selected)
	}
	if err := apply(80); err != nil {
		return apiLoad{}, err
	}
	if err := z.awaitLeases(ctx); err != nil {
		return apiLoad{}, err
	}
	before, err := watchEvents(ctx, z.plane)
	if err != nil {
		return apiLoad{}, err
	}
	began := time.Now()
	if err := apply(443); err != nil {
		return apiLoad{}, err
	}
	after, err := watchEvents(ctx, z.plane)
	if err != nil {
		return apiLoad{}, err
	}
	load := apiLoad{events: after - before, bytes: float64(len(changed))}
	if load.events < float64(z.nodes) {
		return load, fmt.Errorf("the API server's metrics count %v watch events, although %d zones have seen the change", load.events, z.nodes)
	}
	requests, err := z.plane.Requests(began)
	for _, r := range requests {
		if r.Verb != "get" && r.Verb != "list" && r.Verb != "watch" {
			load.writes++
		}
	}
	return load, err
}

// watchEvents returns how many watch events of policies and Leases the API server has sent so far, from its metrics. It
// leaves out the bookmarks that each watch of policies gets once a minute, which alone are smaller than a kibibyte.
func watchEvents(ctx context.Context, plane *kube.ControlPlane) (events float64, err error) {
	metrics, err := plane.Client.RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return 0, err
	}
	counted := regexp.MustCompile(`(?m)^apiserver_watch_events_total{.*"(?:multi-networkpolicies|leases)".*} (.+)$`)
	bookmarks := regexp.MustCompile(`(?m)^apiserver_watch_events_sizes_bucket{.*"multi-networkpolicies".*le="1024"} (.+)$`)
	for series, sign := range map[*regexp.Regexp]float64{counted: +1, bookmarks: -1} {
		for _, match := range series.FindAllSubmatch(metrics, -1) {
			value, err := strconv.ParseFloat(string(match[1]), 64)
			if err != nil {
				return 0, fmt.Errorf("the API server's metric %s: %w", match[0], err)
			}
			events += sign * value
		}
	}
	return events, nil
}
