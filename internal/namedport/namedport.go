// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package namedport reads the ports to which a pod's containers give names, and stores them in little memory.
package namedport

import (
	"cmp"
	"encoding/binary"
	"math"
	"unique"

	corev1 "k8s.io/api/core/v1"
)

// Key identifies a port within a pod.
type Key struct {
	Protocol corev1.Protocol
	Name     string
}

// List holds the named ports of a pod. It has the size of a pointer, and pods with the same ports share the rest. Two
// Lists are == if they have the same ports in the same order. The zero List is empty.
type List struct {
	// encoded has a header for each port, followed by the port's protocol and name.
	encoded unique.Handle[string]
}

// headerLength is two bytes for the number, and one each for the lengths of the protocol and the name.
const headerLength = 4

// Of returns the named ports of a pod's containers, and then those of its sidecars.
func Of(pod *corev1.Pod) List {
	encoded := make([]byte, 0, 128)
	for i := range pod.Spec.Containers {
		encoded = appendPorts(encoded, pod.Spec.Containers[i].Ports)
	}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			encoded = appendPorts(encoded, c.Ports)
		}
	}
	if len(encoded) == 0 {
		return List{}
	}
	return List{unique.Make(string(encoded))}
}

func appendPorts(encoded []byte, ports []corev1.ContainerPort) []byte {
	for _, p := range ports {
		if p.Name == "" || !fitsHeader(p) {
			continue
		}
		protocol := cmp.Or(p.Protocol, corev1.ProtocolTCP)
		encoded = binary.BigEndian.AppendUint16(encoded, uint16(p.ContainerPort))
		encoded = append(encoded, byte(len(protocol)), byte(len(p.Name)))
		encoded = append(encoded, protocol...)
		encoded = append(encoded, p.Name...)
	}
	return encoded
}

// fitsHeader is true for every port that the Kubernetes API accepts.
func fitsHeader(p corev1.ContainerPort) bool {
	return p.ContainerPort > 0 && p.ContainerPort <= math.MaxUint16 && max(len(p.Name), len(p.Protocol)) <= math.MaxUint8
}

// all yields each port and its number.
func (l List) all(yield func(Key, int) bool) {
	if l == (List{}) {
		return
	}
	for rest := l.encoded.Value(); rest != ""; {
		nameAt := headerLength + int(rest[2])
		end := nameAt + int(rest[3])
		key := Key{corev1.Protocol(rest[headerLength:nameAt]), rest[nameAt:end]}
		if !yield(key, int(binary.BigEndian.Uint16([]byte(rest[:2])))) {
			return
		}
		rest = rest[end:]
	}
}

// Index finds the ports of a List. It reads the List only once, when it is first asked, because a policy can have thousands of
// names and a pod thousands of ports. It is not safe for concurrent use.
type Index struct {
	list    List
	numbers map[Key]int
}

// Index returns an Index of the ports.
func (l List) Index() *Index { return &Index{list: l} }

// Number returns the number of a port. If several containers declare it, the first one counts, as it does for a Service.
func (x *Index) Number(port Key) (number int, ok bool) {
	if x.numbers == nil {
		x.numbers = map[Key]int{}
		for key, number := range x.list.all {
			x.numbers[key] = cmp.Or(x.numbers[key], number)
		}
	}
	number, ok = x.numbers[port]
	return number, ok
}

// Containers returns the containers of a trimmed pod: one that has all the ports, or none if the List is empty.
func (l List) Containers() []corev1.Container {
	if l == (List{}) {
		return nil
	}
	ports := make([]corev1.ContainerPort, 0, 2)
	for key, number := range l.all {
		ports = append(ports, corev1.ContainerPort{Name: key.Name, Protocol: key.Protocol, ContainerPort: int32(number)})
	}
	return []corev1.Container{{Ports: ports}}
}
