//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// emulated has the scenarios that run on emulated nodes, and their helpers. Those nodes have no kubelet, so the helpers do its work.
type emulated struct{ ovnKube }

// in returns the beginning of a command that runs in a pod's network namespace.
func (emulated) in(pod attached) string {
	return fmt.Sprintf("node %s nsenter --net=/run/netns/%s ", pod.node, pod.name)
}

// sandbox returns the command that adds or deletes a pod's networks.
func (emulated) sandbox(command, pod, node string) string {
	return fmt.Sprintf("node %s services sandbox %s $(kubectl get pod %s -o 'jsonpath={.metadata.namespace} {.metadata.name} {.metadata.uid}')", node, command, pod)
}

// start runs pods until the test ends. Each answers TCP connections to port 30080 with its name. All must be on a DHCP network.
func (e emulated) start(t *testing.T, all ...*corev1.Pod) []attached {
	t.Helper()
	e.startSandboxes(t, all...)
	var started []attached
	for _, pod := range all {
		started = append(started, attachment(t, pod.Name))
	}
	return started
}

// startSandboxes is start for pods on any network.
func (e emulated) startSandboxes(t *testing.T, all ...*corev1.Pod) {
	t.Helper()
	var starts, stops []string
	for _, pod := range all {
		createPod(t, pod)
		starts = append(starts, e.startScript(attached{name: pod.Name, node: pod.Spec.NodeName}))
		stops = append(stops, e.stopScript(attached{name: pod.Name, node: pod.Spec.NodeName}))
	}
	t.Cleanup(func() { shell(t, together(stops)) })
	shell(t, together(starts))
}

// startScript adds a pod's networks, starts its server, and reports it as ready.
func (e emulated) startScript(pod attached) string {
	return fmt.Sprintf(`%[2]s
		ip=$(kubectl get pod %[1]s -o 'jsonpath={.metadata.annotations.k8s\.ovn\.org/pod-networks}' | grep -Eo -m 1 '10\.244\.[0-9.]+' | sed -n 1p)
		%[3]s sh -c 'busybox nc -ll -p 30080 -e echo %[1]s >/dev/null 2>&1 &'
		kubectl patch pod %[1]s --subresource status -p "status: {phase: Running, podIP: $ip, podIPs: [{ip: $ip}], conditions: [{type: Ready, status: 'True'}]}"`,
		pod.name, e.sandbox("ADD", pod.name, pod.node), e.in(pod))
}

// stopScript deletes a pod and its networks, unless it is gone.
func (e emulated) stopScript(pod attached) string {
	return fmt.Sprintf(`
		[ -n "$(kubectl delete pod %[1]s --wait=false --ignore-not-found)" ] || exit 0
		%[2]s
		kubectl delete pod %[1]s --force`, pod.name, e.sandbox("DEL", pod.name, pod.node))
}

// together returns a script that runs others at the same time, and fails if one of them does.
func together(scripts []string) string {
	var b strings.Builder
	for _, script := range scripts {
		fmt.Fprintf(&b, "(%s\n) & jobs+=($!)\n", script)
	}
	return b.String() + `for job in "${jobs[@]}"; do wait $job || failed=1; done; exit ${failed-0}`
}

// pod returns a pod that selects networks.
func (e emulated) pod(t *testing.T, name, node, selection string) *corev1.Pod {
	t.Helper()
	var pod corev1.Pod
	if err := yaml.Unmarshal([]byte(e.podManifest(name, node, selection)), &pod); err != nil {
		t.Fatal(err)
	}
	return &pod
}

// startPair runs a pod on a network on n1, and one on n2.
func (e emulated) startPair(t *testing.T, network string) []attached {
	t.Helper()
	return e.start(t, e.pod(t, network+"-1", "n1", network), e.pod(t, network+"-2", "n2", network))
}

