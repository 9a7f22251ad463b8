// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// objects stores a site's pods and NADs.
type objects interface {
	// flags returns a daemon's flags for the store.
	flags(id identity) ([]string, error)
	// putPod creates or replaces a pod and returns it as it is stored.
	putPod(pod *corev1.Pod) (*corev1.Pod, error)
	getPod(namespace, name string) (*corev1.Pod, error)
	changePod(namespace, name string, change func(*corev1.Pod)) error
	putNetwork(namespace, name, config string) error
	// remove removes a "pod" or a "nad".
	remove(kind, namespace, name string) error
}

var nadKind = schema.GroupVersionKind{Group: "k8s.cni.cncf.io", Version: "v1", Kind: "NetworkAttachmentDefinition"}

func nadObject(namespace, name, config string) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{
		"metadata": map[string]any{"namespace": namespace, "name": name},
		"spec":     map[string]any{"config": config},
	}}
	u.SetGroupVersionKind(nadKind)
	return u
}

// Network is a NAD.
type Network struct {
	Namespace, Name string
	// Config has the fields of its CNI configuration. Conf adds cniVersion, type and
	// netAttachDefName if they are missing. It leaves out a field whose value is nil.
	Config map[string]any
}

// Conf returns the network's CNI configuration.
func (n Network) Conf() []byte {
	conf := map[string]any{"cniVersion": "1.0.0", "type": "ovn-k8s-cni-overlay", "netAttachDefName": n.Namespace + "/" + n.Name}
	for k, v := range n.Config {
		conf[k] = v
		if v == nil {
			delete(conf, k)
		}
	}
	data, err := json.Marshal(conf)
	if err != nil {
		panic(fmt.Sprintf("network configuration of a test: %v", err))
	}
	return data
}

// LAN returns the network that is joined to the lab's physical network.
func (s *Site) LAN() Network {
	config := map[string]any{
		"name": "lan", "topology": "localnet", "role": "secondary", "physicalNetworkName": s.Lab.Phys.Network,
		"ipam": map[string]any{"type": "dhcp"},
	}
	if s.besideOVNKubernetes() {
		config["type"] = besideType
	}
	if s.Lab.Phys.VLAN != 0 {
		config["vlanID"] = s.Lab.Phys.VLAN
	}
	return Network{Namespace: "default", Name: "lan", Config: config}
}

// Overlay returns a layer2 network in the namespace default, on the lab's overlay. name is that of the NAD too.
func (s *Site) Overlay(name string) Network {
	o := s.Lab.Overlay
	n := s.LAN()
	n.Name = name
	n.Config["name"] = name
	n.Config["topology"] = "layer2"
	n.Config["subnets"] = o.Subnet.String()
	n.Config["ipam"] = map[string]any{"type": "dhcp", "relay": map[string]any{
		"server": o.Server.String(), "address": o.Uplink.String(), "nextHop": s.Lab.Phys.Gateway.String(), "nodes": o.GatewayNames(),
	}}
	return n
}

// Layer3 is like Overlay, but returns a layer3 network with a subnet for each node. It needs lab.Options.Layer3.
func (s *Site) Layer3(name string) Network {
	n := s.Overlay(name)
	n.Config["topology"] = "layer3"
	n.Config["subnets"] = s.Lab.Overlay.Layer3.String()
	subnets := map[string]string{}
	for i, node := range s.Lab.Nodes {
		subnets[node.Name] = lab.NodeSubnet(i).String()
	}
	relay := n.Config["ipam"].(map[string]any)["relay"].(map[string]any)
	relay["address"] = s.Lab.Overlay.Layer3Uplink.String()
	relay["nodeSubnets"] = subnets
	return n
}

// PutNetwork creates or replaces a NAD.
func (s *Site) PutNetwork(n Network) error {
	return s.objects.putNetwork(n.Namespace, n.Name, string(n.Conf()))
}

// Pod returns a pod on the i-th node, for PutPod to create. The Kubernetes API gives it another UID.
func (s *Site) Pod(namespace, name string, i int, uid string) *corev1.Pod {
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(uid)},
		Spec: corev1.PodSpec{
			NodeName:   s.Lab.Nodes[i].Name,
			Containers: []corev1.Container{{Name: "app", Image: "app"}},
		},
	}
}

// PutPod creates or replaces a pod, and sets *pod to what is stored, with its UID.
func (s *Site) PutPod(pod *corev1.Pod) error {
	now, err := s.objects.putPod(pod)
	if err == nil {
		*pod = *now
	}
	return err
}

// GetPod returns a pod as it is now.
func (s *Site) GetPod(namespace, name string) (*corev1.Pod, error) {
	return s.objects.getPod(namespace, name)
}

// ChangePod changes a pod. Concurrent changes by others are not lost.
func (s *Site) ChangePod(namespace, name string, change func(*corev1.Pod)) error {
	return s.objects.changePod(namespace, name, change)
}

// Delete removes an object: kind is "pod" or "nad".
func (s *Site) Delete(kind, namespace, name string) error {
	return s.objects.remove(kind, namespace, name)
}
