// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strings"
	"testing"
)

func TestEveryReasonHasOneRow(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../podevent/reasons.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]int{}
	for _, row := range Table() {
		rows[row.Reason]++
		isAboutObject := row.Status != "" || row.On == "Service"
		if row.Meaning == "" || row.Remedy == "" || !isAboutObject && (row.Subject == "" || row.Impact == "") {
			t.Errorf("the row of %s is incomplete: %+v", row.Reason, row)
		}
	}
	for node := range ast.Preorder(file) {
		if constant, ok := node.(*ast.ValueSpec); ok && rows[constant.Names[0].Name] != 1 {
			t.Errorf("reason %s needs its name as its value, and exactly one row", constant.Names[0])
		}
	}
}

func TestStepIsPlainText(t *testing.T) {
	row := Row{Remedy: "[Correct](../guides/a.md#b) the `mtu`, or see [Other](#other)."}
	if got, want := row.Step(), "correct (docs/guides/a.md) the mtu, or see Other (docs/reference/events.md)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWithoutConsequences(t *testing.T) {
	for all, want := range map[string]string{
		"DHCPLeaseLost SiteUnreachable NoBridgeMapping": "NoBridgeMapping",
		"DHCPRenewalUnanswered GatewaySilent":           "GatewaySilent",
		"DHCPLeaseLost LargePacketsLost":                "DHCPLeaseLost LargePacketsLost",
		"ControllerNotReady PortNotBound":               "ControllerNotReady PortNotBound",
		"NetworkUnusable DHCPLeaseOverdue":              "NetworkUnusable DHCPLeaseOverdue",
		"NotAttached FailedCreatePodSandBox":            "NotAttached",
	} {
		var findings []Finding
		for _, reason := range strings.Fields(all) {
			findings = append(findings, Finding{Reason: reason, Impact: RowOf(reason).Impact})
		}
		var got []string
		for _, f := range WithoutConsequences(findings) {
			got = append(got, f.Reason)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("of %s remain %s, want %s", all, got, want)
		}
	}
}

func TestNoRemedyOnlyRefersElsewhere(t *testing.T) {
	refersElsewhere := regexp.MustCompile(`^(see|look up|follow the message|run trace)\b`)
	for reason, row := range Rows() {
		if row.Subject != "" && refersElsewhere.MatchString(row.Step()) {
			t.Errorf("the remedy of %s doesn't begin with what to do: %s", reason, row.Step())
		}
	}
}
