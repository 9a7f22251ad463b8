// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// population is a large cluster's objects in a real API server. Its nodes and pods exist only there.
type population struct {
	plane *kube.ControlPlane
	// Each network has a namespace of the same name.
	nodes, networks int
	// template is what all pods are like, as the API server has completed it.
	template *corev1.Pod
	// attached and others count the pods with and without an attachment to one of the networks.
	attached, others int
	// groupOf returns the label "group" of the i-th attached pod. Without it, pods have no such label.
	groupOf func(i int) string
	// hasVMs means that each attached pod runs a virtual machine.
	hasVMs bool
	// isLayer3 means that each address is in the subnet of its pod's node.
	isLayer3 bool
}

// populate creates nodes and networks. Pods will be like the one given.
func populate(ctx context.Context, plane *kube.ControlPlane, nodes, networks int, like *corev1.Pod) (*population, error) {
	p := &population{plane: plane, nodes: nodes, networks: networks}
	for i := range nodes {
		simulated := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: p.node(i), Annotations: map[string]string{"k8s.ovn.org/node-id": fmt.Sprint(i + 2)}}}
		if _, err := plane.Client.CoreV1().Nodes().Create(ctx, simulated, metav1.CreateOptions{}); err != nil {
			return nil, err
		}
	}
	for i := range networks {
		if err := p.createNetwork(ctx, i); err != nil {
			return nil, err
		}
	}
	var err error
	p.template, err = plane.Client.CoreV1().Pods(namespace).Create(ctx, like, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// node, tenant and port name the node, the namespace and the logical port of the i-th pod.
func (p *population) node(i int) string   { return fmt.Sprintf("worker-%d", i%p.nodes) }
func (p *population) tenant(i int) string { return fmt.Sprintf("tenant%d", i/p.nodes%p.networks) }
func (p *population) port(i int) string {
	return podnet.PortName(p.tenant(i)+"/"+network, p.tenant(i), p.podName(i))
}

// vlan returns the VLAN of the i-th pod's network.
func (p *population) vlan(i int) int { return 100 + i/p.nodes%p.networks }

// podName returns the name of the i-th attached pod.
func (p *population) podName(i int) string {
	if p.hasVMs {
		return "virt-launcher-" + vmName(i) + "-x7k2p"
	}
	return attachmentOf(i).pod
}

func (p *population) createNetwork(ctx context.Context, i int) error {
	tenant := p.tenant(i * p.nodes)
	created := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: tenant}}
	if _, err := p.plane.Client.CoreV1().Namespaces().Create(ctx, created, metav1.CreateOptions{}); err != nil {
		return err
	}
	return createNAD(ctx, p.plane, p.network(i))
}

func (p *population) network(i int) site.Network {
	tenant := p.tenant(i * p.nodes)
	return site.Network{Namespace: tenant, Name: network, Config: map[string]any{
		"name": tenant, "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", "vlanID": p.vlan(i * p.nodes),
		"ipam": map[string]any{"type": "dhcp"},
	}}
}

// changeToOverlays changes the topology of all networks. Each keeps its VLAN as the uplink.
func (p *population) changeToOverlays(ctx context.Context, topology string) error {
	nads := p.plane.Dynamic.Resource(schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"})
	relay := podnet.Relay{Server: "192.0.2.2", Address: "192.0.2.50/24", NextHop: "192.0.2.1", Nodes: []string{p.node(0)}}
	p.isLayer3 = topology == podnet.TopologyLayer3
	if p.isLayer3 {
		relay.NodeSubnets = p.nodeSubnets()
	}
	for i := range p.networks {
		n := p.network(i)
		n.Config["topology"] = topology
		n.Config["subnets"] = "10.0.0.0/8"
		n.Config["ipam"] = map[string]any{"type": "dhcp", "relay": relay}
		if err := errors.Join(nads.Namespace(n.Namespace).Delete(ctx, n.Name, metav1.DeleteOptions{}), createNAD(ctx, p.plane, n)); err != nil {
			return err
		}
	}
	return nil
}

// nodeSubnets returns those of a layer3 network. The first node's also has the addresses of simulation.change.
func (p *population) nodeSubnets() map[string]string {
	subnets := map[string]string{p.node(0): "10.200.0.0/16"}
	for i := 1; i < p.nodes; i++ {
		subnets[p.node(i)] = p.nodeAddress(i, 0) + "/24"
	}
	return subnets
}

// nodeAddress returns an address of the layer3 subnet of the i-th pod's node.
func (p *population) nodeAddress(i, host int) string {
	node := i % p.nodes
	if node == 0 {
		return fmt.Sprint("10.200.255.", host)
	}
	return fmt.Sprintf("10.%d.%d.%d", node/256, node%256, host)
}

// attachment returns that of the i-th pod.
func (p *population) attachment(i int) attachment {
	a := attachmentOf(i)
	if p.isLayer3 {
		a.addr = p.nodeAddress(i, 2+i/p.nodes)
	}
	return a
}

// grow adds pods until there are so many with and without an attachment.
func (p *population) grow(ctx context.Context, attached, others int) error {
	const batch = 2000
	for p.attached < attached || p.others < others {
		var pods []*corev1.Pod
		for ; p.attached < attached && len(pods) < batch; p.attached++ {
			pods = append(pods, p.attachedPod(p.attached))
		}
		for ; p.others < others && len(pods) < batch; p.others++ {
			pods = append(pods, p.otherPod(p.others))
		}
		if err := p.plane.SeedPods(ctx, pods); err != nil {
			return err
		}
	}
	return nil
}

func (p *population) pod(i int, name string) *corev1.Pod {
	pod := p.template.DeepCopy()
	pod.Namespace = p.tenant(i)
	pod.Name = name
	pod.UID = types.UID(uuid.NewString())
	pod.Spec.NodeName = p.node(i)
	return pod
}

func (p *population) attachedPod(i int) *corev1.Pod {
	a := p.attachment(i)
	pod := p.pod(i, p.podName(i))
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podnet.SelectionAnnotation, network)
	if p.hasVMs {
		makeLauncher(pod, i)
	}
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, annotation, p.leased(i, a))
	if p.groupOf != nil {
		pod.Labels[group] = p.groupOf(i)
	}
	return pod
}

