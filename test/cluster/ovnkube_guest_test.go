//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"
)

// answerOVN checks that OVN gives a guest the lease that its node has from the site's server.
func (o ovnKube) answerOVN(t *testing.T) {
	o.network(t, "default", "answered", `"ipam": {"type": "dhcp", "answer": "ovn"}`)
	_, guest := startGuest(t, "answered", "answered")
	if server := runDHCPClient(t, guest); server != "169.254.67.67" {
		t.Errorf("the guest has its lease from %q, not from OVN", server)
	}
	o.connected(t, guest)
}

// learnAll checks that the port of a guest without a DHCP client learns the address that the guest has chosen.
func (o ovnKube) learnAll(t *testing.T) {
	o.network(t, "default", "learning", `"learn": "all", "ipam": {"type": "dhcp"}`)
	_, guest := startGuest(t, "learning", "learning")
	guest.address = "10.1.192.60"
	shell(t, "kubectl exec "+guest.name+" -- ip address add "+guest.address+"/24 dev net1")
	o.waitFor(t, announce(guest)+"; kubectl ovn-dhcp status | grep -F "+guest.address)
	o.connected(t, guest)
}

// migration moves a guest to the other zone. It has to answer during the copy, and to keep its addresses.
func (o ovnKube) migration(t *testing.T) {
	machine, source := startGuest(t, "moving", "lan")
	runDHCPClient(t, source)
	migrateGuest(t, machine, source, func(guest attached) { o.connected(t, guest) })
}
