// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/cache"
)

// allPods lists and watches the pods of the cluster. It decodes only what is kept of a pod, as the list arrives.
//
// client-go's List decodes whole pods, a page at a time. For 5,000 pods of 5 KiB and the controller's GOGC, its pages of 500 add
// 30 MiB to the peak memory instead of 5 MiB, and take six times the processor time. Pages of 100 add 12 MiB, and take eleven
// times as much. With a zone for each node, every node would pay that. A streaming list takes the API server several times as
// long, and older servers have none.
type allPods struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported keeps a reflector from asking for a streaming list.
func (allPods) IsWatchListSemanticsUnSupported() bool { return true }

func (c *Client) allPods(trim func(*corev1.Pod) runtime.Object) allPods {
	core := c.typed.CoreV1().RESTClient()
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		if options.ResourceVersion == "0" {
			options.ResourceVersion = "" // a list that is out of date would remove the ports of new pods
		}
		// With a limit, the server would answer a later list at exactly its resource version, which has expired for a watch.
		options.Limit = 0
		body, err := core.Get().Resource("pods").VersionedParams(&options, scheme.ParameterCodec).
			SetHeader("Accept", runtime.ContentTypeProtobuf).Stream(ctx)
		if err != nil {
			return nil, err
		}
		defer body.Close()
		return readPodList(bufio.NewReaderSize(body, 256<<10), trim)
	}
	watch := cache.NewListWatchFromClient(core, "pods", "", fields.Everything()).WatchFuncWithContext
	return allPods{&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: watch}}
}

// Kubernetes' Protobuf encoding is a prefix and a runtime.Unknown, which has the list in one field.
const (
	protobufPrefix = "k8s\x00"
	unknownRaw     = 2
	listMetadata   = 1
	listItem       = 2
)

// readPodList reads a PodList, and returns the pods for which trim doesn't return nil.
func readPodList(from *bufio.Reader, trim func(*corev1.Pod) runtime.Object) (*metav1.List, error) {
	left, err := skipToList(from)
	if err != nil {
		return nil, fmt.Errorf("read a list of pods: %w", err)
	}
	builder := podListBuilder{list: &metav1.List{}, trim: trim}
	from = bufio.NewReader(left)
	for {
		field, value, err := readField(from)
		if err == io.EOF && left.N == 0 {
			return builder.list, nil
		}
		if err == nil {
			err = builder.addField(field, value)
		}
		if err != nil {
			return nil, fmt.Errorf("read a list of pods: %w", err)
		}
	}
}

// podListBuilder collects the fields of a PodList.
type podListBuilder struct {
	list *metav1.List
	trim func(*corev1.Pod) runtime.Object
	// data and pod are used again for each item. Decoding copies what it takes from data, and what trim returns doesn't
	// point into pod.
	data []byte
	pod  corev1.Pod
}

func (b *podListBuilder) addField(field uint64, value *io.LimitedReader) error {
	const largestPod = 64 << 20
	if value.N > largestPod {
		return fmt.Errorf("field %d has %d bytes", field, value.N)
	}
	b.data = slices.Grow(b.data[:0], int(value.N))[:value.N]
	if _, err := io.ReadFull(value, b.data); err != nil {
		return err
	}
	switch field {
	case listMetadata:
		return b.list.ListMeta.Unmarshal(b.data)
	case listItem:
		if err := decodePod(b.data, &b.pod); err != nil {
			return err
		}
		if kept := b.trim(&b.pod); kept != nil {
			b.list.Items = append(b.list.Items, runtime.RawExtension{Object: kept})
		}
	}
	return nil
}

// skipToList returns the bytes of the list in its envelope.
func skipToList(from *bufio.Reader) (*io.LimitedReader, error) {
	prefix := make([]byte, len(protobufPrefix))
	if _, err := io.ReadFull(from, prefix); err != nil {
		return nil, err
	}
	if string(prefix) != protobufPrefix {
		return nil, errors.New("it is not in Kubernetes' Protobuf encoding")
	}
	for {
		field, value, err := readField(from)
		if err != nil || field == unknownRaw {
			return value, err
		}
		if _, err := io.Copy(io.Discard, value); err != nil {
			return nil, err
		}
	}
}

// readField reads the beginning of a field that has a length, as all in a list and its envelope do. The error is
// io.EOF only if no field begins.
func readField(from *bufio.Reader) (field uint64, value *io.LimitedReader, err error) {
	const hasLength = 2
	tag, err := binary.ReadUvarint(from)
	if err != nil {
		return 0, nil, err
	}
	length, err := binary.ReadUvarint(from)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, nil, err
	}
	if tag&7 != hasLength || int64(length) < 0 {
		return 0, nil, fmt.Errorf("field %d has wire type %d and length %d", tag>>3, tag&7, length)
	}
	return tag >> 3, &io.LimitedReader{R: from, N: int64(length)}, nil
}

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
