// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestClusterUserDefinedNetwork declares a network by a ClusterUserDefinedNetwork, and covers
// what OVN-Kubernetes' own tests of the DHCP mode cover. The daemons have only the rights
// that the product's manifest gives them.
func TestClusterUserDefinedNetwork(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.declareNetwork("office")
	w.testAnnotationMatchesGuest()
	w.testNetworkStatus()
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	client := w.attachMember("default", "client", 1, map[string]string{"app": "other"})
	w.testPolicyFollowsLabel(web, client)
	w.testQoSFollowsLabel(web, client)
}

// testAnnotationMatchesGuest checks that the annotation has the address that a virtual machine's guest gets.
func (w kubeWorld) testAnnotationMatchesGuest() {
	w.t.Helper()
	v := w.newVM("vm1", 0)
	w.waitForDHCPEvent(w.startGuest(v), v.addr, "bound", 1)
	if e, _ := w.entry(v.pod, "default/lan"); len(e.Addrs) != 1 || e.Addrs[0] != v.addr {
		w.t.Errorf("the guest has %v, the annotation says %v", v.addr, e.Addrs)
	}
}

// testPolicyFollowsLabel changes the label by which a policy lets a pod in. The policy must follow.
func (w kubeWorld) testPolicyFollowsLabel(web, client *member) {
	w.t.Helper()
	stations := map[string]*station{"web": web.station, "client": client.station}
	w.apply(policyYAML("p", "{podSelector: {matchLabels: {app: web}}, ingress: [{from: [{podSelector: {matchLabels: {app: client}}}]}]}"))
	w.waitForTraffic("another label", stations, map[string]bool{"client>web tcp/80": false, "web>client tcp/80": true})
	w.setAppLabel(client, "client")
	w.waitForTraffic("the label that is let in", stations, map[string]bool{"client>web tcp/80": true})
	w.setAppLabel(client, "other")
	w.waitForTraffic("another label again", stations, map[string]bool{"client>web tcp/80": false})
}

// setAppLabel changes the label app of a pod.
func (w kubeWorld) setAppLabel(m *member, app string) {
	w.t.Helper()
	patch := fmt.Appendf(nil, `{"metadata":{"labels":{"app":%q}}}`, app)
	_, err := w.api.Client.CoreV1().Pods(m.pod.Namespace).Patch(w.t.Context(), m.pod.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	w.must(err)
}

// testQoSFollowsLabel changes the label by which a NetworkQoS selects the network. The packets' DSCP must follow.
func (w kubeWorld) testQoSFollowsLabel(web, client *member) {
	w.t.Helper()
	w.apply("{apiVersion: k8s.ovn.org/v1alpha1, kind: NetworkQoS, metadata: {namespace: default, name: q}, spec: {priority: 1, " +
		"podSelector: {matchLabels: {app: web}}, networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, " +
		"clusterUserDefinedNetworkSelector: {networkSelector: {matchLabels: {use: office}}}}], egress: [{dscp: 20}]}}")
	const dscp20 = 20 << 2
	for _, step := range []struct {
		use string
		tos byte
	}{{"office", dscp20}, {"yard", 0}, {"office", dscp20}} {
		w.declareNetwork(step.use)
		w.eventually(func() string { return w.probeTOS(web.station, client.station, step.tos) })
	}
}

// declareNetwork replaces the hand-made network with a ClusterUserDefinedNetwork that
// has a label, and waits for its NAD.
func (w kubeWorld) declareNetwork(use string) {
	w.t.Helper()
	vlan := ""
	if w.Lab.Phys.VLAN != 0 {
		vlan = fmt.Sprintf(", vlan: {mode: Access, access: {id: %d}}", w.Lab.Phys.VLAN)
	}
	w.apply(fmt.Sprintf("{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: lan, labels: {use: %s}}, "+
		"spec: {namespaceSelector: {}, network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: %s, ipam: {mode: DHCP}%s}}}}", use, w.Lab.Phys.Network, vlan))
	w.eventually(func() string {
		nad, err := w.nads().Get(w.t.Context(), "lan", metav1.GetOptions{})
		if err != nil {
			return fmt.Sprintf("NAD of the network: %v", err)
		}
		if len(nad.GetOwnerReferences()) == 0 {
			w.must(w.Delete("nad", "default", "lan"))
			return "the hand-made NAD is there"
		}
		config, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
		clear(w.lan.Config)
		w.must(json.Unmarshal([]byte(config), &w.lan.Config))
		if nad.GetLabels()["use"] != use {
			return fmt.Sprintf("labels of the NAD: %v", nad.GetLabels())
		}
		return ""
	})
}

// testNetworkStatus has Multus attach a pod, and then another one of the same name.
func (w kubeWorld) testNetworkStatus() {
	multus, err := w.installMultus()
	w.must(err)
	for _, name := range []string{"first", "again"} {
		pod := w.Pod("default", "app", 0, "")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
		w.must(w.PutPod(pod))
		netns := w.addNetns(name)
		sandbox := kube.Sandbox{Pod: pod, ContainerID: name, Netns: w.Lab.NetnsPath(netns)}
		if _, err := multus.Add(w.t.Context(), sandbox); err != nil {
			w.t.Fatal(err)
		}
		e, _ := w.entry(pod, "default/lan")
		if len(e.Addrs) != 1 {
			w.t.Fatalf("annotation entry: %+v", e)
		}
		if got, want := w.statusOf(pod, "net1"), e.Addrs[0].Addr().String(); got != want {
			w.t.Errorf("network-status: %q, annotation: %s", got, want)
		}
		w.assertPing(netns, "-I", "net1", w.Lab.Phys.Gateway.String())
		w.must(multus.Del(w.t.Context(), sandbox))
		w.must(w.Delete("pod", "default", "app"))
	}
}

// statusOf returns the addresses of an interface in the network-status that Multus has written.
func (w kubeWorld) statusOf(pod *corev1.Pod, ifname string) string {
	w.t.Helper()
	now, err := w.GetPod(pod.Namespace, pod.Name)
	w.must(err)
	var status []struct {
		Interface string
		IPs       []string
	}
	w.must(json.Unmarshal([]byte(now.Annotations["k8s.v1.cni.cncf.io/network-status"]), &status))
	for _, s := range status {
		if s.Interface == ifname {
			return strings.Join(s.IPs, " ")
		}
	}
	return ""
}