// otherPod returns a pod that has only OVN-Kubernetes' default network.
func (p *population) otherPod(i int) *corev1.Pod {
	a := attachmentOf(i)
	pod := p.pod(i, "other-"+a.pod)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, annotation, fmt.Sprintf(
		`{"default":{"ip_addresses":["%[1]s/24"],"mac_address":%[2]q,"gateway_ips":["10.244.0.1"],"routes":[`+
			`{"dest":"10.244.0.0/16","nextHop":"10.244.0.1"},{"dest":"10.96.0.0/16","nextHop":"10.244.0.1"},`+
			`{"dest":"100.64.0.0/16","nextHop":"10.244.0.1"}],"ip_address":"%[1]s/24","gateway_ip":"10.244.0.1","role":"primary"}}`, a.addr, a.mac))
	return pod
}

// leased returns the annotation of the i-th pod, as a node daemon writes it.
func (p *population) leased(i int, a attachment) string {
	if p.hasVMs {
		return p.leasedToGuest(i, a, podnet.StateBound, 0)
	}
	return fmt.Sprintf(`{"%s/%s":{"ip_addresses":["%[3]s/8"],"mac_address":%[4]q,"gateway_ips":["10.255.255.254"],`+
		`"ip_address":"%[3]s/8","gateway_ip":"10.255.255.254","role":"secondary","ipam_mode":"dhcp",`+
		`"dhcp":{"state":"bound","expires":"2100-01-01T00:00:00Z","server":"10.255.255.253"}}}`, p.tenant(i), network, a.addr, a.mac)
}

// readdress writes another address into the annotation of the i-th pod.
func (p *population) readdress(ctx context.Context, i int, a attachment) error {
	return p.annotate(ctx, i, p.leased(i, a))
}

// annotate replaces the annotation of the i-th pod.
func (p *population) annotate(ctx context.Context, i int, value string) error {
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, annotation, value)
	_, err := p.plane.Client.CoreV1().Pods(p.tenant(i)).Patch(ctx, p.podName(i), types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// smallPod returns a pod with no more than is required, and a label.
func smallPod() *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "template", Labels: map[string]string{"app": "web"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "none"}}},
	}
}

// applicationPod returns a pod like that of a Deployment.
func applicationPod() *corev1.Pod {
	pod := smallPod()
	pod.Labels = map[string]string{
		"app.kubernetes.io/name":      "web",
		"app.kubernetes.io/instance":  "web-production",
		"app.kubernetes.io/component": "frontend",
		"pod-template-hash":           "7d9c6b5f48",
	}
	pod.Annotations = map[string]string{
		"k8s.v1.cni.cncf.io/network-status": `[{"name":"ovn-kubernetes","interface":"eth0","ips":["10.244.0.5"],"mac":"0a:58:0a:f4:00:05","default":true,"dns":{}}]`,
		"prometheus.io/scrape":              "true",
	}
	pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "web-7d9c6b5f48", UID: types.UID(uuid.NewString()), Controller: new(true)}}
	container := &pod.Spec.Containers[0]
	container.Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m"), corev1.ResourceMemory: resource.MustParse("128Mi")}
	for i := range 20 {
		container.Env = append(container.Env, corev1.EnvVar{Name: fmt.Sprint("WEB_SETTING_", i), Value: uuid.NewString()})
	}
	for _, name := range []string{"configuration", "certificates", "cache"} {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name})
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/var/lib/web/" + name})
	}
	return pod
}
