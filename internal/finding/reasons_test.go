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
		"InterfaceBroken MACAddressInUse":               "MACAddressInUse",
		"InterfaceBroken IPFamilyTurnedOff":             "InterfaceBroken IPFamilyTurnedOff",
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

func TestIsEvidenceOf(t *testing.T) {
	// A fault is written as reason@dependency.
	for _, test := range []struct {
		fault, effect string
		want          bool
	}{
		{"NorthdUnavailable@ovn-northd", "PortOutOfDate", true},
		{"NorthdUnavailable@ovn-northd", "MACAddressInUse", false},
		{"NorthdUnavailable@ovn-northd", "NotAttached", false},
		{"OpenVSwitchUnavailable@", "SiteUnreachable", true},
		{"OVNControllerUnavailable@chassis", "PortNotBound", true},
		{"OVNControllerUnavailable@chassis", "NetworkUnusable", false},
		{"NodeDaemonNotReady@", "FailedCreatePodSandBox", true},
		{"NodeDaemonNotReady@", "PortSecurityDropped", false},
		{"NodeDaemonNotReady@api-write", "PortSecurityDropped", true},
		{"NodeDaemonNotReady@state-directory", "DHCPLeaseLost", false},
		{"NodeDaemonNotReady@state-directory", "NodeDaemonNotReady", true},
		{"NodeNotReady@", "DHCPRenewalUnanswered", false}, // As a mere risk, this says that the node's daemon answers.
	} {
		reason, dependency, _ := strings.Cut(test.fault, "@")
		fault := Finding{Subject: Subject{Kind: Node}, Reason: reason, Impact: AtRisk, Dependency: dependency}
		if got := (Finding{Subject: Subject{Kind: Workload}, Reason: test.effect, Impact: Outage}).IsEvidenceOf(fault); got != test.want {
			t.Errorf("%s follows from %s: %t, want %t", test.effect, test.fault, got, test.want)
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

func TestPutCausesFirst(t *testing.T) {
	// A finding is written as reason@pod@node@network.
	for given, want := range map[string]string{
		"DuplicateAddress@a@1@lan DHCPClientIDInUse@a@1@lan":                  "DHCPClientIDInUse DuplicateAddress",
		"DuplicateAddress@a@1@lan DHCPClientIDInUse@b@2@lan":                  "DHCPClientIDInUse DuplicateAddress",
		"DuplicateAddress@a@1@lan DHCPClientIDInUse@b@2@dmz":                  "DuplicateAddress DHCPClientIDInUse",
		"DHCPLeaseLost@a@1@lan SiteUnreachable@@1@lan NoBridgeMapping@@1@lan": "NoBridgeMapping SiteUnreachable DHCPLeaseLost",
		"DHCPLeaseLost@a@1@lan SiteUnreachable@@2@lan":                        "DHCPLeaseLost SiteUnreachable",
		"DHCPLeaseLost@a@1@lan InterfaceBroken@b@1@lan":                       "DHCPLeaseLost InterfaceBroken",
		"NotAttached@a@1@lan FailedCreatePodSandBox@a@1@lan":                  "NotAttached FailedCreatePodSandBox",
		"PortNotBound@a@1@lan InternalError@a@1@lan":                          "PortNotBound InternalError",
	} {
		var findings []Finding
		for _, text := range strings.Fields(given) {
			fields := strings.Split(text, "@")
			row := RowOf(fields[0])
			findings = append(findings, Finding{Reason: row.Reason, Impact: row.Impact, Subject: Subject{Kind: row.Subject, Name: fields[1], Node: fields[2], Network: fields[3]}})
		}
		PutCausesFirst(findings)
		var got []string
		for _, f := range findings {
			got = append(got, f.Reason)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s are sorted as %s, want %s", given, got, want)
		}
	}
}

func TestRemediesFitVMs(t *testing.T) {
	forPods := regexp.MustCompile(`recreate the pod|Deployment|fromArg|k8s.v1.cni.cncf.io/networks`)
	for reason, row := range Rows() {
		if step := row.ForGuest().Step(); row.Subject != "" && forPods.MatchString(step) {
			t.Errorf("%s has advice for a pod: %s", reason, step)
		}
	}
}

func TestFaultOfOneNodeChangesNoNetworkFirst(t *testing.T) {
	changesNetwork := regexp.MustCompile(`NAD|vlanID|physicalNetworkName|network's mtu|the pod\b`)
	firstStep := regexp.MustCompile(`^.*?(\. |, or |; |$)`)
	steps := []string{RowOf("InterfaceBroken").Step()}
	for _, row := range Table() {
		if row.Subject == Segment || row.Subject == Node {
			steps = append(steps, row.Step())
		}
	}
	for _, cause := range MeasuredCauses {
		steps = append(steps, cause.Remedy)
	}
	for _, step := range steps {
		if changesNetwork.MatchString(firstStep.FindString(step)) {
			t.Errorf("this remedy doesn't begin with a safe step: %s", step)
		}
	}
}
