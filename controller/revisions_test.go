// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// generationSource notes the generation of a policy that each report is about.
type generationSource struct {
	*memory
	compiled int64
	reported []int64
}

func (s *generationSource) SetCompiled(_, _, _ string, from *unstructured.Unstructured) {
	s.compiled = from.GetGeneration()
}

func (s *generationSource) Report(_ context.Context, kind, _, _ string, _ map[string]string) error {
	if kind == object.KindPolicy {
		s.reported = append(s.reported, s.compiled)
	}
	return nil
}

func TestPolicyChangesWhileItsRowsAreWritten(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, ingress: [{ports: [{port: %d}]}]}`
	source := &generationSource{}
	b := &bench{configure: func(cfg *Config, m *memory) {
		source.memory = m
		cfg.Source = source
	}}
	b.run(t, func(b *bench) {
		setPolicy := func(generation int64) {
			for o, u := range fixture.Objects(b.t, fmt.Sprintf(policy, generation)) {
				u.SetGeneration(generation)
				b.m.put(o, u)
			}
		}
		setPolicy(1)
		synctest.Wait()
		b.db.do(func() {
			b.db.made = func() { setPolicy(3) }
		})
		setPolicy(2)
		synctest.Wait()
		if want := []int64{1, 2, 3}; !slices.Equal(source.reported, want) {
			b.t.Errorf("the reports are about the generations %d, want %d", source.reported, want)
		}
	}, fixture.NAD, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.1/24"))
}
