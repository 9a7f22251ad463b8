//go:build cluster && kubevirt && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"
)

// avoidsNodeWithoutVLAN follows the guide to scheduling with a VM that prefers the node whose switch port lacks the VLAN.
func (ovnKube) avoidsNodeWithoutVLAN(t *testing.T) {
	// The node's own traffic is untagged, and must go on.
	shell(t, `phys nft 'table bridge novlan {
		chain from_node { type filter hook prerouting priority 0; iifname n2 vlan id 100 drop; }
		chain to_node { type filter hook postrouting priority 0; oifname n2 vlan id 100 drop; }
	}'`)
	t.Cleanup(func() { shell(t, "phys nft delete table bridge novlan") })
	apply(t, codeBlock(t, "docs/guides/scheduling.md", "yaml", "kind: NetworkAttachmentDefinition"))
	reports := func(command, text string) {
		t.Helper()
		t.Log(succeeds(t, fmt.Sprintf(`out=$(kubectl ovn-dhcp %s) || true; echo "$out"; tr -s ' \n' ' ' <<<"$out" | grep -cF %q`, command, text)))
	}
	reports("health", "by n1; not by n2 (CutOff)")

	machine := vm{"default", "avoiding", "office"}
	// The cluster has no network resources injector, so the VM has to request the resource itself.
	create(t, machine.withGuest(t, fmt.Sprintf(vmManifest, machine.namespace, machine.name, machine.network, "Always")+`
        resources: {limits: {ovn-dhcp-ipam.io/physnet.100: 1}}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n2]}]}}`))
	machine.deleteAtEnd(t)
	machine.running(t)
	if node := machine.pod(t).Spec.NodeName; node != "n1" {
		t.Fatalf("the VM runs on %s, which lacks the VLAN", node)
	}
	reports("trace vm/avoiding", "the pod requests ovn-dhcp-ipam.io/physnet.100")
	first := machine.nic(t, "nic1")
	answers(t, first.address)

	// A migration finds no node, and the remedy that trace names ends it.
	const cancel = "virtctl migrate-cancel -n default avoiding"
	shell(t, "virtctl migrate avoiding")
	target := succeeds(t, "kubectl get pods -o name --field-selector status.phase=Pending -l vm=avoiding | grep .")
	reports("trace "+target, "NoNodeForNetwork")
	reports("trace "+target, cancel)
	shell(t, cancel)
	succeeds(t, `left=$(kubectl get -o name --ignore-not-found `+target+` && kubectl get vmim -o name) && [ -z "$left" ]`)
	answers(t, first.address)

	shell(t, "phys nft flush table bridge novlan")
	reports("health", "by n1, n2")
	migrate(t, machine, machine, first, func() { shell(t, "virtctl migrate avoiding") })
}
