// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

func TestManyNumbersOfANamedPortAreLimited(t *testing.T) {
	var numbers []int
	for i := range 100 {
		numbers = append(numbers, 8000+i)
	}
	for _, direction := range []string{"ingress", "egress"} {
		for rules, wantError := range map[int]bool{2: false, 200: true} {
			p, err := ParsePolicy(object(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: p, namespace: ns, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec:
  podSelector: {}
  `+direction+":"+strings.Repeat("\n  - ports: [{port: http}]", rules)))
			if err != nil {
				t.Fatal(err)
			}
			rows, err := p.Compile(testNetwork).Resolve(func(string) []int { return numbers })
			if want := min(rules*len(numbers), limit.PolicyElements-rowElements*len(numbers)); len(rows.ACLs) != want || (err != nil) != wantError {
				t.Errorf("%d %s rules: got %d ACLs and the error %v, want %d", rules, direction, len(rows.ACLs), err, want)
			}
		}
	}
}
