// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// TestCostFollowsSize parses and compiles policies whose lists could multiply. It measures allocations, which don't depend
// on the machine's load.
func TestCostFollowsSize(t *testing.T) {
	list := func(n int, format string) string {
		var texts []string
		for i := range n {
			texts = append(texts, fmt.Sprintf(format, i))
		}
		return strings.Join(texts, ",")
	}
	for name, c := range map[string]struct {
		rule      string
		isInvalid bool
	}{
		"labels":                 {"to: [{podSelector: {matchLabels: {" + list(5000, "k%d: v") + "}}}]", false},
		"exceptions":             {"to: [{ipBlock: {cidr: '::/0', except: [" + list(5000, "'%x::1/128'") + "]}}]", true},
		"names times a selector": {"to: [{podSelector: {matchExpressions: [{key: k, operator: In, values: [" + list(3000, "v%d") + "]}]}}], ports: [" + list(3000, "{port: p%d}") + "]", true},
		"peers times ports":      {"to: [" + list(2000, "{podSelector: {matchLabels: {k: v%d}}}") + "], ports: [" + list(2000, "{port: 1%d}") + "]", false},
	} {
		u := object(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: p, namespace: ns, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, egress: [{`+c.rule+`}]}`)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p, err := ParsePolicy(u)
		compiled := p.Compile(testNetwork)
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 50 {
			t.Errorf("%s: %d MiB were allocated for a rule of %d KiB", name, used, len(c.rule)>>10)
		}
		if (err != nil) != c.isInvalid || compiled.Allows(Egress) == c.isInvalid || !p.Isolates(Egress) {
			t.Errorf("%s: the error is %v, and the policy allows egress: %v", name, err, compiled.Allows(Egress))
		}
	}
}
