// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const answeringNAD = `
kind: NetworkAttachmentDefinition
metadata: {namespace: ns, name: net}
spec:
  config: '{"name":"net","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/net","topology":"localnet","ipam":{"type":"dhcp","answer":"ovn"}}'
`

// answeredYAML returns the pod of a virtual machine whose guest gets its DHCP answers from OVN.
func answeredYAML(i int, answer string, expires time.Time) string {
	return fmt.Sprintf(`
kind: Pod
metadata:
  namespace: ns
  name: p%[1]d
  uid: uid-%[1]d
  labels: {vm.kubevirt.io/name: vm%[1]d}
  annotations:
    k8s.ovn.org/pod-networks: '{"ns/net":{"mac_address":"0a:00:00:00:00:0%[1]d","ip_addresses":["192.0.2.%[1]d/24"],"gateway_ips":["192.0.2.254"],"ipam_mode":"dhcp","dhcp":{"state":"bound","expires":%[2]q,"answer":%[3]s}}}'
spec: {nodeName: n1}
`, i, expires.UTC().Format(time.RFC3339), answer)
}

// TestNativeDHCP checks that guests with the same answer share a row of DHCP_Options. A port may refer to the row
// for as long as its node keeps the address.
func TestNativeDHCP(t *testing.T) {
	startBench(t, func(b *bench) {
		const answer, other = `{"lease_time":900,"dns":["192.0.2.53"]}`, `{"lease_time":900,"dns":["192.0.2.54"]}`
		expires := time.Now().Add(time.Hour)
		b.m.set(t, answeringNAD)
		b.m.set(t, answeredYAML(1, answer, expires))
		b.m.set(t, answeredYAML(2, answer, expires))
		// answered checks the number of rows, and which ports refer to one.
		answered := func(when string, rows int, ports ...bool) {
			t.Helper()
			var options []nbdb.DHCPOptions
			p1, p2 := b.port(when, port1), b.port(when, "ns.net_ns_p2")
			if b.db.do(func() { options = b.db.rows.DHCPOptions }); len(options) != rows {
				t.Errorf("%s: %d rows of DHCP_Options, want %d", when, len(options), rows)
			}
			for i, p := range []nbdb.Port{p1, p2} {
				there := false
				for _, o := range options {
					there = there || o.UUID == p.DHCPv4Options
				}
				if there != ports[i] {
					t.Errorf("%s: port %s refers to %q, want a row: %v", when, p.Name, p.DHCPv4Options, ports[i])
				}
			}
		}
		answered("with one answer", 1, true, true)
		before := b.db.transactions
		expires = expires.Add(30 * time.Minute)
		b.m.set(t, answeredYAML(1, answer, expires)) // it was renewed
		b.port("renewed", port1)
		b.wantTransactions(before)
		time.Sleep(2 * time.Hour)
		answered("while the node keeps the addresses beyond their leases", 1, true, true)
		b.m.set(t, answeredYAML(2, other, expires))
		answered("with another answer", 2, true, true)
		b.m.set(t, answeredYAML(1, `{"lease_time":900,"domain":"a\"}, x = {"}`, expires))
		answered("with what OVN can't parse", 2, true, true)
		b.wantProblem("with what OVN can't parse", "dhcp.answer.domain")
		b.m.set(t, answeredYAML(2, `{}`, expires))
		b.m.set(t, answeredYAML(1, `{}`, expires))
		answered("without leases", 0, false, false)
		// The site's server goes when a lease of five hours is about to be renewed.
		b.m.set(t, answeredYAML(1, `{"lease_time":4500}`, time.Now().Add(5*time.Hour/2)))
		time.Sleep(time.Hour)
		answered("after an hour without the server", 1, true, false)
		b.m.set(t, "kind: Node\nmetadata: {name: n1}\nstatus: {conditions: [{type: Ready, status: Unknown, lastTransitionTime: \"2000-01-01T01:00:00Z\"}]}\n")
		time.Sleep(2 * time.Hour)
		answered("after the lease's end on a dead node", 0, false, false)
	})
}
