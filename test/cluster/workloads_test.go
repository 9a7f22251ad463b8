//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// run runs the pods of a manifest until the test ends.
func run(t *testing.T, manifest string) {
	t.Helper()
	t.Cleanup(func() { nothingLeft(t) })
	apply(t, manifest)
	shell(t, "kubectl wait --for=condition=Ready --timeout 300s pods -l network=lan")
}

// apply applies a manifest, and deletes its objects when the test ends.
func apply(t *testing.T, manifest string) {
	t.Helper()
	shell(t, "kubectl apply -f - <<'END'\n"+manifest+"\nEND")
	t.Cleanup(func() { shell(t, "kubectl delete --wait -f - <<'END'\n"+manifest+"\nEND") })
}

// netnsOf returns a path of a pod's network namespace that is valid outside of its node.
func netnsOf(t *testing.T, pod string) string {
	t.Helper()
	want := strings.TrimSpace(shell(t, "kubectl exec "+pod+" -- readlink /proc/self/ns/net"))
	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net") // the pattern is valid
	for _, path := range paths {
		if got, err := os.Readlink(path); err == nil && got == want {
			return path
		}
	}
	t.Fatalf("no process is in %s of pod %s", want, pod)
	return ""
}

// bridgeGuest applies the bridge binding to a pod's interface. The guest's NIC is net1 in the pod itself, so the bridge
// must not answer ARP requests for its address.
func bridgeGuest(t *testing.T, pod attached, ifname string) {
	t.Helper()
	netns := netnsOf(t, pod.name)
	if err := kubevirt.Bridge(netns, ifname); err != nil {
		t.Fatal(err)
	}
	links := kubevirt.LinksOf(ifname)
	shell(t, fmt.Sprintf(`nsenter --net=%s sh -ec '
		ip link add %s master %s up type veth peer name net1 address %s
		sysctl -q -w net.ipv4.conf.all.arp_ignore=1
		ethtool -K net1 tx off
		ip link set net1 up'`, netns, links.Tap, links.Bridge, pod.mac))
}

// TestVirtualMachine runs a DHCP client in place of a virtual machine's guest. It has to get
// the address that network-status had before it started. Other pods have to reach it there.
func TestVirtualMachine(t *testing.T) {
	installed(t)
	machine := kubevirt.New("default", "db", "lan")
	machine.Labels = map[string]string{"network": "lan"}
	pod := machine.Start("")
	pod.Name = "virt-launcher-db"
	pod.UID = ""
	pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1)
	pod.Spec.Containers[0].Image = "busybox:1"
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN", "NET_RAW"}}}
	manifest, err := yaml.Marshal(pod)
	if err != nil {
		t.Fatal(err)
	}
	run(t, string(manifest)+`
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  labels: {network: lan}
  annotations: {k8s.v1.cni.cncf.io/networks: lan}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: sleep, image: "busybox:1"}]`)
	vm := pods(t, "kubevirt.io=virt-launcher")
	if len(vm) != 1 {
		t.Fatalf("pods: %+v", vm)
	}
	bridgeGuest(t, vm[0], machine.Interface("nic1"))
	shell(t, `kubectl exec -i virt-launcher-db -- sh -e <<'END'
		printf '#!/bin/sh\n[ "$1" != bound ] || ip address add $ip/$mask dev $interface\n' >/tmp/script
		chmod 755 /tmp/script
		udhcpc -i net1 -x hostname:db -s /tmp/script -t 60 -n -R
END`)
	t.Cleanup(func() { shell(t, "kubectl exec virt-launcher-db -- killall udhcpc") })
	if has := shell(t, "kubectl exec virt-launcher-db -- ip -4 -o address show dev net1"); !strings.Contains(has, " "+vm[0].address+"/") {
		t.Errorf("the guest has %q, and network-status says %s", has, vm[0].address)
	}
	eventually(t, func() string {
		entry := shell(t, `kubectl get pod virt-launcher-db -o 'jsonpath={.metadata.annotations.k8s\.ovn\.org/pod-networks}'`)
		if !strings.Contains(entry, `"`+vm[0].address+"/") || !strings.Contains(entry, `"bound"`) {
			return "the annotation is " + entry
		}
		return ""
	})
	reach(t, pods(t, "network=lan"))
}

// TestPolicyFollowsLabel checks that a policy lets a pod's packets pass only while the pod has a label.
func TestPolicyFollowsLabel(t *testing.T) {
	installed(t)
	all := workloads(t)
	from, to := all[0], all[1]
	shell(t, fmt.Sprintf("kubectl label pod %s role=server", to.name))
	apply(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: clients
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {matchLabels: {role: server}}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {role: client}}}]}]`)
	for _, c := range []struct{ label, want string }{{"role-", "blocked"}, {"role=client", "passes"}, {"role-", "blocked"}} {
		shell(t, fmt.Sprintf("kubectl label pod %s %s", from.name, c.label))
		eventually(t, func() string {
			// One lost ping doesn't mean that the policy blocks, and the gateway has to answer.
			out, err := try(fmt.Sprintf(`kubectl exec %s -- sh -c '
				if ping -c 5 -W 2 -I net1 %s; then echo passes; else ping -c 1 -W 2 -I net1 10.1.192.1 && echo blocked; fi'`, from.name, to.address))
			if err != nil || !strings.HasSuffix(out, c.want) {
				return fmt.Sprintf("with label %s, not %s: %v\n%s", c.label, c.want, err, out)
			}
			return ""
		})
	}
}

// TestQoSByNetworkLabel checks that a NetworkQoS marks what pods send, but only on networks with a label.
func TestQoSByNetworkLabel(t *testing.T) {
	installed(t)
	all := workloads(t)
	apply(t, `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: expedited}
spec:
  networkSelectors:
  - networkSelectionType: ClusterUserDefinedNetworks
    clusterUserDefinedNetworkSelector: {networkSelector: {matchLabels: {tenant: blue}}}
  priority: 10
  egress: [{dscp: 46}]`)
	t.Cleanup(func() { shell(t, "kubectl label cudn lan tenant-") })
	for _, c := range []struct{ label, tos string }{{"tenant=green", "0x0"}, {"tenant=blue", "0xb8"}, {"tenant=green", "0x0"}} {
		shell(t, "kubectl label --overwrite cudn lan "+c.label)
		eventually(t, func() string {
			seen, err := try(fmt.Sprintf(`
				phys timeout 30 tcpdump -i br0 -c 1 -n -v "icmp[icmptype] == icmp-echo and src host %s" 2>/dev/null &
				kubectl exec %s -- ping -c 10 -i 0.3 -I net1 10.1.192.1 >/dev/null
				wait $!`, all[0].address, all[0].name))
			if err != nil || !strings.Contains(seen, "tos "+c.tos+",") {
				return fmt.Sprintf("with label %s, on the physical network: %v\n%s", c.label, err, seen)
			}
			return ""
		})
	}
}
