// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

package cluster

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// createPod creates a pod in kubectl's current namespace, with its name in the label run.
func createPod(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	pod.Namespace = ""
	pod.UID = ""
	pod.Labels["run"] = pod.Name
	manifest, err := yaml.Marshal(pod)
	if err != nil {
		t.Fatal(err)
	}
	shell(t, "kubectl create -f - <<'END'\n"+string(manifest)+"END")
}

// attachment waits until a pod is ready, and returns its attachment. The pod must have its name in the label run.
func attachment(t *testing.T, pod string) attached {
	t.Helper()
	shell(t, "kubectl wait --for=condition=Ready --timeout 5m pod/"+pod)
	found := pods(t, "run="+pod)
	if len(found) != 1 {
		t.Fatalf("pod %s has the attachments %+v", pod, found)
	}
	return found[0]
}

// startLauncher runs an imitated launcher pod in kubectl's current namespace until the test ends.
func startLauncher(t *testing.T, pod *corev1.Pod) attached {
	t.Helper()
	pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1)
	pod.Spec.Containers[0].Image = "busybox:1"
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN", "NET_RAW"}}}
	createPod(t, pod)
	t.Cleanup(func() { shell(t, "kubectl delete --ignore-not-found pod "+pod.Name) })
	return attachment(t, pod.Name)
}

// startGuest starts an imitated virtual machine on n1. The guest's NIC is net1 in the pod, and has no IPv4 address yet.
func startGuest(t *testing.T, name, nad string) (*kubevirt.Machine, attached) {
	t.Helper()
	machine := kubevirt.New("default", name, nad)
	guest := startLauncher(t, machine.Start("n1"))
	shell(t, "kubectl label pod "+guest.name+" kubevirt.io/nodeName=n1")
	bridgeGuest(t, guest, machine.Interface("nic1"))
	return machine, guest
}

// runDHCPClient starts a guest's DHCP client, and returns the server's address. The guest has to get the address that
// the ADD has reported.
func runDHCPClient(t *testing.T, guest attached) string {
	t.Helper()
	return shell(t, fmt.Sprintf(`kubectl exec -i %s -- sh -e <<'END'
		printf '#!/bin/sh\n[ "$1" = bound ] || exit 0\nip address add $ip/$mask dev net1\necho $serverid >/tmp/server\n' >/tmp/script
		chmod 755 /tmp/script
		udhcpc -i net1 -s /tmp/script -t 60 -n >/tmp/log 2>&1 && ip address show dev net1 | grep -qF ' %s/' || { cat /tmp/log; exit 1; }
		cat /tmp/server
END`, guest.name, guest.address))
}

// announce returns a command by which a guest sends a gratuitous ARP request.
func announce(guest attached) string {
	return "kubectl exec " + guest.name + " -- arping -U -c 1 -w 1 -I net1 " + guest.address
}

// migrateGuest moves a guest from n1 to n2, and returns it. It calls check during the copy, on arrival and at the end.
func migrateGuest(t *testing.T, machine *kubevirt.Machine, source attached, check func(attached)) attached {
	t.Helper()
	target := startLauncher(t, machine.Target("n1", "n2"))
	if target.mac != source.mac || target.address != source.address {
		t.Fatalf("the source has %+v, and the target %+v", source, target)
	}
	check(source)

	shell(t, "kubectl exec "+source.name+" -- ip link delete net1")
	bridgeGuest(t, target, machine.Interface("nic1"))
	shell(t, "kubectl exec "+target.name+" -- ip address add "+target.address+"/24 dev net1; "+announce(target))
	check(target)

	shell(t, "kubectl label --overwrite pod "+target.name+" kubevirt.io/nodeName=n2; kubectl delete pod "+source.name)
	runDHCPClient(t, target)
	check(target)
	return target
}
