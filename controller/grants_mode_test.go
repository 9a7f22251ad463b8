// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

// wantMode checks the columns MODE and WORKLOADS of the grant "audit".
func (b *grantBench) wantMode(when, want string) {
	b.t.Helper()
	status := b.wantedStatuses()["audit"]
	got := string(status.PortSecurity)
	if status.Workloads != nil {
		got += fmt.Sprint(" ", *status.Workloads)
	}
	if got != want {
		b.t.Errorf("%s: mode and workloads are %q, want %q", when, got, want)
	}
}

func TestGrantCountsWorkloadsOfAllZones(t *testing.T) {
	selecting := func(app string) string {
		return edited(auditGrant, "Audit", "Audit, podSelector: {matchLabels: {app: "+app+"}}")
	}
	labelled := func(namespace string, n int, labels string) string {
		return edited(auditedPod(namespace, n), "  uid:", "  labels: {"+labels+"}\n  uid:", "n1", fmt.Sprint("n", 1+n%2))
	}
	objects := []string{fixture.NAD, selecting("lgeacy"), zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True")}
	for n := 1; n <= 40; n++ {
		objects = append(objects, labelled("ns", n, "app: legacy"))
	}
	for _, zone := range []string{"", "z1", "z2"} {
		withGrants(t, zone, func(b *grantBench) {
			b.wantMode("with a misspelled selector", "Audit 0")
			b.wantStatus("audit", "spec.podSelector (app=lgeacy) selects no workload")
			b.applyGrant(selecting("legacy"))
			b.wantMode("after the correction", "Audit 40")
			b.change(labelled("ns", 1, "app: new"))
			b.change("- Pod ns/p2")
			b.change(labelled("stranger", 41, "app: legacy"))
			b.wantMode("after changes of pods", "Audit 38")
			b.change(labelled("peer", 42, "app: legacy, vm.kubevirt.io/name: db"))
			b.change(labelled("peer", 43, "app: legacy, vm.kubevirt.io/name: db"))
			b.wantMode("while a VM migrates", "Audit 39")
			b.change("- Pod peer/p42")
			b.wantMode("after the migration", "Audit 39")
			b.stop()
			b.start()
			b.wantMode("after a restart", "Audit 39")
			b.change(edited(labelled("ns", 44, "app: legacy"), "ns/net", "ns/second"))
			b.change(edited(fixture.NAD, "name: net}", "name: second}", "ns/net", "ns/second"))
			b.wantMode("with a second NAD", "Audit 40")
			b.applyGrant(edited(auditGrant, "Audit", "Enforce"))
			b.wantMode("with Enforce", "Enforce")
		}, objects...)
	}
}

const conflictingRange = "ranges: [{addresses: 192.0.2.10, subnet: 192.0.2.0/25}]"

func TestInvalidEditKeepsAuditMode(t *testing.T) {
	const own = "0a:00:00:00:00:01 192.0.2.1"
	for name, fields := range map[string]string{
		"Enforce":          "portSecurity: Enforce, ",
		"no mode":          "",
		"another selector": "portSecurity: Audit, podSelector: {matchLabels: {app: other}}, ",
	} {
		for _, hasStatus := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, status %t", name, hasStatus), func(t *testing.T) {
				younger := edited(auditGrant, "uid: audit", `uid: audit, creationTimestamp: "2026-02-01T00:00:00Z"`)
				withGrants(t, "", func(b *grantBench) {
					if hasStatus {
						b.writeStatuses()
					}
					invalid := edited(younger, "portSecurity: Audit", fields+conflictingRange)
					b.applyGrant(invalid)
					b.wantStatus("audit", "ConflictingGrant")
					b.wantColumns("after the edit", own, "")
					if hasStatus {
						b.writeStatuses()
						b.wantMode("after the edit", "Audit")
					}
					if hasStatus || name == "Enforce" {
						b.stop()
						b.start()
						b.wantColumns("after a restart", own, "")
					}
					b.applyGrant(edited(invalid, "192.0.2.10", "192.0.2.50", "/25", "/24"))
					b.wantColumns("after the correction", own, own)
				}, fixture.NAD, networkGrant(1), younger, auditedPod("ns", 1))
			})
		}
	}
}

func TestOtherInvalidGrantDoesNotKeepAuditMode(t *testing.T) {
	const own = "0a:00:00:00:00:01 192.0.2.1"
	withGrants(t, "", func(b *grantBench) {
		for o, created := range fixture.Objects(t, networkGrant(2, "/24", "/33", "adoption: {enabled: true}", "portSecurity: Enforce")) {
			created.SetGeneration(1)
			b.m.put(o, created)
		}
		b.wantColumns("at first", own, "")
		b.applyGrant(edited(auditGrant, "Audit", "Enforce"))
		b.wantColumns("with Enforce", own, own)
	}, fixture.NAD, auditGrant, auditedPod("ns", 1), networkGrant(1, "/24", "/33"))
}
