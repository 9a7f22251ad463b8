// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestOKEPExamples applies the ClusterUserDefinedNetwork and the NAD of OKEP-6224, and an unedited copy of that NAD in a second
// namespace. On each of the three, Multus attaches a pod and a virtual machine.
func TestOKEPExamples(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{})
	multus, err := w.installMultus()
	w.must(err)
	examples, err := os.ReadFile("testdata/okep-6224.yaml")
	w.must(err)
	cudn, nad, _ := strings.Cut(string(examples), "\n---\n")
	w.apply(cudn)
	for _, namespace := range []string{"okep", "copy"} {
		w.apply(fmt.Sprintf(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {localnet: "true"}}}`, namespace))
		w.apply(strings.Replace(nad, "metadata:\n", "metadata:\n  namespace: "+namespace+"\n", 1))
	}
	nads := w.api.Dynamic.Resource(kube.ResourceOf(schema.FromAPIVersionAndKind("k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition")))
	w.eventually(func() string {
		if _, err := nads.Namespace("okep").Get(t.Context(), "localnet-dhcp-ipam", metav1.GetOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})

	for i, key := range []string{"okep/localnet-dhcp-ipam", "okep/localnet-dhcp", "copy/localnet-dhcp"} {
		w.testPodOfOKEP(multus, key, fmt.Sprint("web", i))
		w.testVMOfOKEP(multus, key, fmt.Sprint("vm", i))
	}
}

// testPodOfOKEP checks that a pod gets a lease on a NAD, and that its DEL releases the lease although the pod is gone by then.
func (w kubeWorld) testPodOfOKEP(multus *kube.Multus, nad, name string) {
	w.t.Helper()
	namespace, nadName, _ := strings.Cut(nad, "/")
	pod := w.Pod(namespace, name, 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: nadName}
	sandbox, e := w.addThroughMultus(multus, pod, nad)
	w.waitForPinnedPortOn(nad, pod, e)
	w.waitForPing(physicalNetwork, e.Leased().Addr().String())

	w.must(w.Delete("pod", namespace, name))
	w.must(multus.Del(w.t.Context(), sandbox))
	w.eventually(func() string {
		if w.lease(e.MAC.String()) != nil {
			return "the server still has the lease of " + name
		}
		return ""
	})
}

// testVMOfOKEP checks that the ADD of a virtual machine only reports an address, which the guest then leases itself.
func (w kubeWorld) testVMOfOKEP(multus *kube.Multus, nad, name string) {
	w.t.Helper()
	namespace, _, _ := strings.Cut(nad, "/")
	machine := kubevirt.New(namespace, name, nad)
	pod := machine.Start(w.Lab.Nodes[0].Name)
	sandbox, e := w.addThroughMultus(multus, pod, nad)
	ifname := machine.Interface("nic1")
	if addrs := w.runIn(sandbox.ContainerID, "ip", "-4", "-o", "addr", "show", "dev", ifname); addrs != "" {
		w.t.Errorf("the interface of %s has an address, for which KubeVirt would start a DHCP server: %s", pod.Name, addrs)
	}
	guest, err := w.Lab.AddGuest(w.t.Context(), sandbox.ContainerID, ifname, e.MAC, name)
	w.must(err)
	w.must(guest.Start(w.t.Context()))
	w.waitForDHCPEvent(guest, e.Leased(), "bound", 1)
	w.waitForPinnedPortOn(nad, pod, e)
	w.waitForPing(physicalNetwork, e.Leased().Addr().String())
}

// addThroughMultus creates a pod and its sandbox. It returns the pod's entry for a NAD, which must have the fields that the OKEP shows.
func (w kubeWorld) addThroughMultus(multus *kube.Multus, pod *corev1.Pod, nad string) (kube.Sandbox, podnet.Entry) {
	w.t.Helper()
	w.must(w.PutPod(pod))
	netns := w.addNetns(strings.TrimPrefix(pod.Name, "virt-launcher-"))
	sandbox := kube.Sandbox{Pod: pod, ContainerID: netns, Netns: w.Lab.NetnsPath(netns)}
	_, err := multus.Add(w.t.Context(), sandbox)
	w.must(err)
	e, _ := w.entry(pod, nad)
	if !e.Leased().IsValid() || e.IPAMMode != "dhcp" || e.Role != "secondary" {
		w.t.Fatalf("pod %s has this entry for %s: %+v", pod.Name, nad, e)
	}
	if lease := w.lease(e.MAC.String()); lease == nil || lease.Addr != e.Leased().Addr() {
		w.t.Fatalf("pod %s has %s in its annotation, but the server has the lease %+v", pod.Name, e.Leased(), lease)
	}
	return sandbox, e
}
