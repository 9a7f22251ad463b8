// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
)

// Numbers of fields in Kubernetes' Protobuf encoding of a pod.
const (
	podMetadata            = 1
	podSpec                = 2
	podStatus              = 3
	metadataManagedFields  = 17
	specContainers         = 2
	specInitContainers     = 20
	containerPorts         = 6
	containerRestartPolicy = 24
	specNodeName           = 10
	statusPhase            = 1
)

// decodePod overwrites a pod with those parts of an encoded one that can be kept: its metadata without managed fields,
// its node, its containers' ports and its phase. The rest is most of a pod. Unmarshal adds to what a message has, so it can
// take a single field. The memory of the previous pod's containers is used again.
func decodePod(data []byte, pod *corev1.Pod) error {
	*pod = corev1.Pod{Spec: corev1.PodSpec{Containers: pod.Spec.Containers[:0], InitContainers: pod.Spec.InitContainers[:0]}}
	return eachField(data, func(part protowire.Number, encoded []byte) error {
		if part > podStatus {
			return nil // a field of a later Kubernetes
		}
		return eachSubfield(encoded, func(field protowire.Number, encoded []byte) error {
			switch {
			case part == podMetadata && field != metadataManagedFields:
				return pod.ObjectMeta.Unmarshal(encoded)
			case part == podSpec && field == specNodeName:
				return pod.Spec.Unmarshal(encoded)
			case part == podSpec && field == specContainers:
				return addContainer(&pod.Spec.Containers, encoded)
			case part == podSpec && field == specInitContainers:
				return addContainer(&pod.Spec.InitContainers, encoded)
			case part == podStatus && field == statusPhase:
				return pod.Status.Unmarshal(encoded)
			}
			return nil
		})
	})
}

// addContainer adds an encoded container to a list, with only its ports and the restart policy that marks a sidecar.
func addContainer(list *[]corev1.Container, encoded []byte) error {
	n := len(*list)
	*list = slices.Grow(*list, 1)[:n+1]
	container := &(*list)[n]
	*container = corev1.Container{Ports: container.Ports[:0]}
	return eachSubfield(encoded, func(field protowire.Number, encoded []byte) error {
		if field != containerPorts && field != containerRestartPolicy {
			return nil
		}
		return container.Unmarshal(encoded)
	})
}

// eachSubfield is eachField for the message that is the value of an encoded field.
func eachSubfield(encoded []byte, visit func(field protowire.Number, encoded []byte) error) error {
	_, _, tagLength := protowire.ConsumeTag(encoded)
	message, n := protowire.ConsumeBytes(encoded[tagLength:])
	if n < 0 {
		return protowire.ParseError(n)
	}
	return eachField(message, visit)
}

// eachField calls visit with each field of a Protobuf message. encoded includes the field's tag.
func eachField(message []byte, visit func(field protowire.Number, encoded []byte) error) error {
	for len(message) > 0 {
		field, _, n := protowire.ConsumeField(message)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := visit(field, message[:n]); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}
