// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// TestCostFollowsSize parses and compiles policies whose lists could multiply. With lists that are four times as long, that
// would allocate sixteen times as much. The ratio depends neither on the machine's load nor on the race detector.
func TestCostFollowsSize(t *testing.T) {
	for name, c := range map[string]struct {
		rule      string   // has a %s for each list
		elements  []string // the formats of the lists' elements
		length    int
		isInvalid bool
	}{
		"labels":                 {"to: [{podSelector: {matchLabels: {%s}}}]", []string{"k%d: v"}, 5000, false},
		"exceptions":             {"to: [{ipBlock: {cidr: '::/0', except: [%s]}}]", []string{"'%x::1/128'"}, 5000, true},
		"names times a selector": {"to: [{podSelector: {matchExpressions: [{key: k, operator: In, values: [%s]}]}}], ports: [%s]", []string{"v%d", "{port: p%d}"}, 3000, true},
		"peers times ports":      {"to: [%s], ports: [%s]", []string{"{podSelector: {matchLabels: {k: v%d}}}", "{port: 1%d}"}, 2000, false},
	} {
		small, _ := compileEgressRule(t, fillLists(c.rule, c.elements, c.length/4))
		large, err := compileEgressRule(t, fillLists(c.rule, c.elements, c.length))
		if large > 8*small {
			t.Errorf("%s: %d KiB were allocated, and %d KiB for a quarter of the elements", name, large>>10, small>>10)
		}
		if (err != nil) != c.isInvalid {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

// fillLists replaces each %s in a rule by a list of numbered elements.
func fillLists(rule string, elements []string, length int) string {
	var lists []any
	for _, format := range elements {
		var texts []string
		for i := range length {
			texts = append(texts, fmt.Sprintf(format, i))
		}
		lists = append(lists, strings.Join(texts, ","))
	}
	return fmt.Sprintf(rule, lists...)
}

// compileEgressRule returns how many bytes it takes to parse and compile a policy with one rule, and why that is invalid.
func compileEgressRule(t *testing.T, rule string) (allocated uint64, err error) {
	t.Helper()
	u := object(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: p, namespace: ns, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, egress: [{`+rule+`}]}`)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p, err := ParsePolicy(u)
	compiled := p.Compile(testNetwork)
	runtime.ReadMemStats(&after)
	if compiled.Allows(Egress) != (err == nil) || !p.Isolates(Egress) {
		t.Errorf("%.40s: the error is %v, and the policy allows egress: %v", rule, err, compiled.Allows(Egress))
	}
	return after.TotalAlloc - before.TotalAlloc, err
}
