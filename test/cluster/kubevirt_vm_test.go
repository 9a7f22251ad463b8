//go:build cluster && kubevirt

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// A vm is a VirtualMachine of the real KubeVirt. The method create names its first NIC nic1.
type vm struct {
	namespace, name string
	network         string // the name of the NAD
}

// A nic is a NIC's name in the VM, and its addresses as the ADD has reported them.
type nic struct {
	name, mac, address string
}

const vmManifest = `
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  namespace: %[1]s
  name: %[2]s
  annotations: {kubevirt.io/restore-run-strategy: Always}
spec:
  runStrategy: %[4]s
  template:
    spec:
      networks: [{name: nic1, multus: {networkName: %[3]s}}]
      domain:
        devices:
          interfaces: [{name: nic1, bridge: {}}]`

// guestPatch is a merge patch that gives a VM the tests' small guest in place of its disks. It takes the VM's name and the image.
const guestPatch = `
spec:
  template:
    metadata:
      labels: {vm: %s}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: null
      domain:
        memory: {guest: 256Mi}
        # With a limit, KubeVirt migrates over one connection. Over several, QEMU exceeds a low bandwidth by far.
        # The limit is also the number of vCPUs. An emulated guest with two has hung while it booted.
        resources: {requests: {cpu: 100m}, limits: {cpu: 1}}
        firmware:
          kernelBoot:
            container: {image: "%s:1", kernelPath: /boot/vmlinuz, initrdPath: /boot/initrd}
            kernelArgs: console=ttyS0 quiet no_timer_check
        devices:
          disks: null
          autoattachGraphicsDevice: false
          autoattachMemBalloon: false`

// withGuest returns the VM's manifest with the tests' guest.
func (v vm) withGuest(t *testing.T, manifest string) string {
	t.Helper()
	patch := fmt.Sprintf(guestPatch, v.name, guestImage)
	return shell(t, "kubectl patch --local -f - -o yaml --type merge -p '"+patch+"' <<'END'\n"+manifest+"\nEND")
}

// create makes the VM, and deletes it when the test ends.
func (v vm) create(t *testing.T, runStrategy string) {
	t.Helper()
	create(t, v.withGuest(t, fmt.Sprintf(vmManifest, v.namespace, v.name, v.network, runStrategy)))
	v.deleteAtEnd(t)
}

// deleteAtEnd deletes the VM when the test ends.
func (v vm) deleteAtEnd(t *testing.T) {
	t.Cleanup(func() {
		v.logs(t)
		v.delete(t)
	})
}

// delete deletes the VM and the namespace's migrations, and waits until the VM's pods are gone.
func (v vm) delete(t *testing.T) {
	t.Helper()
	shell(t, v.kubectl("delete vm "+v.name+" --wait=false"))
	// KubeVirt 1.9 sometimes leaves the kernel mounted in a migration's source pod, which the kubelet then can't remove.
	succeeds(t, `
		left=$(`+v.kubectl("get pods -o jsonpath={.items[*].metadata.uid} -l vm="+v.name)+`)
		for pod in $left; do
			for node in n1 n2; do
				node $node sh -c "umount /var/lib/kubelet/pods/$pod/volumes/*/container-disks/kernel-boot/*" || true
			done
		done
		[ -z "$left" ]`)
	shell(t, v.kubectl("delete vmim --all --timeout 10m"))
}

// start makes the VM, and waits until its guest answers at the address that the ADD has reported.
func (v vm) start(t *testing.T) nic {
	t.Helper()
	v.create(t, "Always")
	v.running(t)
	first := v.nic(t, "nic1")
	answers(t, first.address)
	return first
}

// running waits until the VM runs. It must be emulated.
func (v vm) running(t *testing.T) {
	t.Helper()
	succeeds(t, v.kubectl("wait vmi/"+v.name+" --for=jsonpath={.status.phase}=Running --timeout 1m"))
	domain := succeeds(t, v.virsh(v.pod(t), "dumpxml"))
	if !strings.Contains(domain, "<domain type='qemu'") {
		t.Fatalf("the domain's type is not qemu:\n%s", domain)
	}
}

// kubectl returns a command that acts in the VM's namespace.
func (v vm) kubectl(arguments string) string {
	return "kubectl -n " + v.namespace + " " + arguments
}

// virsh returns a command that acts on the only domain in one of the VM's pods.
func (v vm) virsh(pod corev1.Pod, command string, arguments ...string) string {
	return v.kubectl(fmt.Sprintf("exec %s -c compute -- virsh -c 'qemu+unix:///session?socket=/var/run/libvirt/virtqemud-sock' %s 1 %s",
		pod.Name, command, strings.Join(arguments, " ")))
}

