//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// waitFor repeats a script until it succeeds, and returns its output.
func (ovnKube) waitFor(t *testing.T, script string) string {
	t.Helper()
	var out string
	poll.Within(t, settleTimeout, func() (err error) {
		out, err = try("trap '[ $? = 0 ] || sleep 1' EXIT\n" + script)
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	})
	return out
}

// network makes a network on breth0 until the test ends. fields are the rest of its configuration, including ipam.
func (ovnKube) network(t *testing.T, namespace, name, fields string) {
	t.Helper()
	apply(t, fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {namespace: %[1]s, name: %[2]s}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "%[2]s", "type": "ovn-dhcp", "netAttachDefName": "%[1]s/%[2]s",
     "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", %[3]s}`, namespace, name, fields))
}

// podManifest returns a pod that answers TCP connections to port 30080 with its name.
func (ovnKube) podManifest(name, node, selection string) string {
	return fmt.Sprintf(`
---
apiVersion: v1
kind: Pod
metadata:
  name: %[1]s
  labels: {run: %[1]s}
  annotations: {k8s.v1.cni.cncf.io/networks: %[3]q}
spec:
  nodeName: %[2]s
  terminationGracePeriodSeconds: 1
  containers: [{name: server, image: "busybox:1", command: [nc, -ll, -p, "30080", -e, hostname]}]`, name, node, selection)
}

// startPods runs a pod on a network on n1, and one on n2, until the test ends. Their leases then have to be released.
func (o ovnKube) startPods(t *testing.T, network string) []attached {
	t.Helper()
	var pair []attached
	t.Cleanup(func() {
		for _, pod := range pair {
			o.waitFor(t, `tac "$CLUSTER/log/dnsmasq.log" | awk '/DHCP(ACK|RELEASE).*`+pod.mac+`/ && !seen++' | grep DHCPRELEASE`)
		}
	})
	apply(t, o.podManifest(network+"-1", "n1", network)+o.podManifest(network+"-2", "n2", network))
	pair = []attached{attachment(t, network+"-1"), attachment(t, network+"-2")}
	return pair
}

// answers waits until an address answers pings from the physical network.
func (o ovnKube) answers(t *testing.T, address string) {
	t.Helper()
	o.waitFor(t, "phys ping -c 1 -W 2 "+address)
}

// connected waits until pods on the untagged network are reached from outside, and reach both nodes and each other.
func (o ovnKube) connected(t *testing.T, all ...attached) {
	t.Helper()
	for _, pod := range all {
		o.answers(t, pod.address)
		o.waitFor(t, "kubectl exec "+pod.name+" -- sh -ec 'for node in 11 12; do ping -c 1 -W 2 -I net1 10.1.192.$node; done'")
	}
	reach(t, all)
}

// podNetworkWorks waits until a pod connects to another one on OVN-Kubernetes' default network.
func (o ovnKube) podNetworkWorks(t *testing.T, from, to attached) {
	t.Helper()
	o.waitFor(t, o.connect(from, to, "$(kubectl get pod "+to.name+" -o jsonpath={.status.podIP})"))
}

// connect returns a script that succeeds if a pod gets another pod's name from an address by TCP.
func (ovnKube) connect(from, to attached, address string) string {
	return fmt.Sprintf("kubectl exec %s -- timeout 10 nc -w 3 %s 30080 | grep -x %s", from.name, address, to.name)
}

// isolate makes a policy by which only pods with the label role=client reach the others on a network.
func (ovnKube) isolate(t *testing.T, network string) {
	t.Helper()
	apply(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: clients
  annotations: {k8s.v1.cni.cncf.io/policy-for: `+network+`}
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {role: client}}}]}]`)
}

// admitsByLabel checks that a pod reaches addresses only while it has the label that isolate asks for.
func (o ovnKube) admitsByLabel(t *testing.T, client attached, addresses ...string) {
	t.Helper()
	ping := "kubectl exec " + client.name + " -- ping -W 2 -I net1 "
	shell(t, "kubectl label pod "+client.name+" role=client")
	for _, address := range addresses {
		o.waitFor(t, ping+"-c 1 "+address)
	}
	shell(t, "kubectl label pod "+client.name+" role-")
	for _, address := range addresses {
		// One lost ping doesn't mean that the policy blocks, and the gateway has to answer.
		o.waitFor(t, "! "+ping+"-c 5 -i 0.3 "+address+" && "+ping+"-c 1 10.1.192.1")
	}
}
