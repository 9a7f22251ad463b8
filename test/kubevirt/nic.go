// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubevirt

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	annotationNetworks       = "k8s.v1.cni.cncf.io/networks"
	annotationDefaultNetwork = "v1.multus-cni.io/default-network"
	defaultInterface         = "eth0"
)

// NIC is an interface of a machine, with its Multus network.
type NIC struct {
	Name string
	// NAD is multus.networkName: "name" or "namespace/name".
	NAD string
	// MAC is the optional macAddress.
	MAC string
	// Default is multus.default: the NAD replaces the pod network.
	Default bool
	// PluginNAD is the NAD of the NIC's binding plugin, if that has one.
	PluginNAD string
}

// NIC returns the NIC of a name, for a test to change. It panics if there is none.
func (m *Machine) NIC(name string) *NIC {
	return &m.NICs[m.index(name)]
}

// Unplug removes a NIC, as state: absent does. Select applies that to a running pod.
func (m *Machine) Unplug(name string) {
	i := m.index(name)
	m.NICs = slices.Concat(m.NICs[:i], m.NICs[i+1:])
}

func (m *Machine) index(name string) int {
	i := slices.IndexFunc(m.NICs, func(nic NIC) bool { return nic.Name == name })
	if i < 0 {
		panic(fmt.Sprintf("machine %s has no NIC %q", m.Name, name))
	}
	return i
}

// Interface returns the name of the pod's interface for a NIC (network/namescheme).
func (m *Machine) Interface(name string) string {
	if m.NIC(name).Default {
		return defaultInterface
	}
	if !m.OrdinalNames {
		return HashedInterface(name)
	}
	ordinal := 1
	for _, earlier := range m.NICs[:m.index(name)] {
		if !earlier.Default {
			ordinal++
		}
	}
	return fmt.Sprint("net", ordinal)
}

// HashedInterface returns the name that present releases give to the pod's interface for a secondary NIC.
func HashedInterface(nic string) string {
	return "pod" + fmt.Sprintf("%x", sha256.Sum256([]byte(nic)))[:11]
}

// Element is a network selection element, with the fields that KubeVirt writes.
type Element struct {
	Name      string            `json:"name"`
	Namespace string            `json:"namespace"`
	MAC       string            `json:"mac,omitempty"`
	Interface string            `json:"interface,omitempty"`
	CNIArgs   map[string]string `json:"cni-args,omitempty"`
}

func elementFor(nad, podNamespace string) Element {
	if namespace, name, ok := strings.Cut(nad, "/"); ok {
		return Element{Namespace: namespace, Name: name}
	}
	return Element{Namespace: podNamespace, Name: nad}
}

// Select writes the machine's present networks into a pod's annotations (network/multus/annotation.go,
// network/pod/annotations/generator.go). KubeVirt does that to a running pod when a NIC is plugged or unplugged,
// before the migration that attaches or detaches it.
func (m *Machine) Select(pod *corev1.Pod) {
	var elements []Element
	for _, nic := range m.NICs {
		if nic.Default {
			pod.Annotations[annotationDefaultNetwork] = nic.NAD
		} else {
			element := elementFor(nic.NAD, m.Namespace)
			element.Interface = m.Interface(nic.Name)
			element.MAC = nic.MAC
			elements = append(elements, element)
		}
		if nic.PluginNAD != "" {
			element := elementFor(nic.PluginNAD, m.Namespace)
			element.CNIArgs = map[string]string{"logicNetworkName": nic.Name}
			elements = append(elements, element)
		}
	}
	if len(elements) == 0 {
		delete(pod.Annotations, annotationNetworks)
		return
	}
	data, _ := json.Marshal(elements) // strings can't fail
	pod.Annotations[annotationNetworks] = string(data)
}

// Attachments returns what Multus attaches a launcher pod to for its NICs, in Multus' order. It returns nil for
// a pod that no Machine has rendered.
func Attachments(pod *corev1.Pod) []Element {
	if pod.Labels["kubevirt.io/created-by"] == "" {
		return nil
	}
	var elements []Element
	if json.Unmarshal([]byte(pod.Annotations[annotationNetworks]), &elements) != nil {
		elements = nil
	}
	if nad, ok := pod.Annotations[annotationDefaultNetwork]; ok {
		element := elementFor(nad, "kube-system") // Multus' multusNamespace
		element.Interface = defaultInterface
		elements = slices.Insert(elements, 0, element)
	}
	return slices.DeleteFunc(elements, func(e Element) bool { return e.Interface == "" })
}