// pod waits until the VM has exactly one running pod, and returns it.
func (v vm) pod(t *testing.T) corev1.Pod {
	t.Helper()
	name := succeeds(t, `pods=$(`+v.kubectl("get pods -o name --field-selector status.phase=Running -l vm="+v.name)+`)
		echo "$pods"
		[ "$(wc -w <<<"$pods")" = 1 ]`)
	var pod corev1.Pod
	if err := json.Unmarshal([]byte(shell(t, v.kubectl("get -o json "+name))), &pod); err != nil {
		t.Fatal(err)
	}
	return pod
}

// nic returns a NIC's addresses from Multus' network-status. The DHCP server must have leased the address to it.
func (v vm) nic(t *testing.T, name string) nic {
	t.Helper()
	text := v.pod(t).Annotations["k8s.v1.cni.cncf.io/network-status"]
	var status []struct {
		Interface, MAC string
		IPs            []string
	}
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		t.Fatalf("network-status of %s: %v", v.name, err)
	}
	for _, s := range status {
		if s.Interface != kubevirt.HashedInterface(name) || len(s.IPs) == 0 {
			continue
		}
		eventually(t, func() string {
			if leased := leases(t)[s.MAC]; leased != s.IPs[0] {
				return fmt.Sprintf("%s has the address %s, and the DHCP server has given %s %q", name, s.IPs[0], s.MAC, leased)
			}
			return ""
		})
		return nic{name, s.MAC, s.IPs[0]}
	}
	t.Fatalf("network-status has no address for %s: %s", name, text)
	return nic{}
}

// keeps checks that the VM's current pod has a NIC's addresses, and waits until the guest answers there.
func (v vm) keeps(t *testing.T, before nic) {
	t.Helper()
	if now := v.nic(t, before.name); now != before {
		t.Fatalf("the NIC had %+v, and has %+v", before, now)
	}
	answers(t, before.address)
}

// bound waits until the first NIC's entry in the pod's annotation is bound and has an address.
func (v vm) bound(t *testing.T, address string) {
	t.Helper()
	eventually(t, func() string {
		// Beside OVN-Kubernetes, as with zones, the annotation has another key.
		annotations := v.pod(t).Annotations
		annotation := cmp.Or(annotations["ovn-dhcp-ipam/pod-networks"], annotations[podnet.Annotation])
		entry, _, err := podnet.EntryIn(annotation, v.namespace+"/"+v.network)
		if err != nil {
			t.Fatal(err)
		}
		for _, prefix := range entry.Addrs {
			if prefix.Addr().String() == address && entry.DHCP.State == podnet.StateBound {
				return ""
			}
		}
		return fmt.Sprintf("the entry is not bound to %s: %s", address, annotation)
	})
}

// restart restarts the VM, and waits until it runs in a new pod.
func (v vm) restart(t *testing.T) {
	t.Helper()
	old := v.pod(t)
	shell(t, "virtctl -n "+v.namespace+" restart "+v.name)
	v.leaves(t, old)
}

// leaves waits until the VM runs in another pod.
func (v vm) leaves(t *testing.T, old corev1.Pod) {
	t.Helper()
	succeeds(t, `[ "$(`+v.kubectl("get pod "+old.Name+" --ignore-not-found -o jsonpath={.status.phase}")+`)" != Running ]`)
	v.pod(t)
	v.running(t)
}

// events returns the reasons of the Events of the VM's current pod.
func (v vm) events(t *testing.T) []string {
	t.Helper()
	return strings.Fields(shell(t, v.kubectl("get events -o jsonpath={.items[*].reason} --field-selector involvedObject.name="+v.pod(t).Name)))
}

// logs adds the VM's state and the guest's console to the output of a test that fails.
func (v vm) logs(t *testing.T) {
	if !t.Failed() {
		return
	}
	out, _ := try(fmt.Sprintf(`set +e
		kubectl -n %[1]s get vmi,vmim -o jsonpath='{range .items[*]}{.status}{"\n"}{end}'
		kubectl -n %[1]s get events --sort-by .lastTimestamp | tail -n 30
		kubectl -n %[1]s get pods -l vm=%[2]s -o jsonpath='{range .items[*]}{.metadata}{"\n"}{end}'
		kubectl -n %[1]s logs -l vm=%[2]s --all-containers --prefix --tail 20`, v.namespace, v.name))
	t.Log(out)
}