// bootGuest starts an imitated virtual machine on n1, and returns when its DHCP client has a lease from the server.
func (e emulated) bootGuest(t *testing.T, network, server string) (*kubevirt.Machine, attached) {
	t.Helper()
	machine := kubevirt.New("default", network, network)
	guest := e.start(t, machine.Start("n1"))[0]
	shell(t, "kubectl label pod "+guest.name+" kubevirt.io/nodeName=n1")
	e.plugGuest(t, guest)
	e.lease(t, guest, server)
	return machine, guest
}

// plugGuest gives a launcher pod KubeVirt's bridge, and on it the guest's NIC net1, which keeps its offloads.
func (e emulated) plugGuest(t *testing.T, guest attached) {
	t.Helper()
	ifname := kubevirt.HashedInterface("nic1")
	links := kubevirt.LinksOf(ifname)
	shell(t, fmt.Sprintf(`node %s bridgenic /run/netns/%s %s
		%s sh -ec '
			ip link add %s master %s up type veth peer name net1 address %s
			sysctl -q -w net.ipv4.conf.all.arp_ignore=1
			ip link set net1 up'`, guest.node, guest.name, ifname, e.in(guest), links.Tap, links.Bridge, guest.mac))
}

// lease runs a guest's DHCP client once. It has to get the address that the ADD has reported, from the server.
func (e emulated) lease(t *testing.T, guest attached, server string) {
	t.Helper()
	shell(t, fmt.Sprintf("%s busybox udhcpc -i net1 -s /bin/true -t 60 -n -q | grep -F 'lease of %s obtained from %s,'", e.in(guest), guest.address, server))
	e.configure(t, guest)
}

// configure gives a guest its address and its default route.
func (e emulated) configure(t *testing.T, guest attached) {
	t.Helper()
	shell(t, fmt.Sprintf("%s sh -ec 'ip address replace %s/24 dev net1; ip route replace default via %s dev net1'", e.in(guest), guest.address, outsideHostOf(guest)))
}

// outsideHostOf returns the address at which a workload reaches the outside host.
func outsideHostOf(pod attached) string {
	if strings.HasPrefix(pod.address, "10.1.100.") {
		return servers["tagged"]
	}
	return servers["lan"]
}

// failsWith runs a script that has to fail, and to print a text.
func failsWith(t *testing.T, script, text string) {
	t.Helper()
	out, err := try(script)
	if err == nil || !strings.Contains(out, text) {
		t.Fatalf("%s: want a failure with %q, got the error %v and:\n%s", script, text, err, out)
	}
}

// ask returns a script that succeeds if a pod's name comes from an address and port. from is the beginning of the command.
func (emulated) ask(from string, pod attached, address string, port int) string {
	return fmt.Sprintf("%s timeout 10 busybox nc -w 3 %s %d </dev/null | grep -x %s", from, address, port, pod.name)
}

// serves waits until each pod answers a TCP connection to its leased address.
func (e emulated) serves(t *testing.T, from string, all ...attached) {
	t.Helper()
	for _, pod := range all {
		e.waitFor(t, e.ask(from, pod, pod.address, 30080))
	}
}

// trace returns a command that runs trace on a node.
func (emulated) trace(node, args string) string {
	return fmt.Sprintf(`node %s env OVN_SB_DB=unix:/run/ovn/ovnsb_db.sock ovn-dhcp-ipam trace %s --kubeconfig "$CLUSTER/pki/admin.conf" \
		--node-socket /run/ovn-dhcp/cni-server.sock --controller-socket @ovn-dhcp-ipam-controller`, node, args)
}

// logs adds the ends of the nodes' logs to the output of a test that fails.
func (emulated) logs(t *testing.T) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		out, _ := try(`kubectl get events -A | tail -n 20; tail -n 20 "$CLUSTER"/nodes/*/{console,ovs-vswitchd,ovnkube,ovn-dhcp-ipam-*}.log`)
		t.Log(out)
	})
}
