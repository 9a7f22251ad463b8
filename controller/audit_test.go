// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

const auditGrant = `
kind: NetworkGrant
metadata: {name: audit, uid: audit}
spec: {network: {name: net}, namespaces: [ns, peer], portSecurity: Audit}
`

// auditedPod returns the n-th pod, whose node has begun audit mode and has seen further MAC addresses.
func auditedPod(namespace string, n int, macs ...string) string {
	report, _ := json.Marshal(audit.Report{MACs: macs})
	return entryPod(namespace, n, fmt.Sprintf(`"ip_addresses":["192.0.2.%d/24"],"audit_report":%s`, n, report))
}

// wantColumns checks the columns addresses and port_security of the port of pod ns/p1.
func (b *grantBench) wantColumns(when, addresses, security string) {
	b.t.Helper()
	port := b.podPorts()[rowgroup.Port("ns/net", "ns", "p1")]
	joined := func(set []string) string { return strings.Join(slices.Sorted(slices.Values(set)), ",") }
	if joined(port.Addresses) != addresses || joined(port.PortSecurity) != security {
		b.t.Errorf("%s: got %q and %q, want %q and %q", when, port.Addresses, port.PortSecurity, addresses, security)
	}
}

func TestAuditModeNeedsGrantAndNode(t *testing.T) {
	const own = "0a:00:00:00:00:01 192.0.2.1"
	withGrants(t, "", func(b *grantBench) {
		b.change(edited(auditedPod("ns", 1), `"audit_report"`, `"audit_grant":{},"audit_report"`))
		b.wantColumns("with a forged entry", own, own)
		b.change(edited(auditGrant, "Audit", "Audit, subnets: [wrong]"))
		b.wantColumns("with a grant that was never valid", own, own)
		b.change(auditGrant)
		b.wantColumns("with the grant", own, "")
		b.change(edited(auditGrant, "Audit", "audit"))
		b.wantStatus("audit", `spec.portSecurity`)
		b.wantColumns("after a wrong edit", own, "")
		b.change(edited(auditGrant, "Audit", "Audit, podSelector: {matchLabels: {app: old}}"))
		b.wantColumns("without the label", own, own)
		b.change(edited(auditedPod("ns", 1), "  uid:", "  labels: {app: old}\n  uid:"))
		b.wantColumns("with the label", own, "")
		b.change(edited(auditGrant, "Audit", "Enforce"))
		b.wantStatus("audit", "Granted")
		b.wantColumns("with Enforce", own, own)
		b.change(auditGrant)
		b.change(edited(auditedPod("ns", 1), `,"audit_report":{}`, ""))
		b.wantColumns("on an older node", own, own)
	}, fixture.NAD)
}

func TestAuditedPortReceivesForItsMACs(t *testing.T) {
	const mac, further, neighbor = "0a:00:00:00:00:01", "0e:00:00:00:00:01", "0a:00:00:00:00:02"
	const own = mac + " 192.0.2.1"
	withGrants(t, "z1", func(b *grantBench) {
		b.change(auditedPod("peer", 2, mac))
		b.change(auditedPod("ns", 1, further, neighbor, "router", "ff:ff:ff:ff:ff:ff"))
		b.wantColumns("beside another namespace", own+","+further, "")
		b.change(edited(auditedPod("ns", 3, further), `"audit_report"`, `"audit_grant":{},"audit_report"`, "n1", "n2"))
		b.wantColumns("while another zone has the address too", own+",unknown", mac+","+further)
		b.change(auditedPod("ns", 3, mac))
		b.wantColumns("while another port has its own address", "unknown", mac+","+further)
		b.change("- Pod ns/p3")
		b.wantColumns("alone again", own+","+further, "")
	}, fixture.NAD, auditGrant, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"))
}

// TestRandomAuditedPorts checks that no MAC address is listed for two ports, that OVN learns on no port, and that a restart
// derives the same rows.
func TestRandomAuditedPorts(t *testing.T) {
	for seed := range uint64(seed.Count(20)) {
		random := rand.New(rand.NewPCG(seed, 2))
		mac := func() string { return fmt.Sprintf("0a:00:00:00:00:%02d", 1+random.IntN(6)) }
		withGrants(t, "", func(b *grantBench) {
			for range 15 {
				n := 1 + random.IntN(4)
				namespace := []string{"ns", "peer"}[n%2]
				b.change(oneOf(random, auditedPod(namespace, n, mac(), mac()), auditedPod(namespace, n, mac()), fmt.Sprintf("- Pod %s/p%d", namespace, n),
					edited(auditGrant, "ns, peer", oneOf(random, "ns", "peer", "peer, ns"))))
				time.Sleep(unboundAfter + maxRetry)
				synctest.Wait()
				if fault := auditFault(b.podPorts()); fault != "" {
					t.Fatalf("seed %d: %s:\n%s", seed, fault, b.db.String())
				}
			}
			before := b.db.String()
			b.stop()
			b.start()
			if after := b.db.String(); after != before {
				t.Fatalf("seed %d: a restart has changed\n%s\ninto\n%s", seed, before, after)
			}
		}, fixture.NAD, auditGrant)
	}
}

func auditFault(ports map[rowgroup.Key]nbdb.Port) string {
	listed := map[string]bool{}
	for _, port := range ports {
		for _, element := range port.Addresses {
			mac, _, _ := strings.Cut(element, " ")
			if mac == nbrows.UnknownAddress && len(port.PortSecurity) == 0 {
				return "OVN learns on " + port.Name
			}
			if mac != nbrows.UnknownAddress && listed[mac] {
				return "two ports list " + mac
			}
			listed[mac] = true
		}
	}
	return ""
}
