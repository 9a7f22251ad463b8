//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"
)

// nodeAddresses checks that no pod or guest on n1 gets the MAC or IP address of n2, which has to answer throughout.
func (o ovnKube) nodeAddresses(t *testing.T) {
	node := attached{name: "breth0", node: "n2", address: "10.1.192.12"}
	node.mac = shell(t, "node n2 cat /sys/class/net/breth0/address")
	// The node daemon's annotation has to get past OVN-Kubernetes' webhook.
	o.waitFor(t, "kubectl get node n2 -o jsonpath={.metadata.annotations.ovn-dhcp-ipam/node-addresses} | grep "+node.mac)
	pair := o.startPods(t, "lan")
	o.network(t, "default", "open", `"learn": "all", "ipam": {"type": "dhcp"}`)
	_, guest := startGuest(t, "open", "open")
	rejected := func(pod, reason string) string {
		return fmt.Sprintf("kubectl get events --field-selector involvedObject.name=%s,reason=%s | grep 'node n2 has it'", pod, reason)
	}
	ping := startOutsidePing(t, node)

	apply(t, o.podManifest("same-mac", "n1", fmt.Sprintf(`[{"name": "lan", "mac": %q}]`, node.mac)))
	o.waitFor(t, rejected("same-mac", "FailedCreatePodSandBox"))

	shell(t, "echo 02:00:00:00:01:01,"+node.address+` >"$CLUSTER/reservations/same-ip"`)
	apply(t, o.podManifest("same-ip", "n1", `[{"name": "lan", "mac": "02:00:00:00:01:01"}]`))
	if attachment(t, "same-ip").address == node.address {
		t.Error("a pod has accepted a lease of the node's address")
	}
	shell(t, `grep 'DHCPDECLINE.* `+node.address+` ' "$CLUSTER/log/dnsmasq.log"`)

	guest.address = node.address
	shell(t, "kubectl exec "+guest.name+" -- ip address add "+guest.address+"/24 dev net1")
	o.waitFor(t, announce(guest)+"; "+rejected(guest.name, "AddressRefused"))
	shell(t, "! kubectl exec "+guest.name+" -- ping -c 8 -W 1 -I net1 10.1.192.1")

	o.podNetworkWorks(t, pair[0], pair[1])
	o.connected(t, pair...)
	ping.checkNoLoss(t)
}

// nodePort checks that trace names a NodePort Service's port exactly while OVN-Kubernetes takes it from a pod.
func (o ovnKube) nodePort(t *testing.T) {
	pod := o.startPods(t, "lan")[0]
	connect := "phys timeout 10 busybox nc -w 3 " + pod.address + " 30080 | grep -x " + pod.name
	ovnPod := shell(t, "kubectl -n ovn-kubernetes get pods -l app=ovnkube-node --field-selector spec.nodeName=n1 -o jsonpath={.items[0].metadata.name}")
	trace := fmt.Sprintf("kubectl ovn-dhcp trace pod default/%s --packet --ovn-pod ovn-kubernetes/%s/sb-ovsdb", pod.name, ovnPod)
	o.waitFor(t, connect)

	shell(t, "kubectl create service nodeport shop --tcp 80 --node-port 30080")
	t.Cleanup(func() { shell(t, "kubectl delete service shop --ignore-not-found") })
	o.waitFor(t, "! "+connect)
	t.Log(o.waitFor(t, trace+" | grep -A 1 'the pod listens.* 30080/TCP'"))

	shell(t, "kubectl delete service shop")
	o.waitFor(t, connect)
	o.waitFor(t, "report=$("+trace+`); grep 'leaves OVN through' <<<"$report"; ! grep -w 30080 <<<"$report"`)
}
