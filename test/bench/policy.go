// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

const (
	// out is the label that takes a pod out of the set of all pods. setOfAll is the end of that set's ID.
	out      = "out"
	setOfAll = ":PodSelector:" + namespace + "_LS{ME:{LSR{Key:" + out + ",Operator:DoesNotExist,Values:[],}},}:v4"
	// group is the label that puts a pod into one of several groups.
	group  = "group"
	groups = 20

	// time.Duration(len(followed)) is the number of single changes.
	policySamples = 100
)

// groupOf returns the group of a pod, which follows from its number.
func groupOf(pod string) string {
	n, _ := strconv.Atoi(strings.TrimPrefix(pod, "pod-")) // 0 if it has no number
	return strconv.Itoa(n % groups)
}

// policies measures policies on one network that grows.
func (b *bench) policies(ctx context.Context) error {
	type measures = []func(*system, context.Context) error
	many := func(n int) func(*system, context.Context) error {
		return func(s *system, ctx context.Context) error { return s.readdressUnder(ctx, n) }
	}
	return b.growing(ctx, []size{
		{b.sized(100, 4), measures{(*system).relabel}},
		{b.sized(500, 6), measures{many(b.sized(20, 2))}},
		{b.sized(1000, 8), measures{(*system).relabel}},
		{b.sized(3000, 10), measures{(*system).relabel}},
		{b.sized(5000, 12), measures{many(b.sized(200, 4)), (*system).restart}},
	})
}

func policyResource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1beta1", Resource: "multi-networkpolicies"}
}

// addPolicy creates a policy on the network that allows ingress from a peer.
func (s *system) addPolicy(ctx context.Context, name string, pods, peer map[string]any) error {
	return createPolicy(ctx, s.plane, namespace, name, pods, peer)
}

// createPolicy is addPolicy for the network of any namespace.
func createPolicy(ctx context.Context, plane *kube.ControlPlane, namespace, name string, pods, peer map[string]any) error {
	_, err := plane.Dynamic.Resource(policyResource()).Namespace(namespace).Create(ctx, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": policyResource().GroupVersion().String(), "kind": "MultiNetworkPolicy",
		"metadata": map[string]any{"namespace": namespace, "name": name, "annotations": map[string]any{"k8s.v1.cni.cncf.io/policy-for": network}},
		"spec":     map[string]any{"podSelector": pods, "ingress": []any{map[string]any{"from": []any{peer}}}},
	}}, metav1.CreateOptions{})
	return err
}

// removePolicy deletes a policy, and returns when the set that only this policy uses is gone.
func (s *system) removePolicy(ctx context.Context, name, set string) error {
	if err := s.plane.Dynamic.Resource(policyResource()).Namespace(namespace).Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
		return err
	}
	_, err := s.nb.sets.await(ctx, set, func(a addressSet) bool { return a.UUID == "" })
	return err
}

// ofSize returns a condition: the set exists and has n addresses.
func ofSize(n int) func(addressSet) bool {
	return func(a addressSet) bool { return a.UUID != "" && a.size == n }
}

// relabel makes a policy that selects all pods, also as peers. It measures how long the set
// takes to follow a pod's label, and the processor time for that.
func (s *system) relabel(ctx context.Context) error {
	progress("policies: labels at %d pods", len(s.pods))
	var seen, byHand times.Times
	var cpu time.Duration
	n, samples := len(s.pods), s.samples(policySamples)
	err := s.guarded(ctx, func(ctx context.Context) error {
		exists := map[string]any{"podSelector": map[string]any{"matchExpressions": []any{map[string]any{"key": out, "operator": "DoesNotExist"}}}}
		if err := s.addPolicy(ctx, "all", map[string]any{}, exists); err != nil {
			return err
		}
		if _, err := s.nb.sets.await(ctx, setOfAll, ofSize(n)); err != nil {
			return err
		}
		before, err := s.running.idle(ctx)
		if err != nil {
			return err
		}
		for _, a := range samples {
			if err := s.leave(ctx, a.pod, n, &seen); err != nil {
				return err
			}
		}
		after, err := s.running.cpu()
		if err != nil {
			return err
		}
		cpu = (after - before) / time.Duration(len(seen))
		if byHand, err = s.nb.bareSet(ctx, n, len(samples)); err != nil {
			return err
		}
		return s.removePolicy(ctx, "all", setOfAll)
	})
	if err != nil {
		return err
	}
	used := row{figure: fmt.Sprintf("CPU for a pod's label, %d pods", n), got: fmt.Sprintf("%.2f ms", times.Milliseconds(cpu))}
	if first := s.first.relabeling; first != 0 {
		used.yardstick, used.ratio = fmt.Sprintf("at the first size %.2f ms", times.Milliseconds(first)), times.Ratio(cpu, first)
		used = used.atMost(flatRatio)
	} else {
		s.first.relabeling = cpu
	}
	s.table.add(
		latency(fmt.Sprintf("pod's label seen → address set changed, %d pods", n), seen, "bare set changed", byHand).atMost(10),
		used,
	)
	return nil
}

