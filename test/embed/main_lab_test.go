// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

const denyIngress = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: default, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
spec: {podSelector: {}, ingress: []}`

const markAll = `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: default, name: mark}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}
  priority: 1
  egress: [{dscp: 10}]`

// TestEmbedded runs the program, with its typed informers, on a real API server and OVN.
func TestEmbedded(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	node := startOVNKubeNode(c)
	web := sandbox{c.createPod(metav1.ObjectMeta{Name: "web"}), "web"}
	addr := node.add(web)
	c.checkPinned(web, addr)
	reachable := func() bool { return c.lab.InPhys(t.Context(), "ping", "-c1", "-W1", addr.String()).Run() == nil }
	await(t, "reachable without a policy", true, reachable)

	policies := c.create("multi-networkpolicies", denyIngress)
	c.awaitReady(policies, "deny")
	c.nbctl("--wait=hv", "sync")
	await(t, "reachable with the policy", false, reachable)
	await(t, "gateway answers the isolated pod", true, func() bool { return c.reachesGateway(web, addr) })

	// The policy's Go type has no status. The source has to find its condition all the same, and not write it again.
	const path = "/apis/k8s.cni.cncf.io/v1beta1/namespaces/default/multi-networkpolicies/deny"
	await(t, "policy read again after the write", true, func() bool { return c.requestCount("GET "+path) >= 2 })
	// The host has no informer for QoS. Conditions are written in turn, so the policy's is done after this one.
	c.awaitReady(c.create("networkqoses", markAll), "mark")
	if got := c.requestCount("PATCH " + path + "/status"); got != 1 {
		t.Errorf("the policy's condition was written %d times, want 1", got)
	}
	if got := c.nbctl("--bare", "--columns=action", "list", "QoS"); got != "dscp=10" {
		t.Errorf("action of QoS = %q, want dscp=10", got)
	}
	_, err := policies.Patch(t.Context(), "deny", types.MergePatchType, []byte(`{"status":{"conditions":null}}`), metav1.PatchOptions{}, "status")
	c.must(err)
	c.awaitReady(policies, "deny")
	c.must(policies.Delete(t.Context(), "deny", metav1.DeleteOptions{}))
	await(t, "reachable after the policy", true, reachable)

	c.createNAD("wrong", `{"type":"dhcp","priority":-1}`)
	c.awaitEvent("involvedObject.apiVersion=k8s.cni.cncf.io/v1,involvedObject.name=wrong,reason=InvalidNetworkConfig", "ipam.priority")
	machine := kubevirt.New("default", "db")
	machine.Annotations = map[string]string{podNetworks: "{"}
	c.createPod(machine.Start("").ObjectMeta)
	c.awaitEvent("involvedObject.kind=VirtualMachineInstance,involvedObject.name=db,involvedObject.uid="+string(machine.UID), podNetworks)

	node.del(web)
	node.plug(sandbox{web.pod, "again"})
	await(t, "annotation has the former address", true, func() bool {
		pod, err := c.api.Client.CoreV1().Pods("default").Get(t.Context(), "web", metav1.GetOptions{})
		c.must(err)
		return strings.Contains(pod.Annotations[podNetworks], fmt.Sprintf(`"former":%q`, addr))
	})
}

func (c *cluster) awaitReady(client dynamic.ResourceInterface, name string) {
	c.t.Helper()
	await(c.t, "condition of "+name, true, func() bool {
		u, err := client.Get(c.t.Context(), name, metav1.GetOptions{})
		c.must(err)
		var object struct {
			Status struct {
				Conditions []metav1.Condition `json:"conditions"`
			} `json:"status"`
		}
		c.must(runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, &object))
		return meta.IsStatusConditionTrue(object.Status.Conditions, "Ready-In-Zone-global")
	})
}

func (c *cluster) awaitEvent(selector, message string) {
	c.t.Helper()
	await(c.t, "Event with "+selector, true, func() bool {
		events, err := c.api.Client.CoreV1().Events("default").List(c.t.Context(), metav1.ListOptions{FieldSelector: selector})
		c.must(err)
		return slices.ContainsFunc(events.Items, func(e corev1.Event) bool { return strings.Contains(e.Message, message) })
	})
}