// leave takes a pod out of the set of all pods, and puts it back.
func (s *system) leave(ctx context.Context, pod string, n int, to *times.Times) error {
	for _, step := range []struct {
		patch string
		here  bool
		size  int
	}{{`{"metadata":{"labels":{"` + out + `":"x"}}}`, true, n - 1}, {`{"metadata":{"labels":{"` + out + `":null}}}`, false, n}} {
		if _, err := s.api.Patch(ctx, pod, types.MergePatchType, []byte(step.patch), metav1.PatchOptions{}); err != nil {
			return err
		}
		labelled := func(p *corev1.Pod) bool { return p != nil && (p.Labels[out] != "") == step.here }
		seen, err := s.seen.await(ctx, pod, labelled)
		if err != nil {
			return err
		}
		set, err := s.nb.sets.await(ctx, setOfAll, ofSize(step.size))
		if err != nil {
			return err
		}
		*to = append(*to, set.at.Sub(seen.at))
	}
	return nil
}

// conditions waits until all policies have a condition. That takes longer than their rows.
func (s *system) conditions(ctx context.Context) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		list, err := s.plane.Dynamic.Resource(policyResource()).Namespace(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		without := slices.ContainsFunc(list.Items, func(u unstructured.Unstructured) bool { return u.Object["status"] == nil })
		if !without {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// readdressUnder measures what a change of a pod's address costs with that many policies.
func (s *system) readdressUnder(ctx context.Context, policies int) error {
	progress("policies: addresses at %d pods and %d policies", len(s.pods), policies)
	var followed times.Times
	var cpu time.Duration
	err := s.guarded(ctx, func(ctx context.Context) error {
		labels := func(n int) map[string]any {
			return map[string]any{"matchLabels": map[string]any{group: strconv.Itoa(n % groups)}}
		}
		for ; s.policies < policies; s.policies++ {
			err := s.addPolicy(ctx, fmt.Sprintf("policy-%d", s.policies), labels(s.policies), map[string]any{"podSelector": labels(s.policies + 1)})
			if err != nil {
				return err
			}
		}
		if err := s.conditions(ctx); err != nil {
			return err
		}
		// When this pod's change has arrived, so have all before it.
		if err := s.readdress(ctx, 9); err != nil {
			return err
		}
		if _, err := s.nb.ports.await(ctx, s.pods[0].port(), s.pods[0].pinned); err != nil {
			return err
		}
		before, err := s.running.cpu()
		if err != nil {
			return err
		}
		for i := range s.samples(policySamples) {
			a := &s.pods[i]
			a.addr = fmt.Sprintf("10.201.%d.%d", policies, i+1)
			if err := s.change(ctx, *a, a.leased(), a.pinned, &followed); err != nil {
				return err
			}
		}
		after, err := s.running.cpu()
		cpu = (after - before) / time.Duration(len(followed))
		return err
	})
	if err != nil {
		return err
	}
	r := row{figure: fmt.Sprintf("annotation seen → address in port and sets, %d pods, %d policies", len(s.pods), policies), got: percentiles(followed)}
	c := row{figure: fmt.Sprintf("CPU for an address, %d pods, %d policies", len(s.pods), policies), got: fmt.Sprintf("%.2f ms", times.Milliseconds(cpu))}
	if first := s.first.readdressed; first != 0 {
		r.yardstick, r.ratio = "at the first size "+fmt.Sprintf("%.2f ms", times.Milliseconds(first)), times.Ratio(followed.Median(), first)
		c.yardstick, c.ratio = "at the first size "+fmt.Sprintf("%.2f ms", times.Milliseconds(s.first.readdressing)), times.Ratio(cpu, s.first.readdressing)
		r, c = r.atMost(2), c.atMost(2)
	}
	s.first.readdressed, s.first.readdressing = followed.Median(), cpu
	s.table.add(r, c)
	return nil
}
