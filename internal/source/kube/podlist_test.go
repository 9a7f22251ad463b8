// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bufio"
	"bytes"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/randfill"
)

// encodedPods returns a page of a list as the API server sends it, and the length of what follows the list.
func encodedPods(t testing.TB) (data []byte, trailer int) {
	list := &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: "7", Continue: "next"}}
	for _, name := range []string{"a", "skipped", "b"} {
		list.Items = append(list.Items, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{NodeName: "node-" + name}})
	}
	encoder := scheme.Codecs.EncoderForVersion(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), corev1.SchemeGroupVersion)
	data, err := runtime.Encode(encoder, list)
	if err != nil {
		t.Fatal(err)
	}
	return data, 4 // the empty contentEncoding and contentType
}

func readPods(data []byte) (*metav1.List, error) {
	return readPodList(bufio.NewReader(bytes.NewReader(data)), func(pod *corev1.Pod) runtime.Object {
		if pod.Name == "skipped" {
			return nil
		}
		return keep(pod, anyAnnotation)
	})
}

func TestReadPodList(t *testing.T) {
	data, _ := encodedPods(t)
	list, err := readPods(data)
	if err != nil {
		t.Fatal(err)
	}
	if list.ResourceVersion != "7" || list.Continue != "next" || len(list.Items) != 2 {
		t.Fatalf("the list is %+v", list)
	}
	if pod := list.Items[1].Object.(*keptPod); pod.name != "b" || pod.node != "node-b" {
		t.Errorf("the last pod is %+v", pod)
	}
}

// TestDecodePod checks that a pod of a list keeps as much as one of a watch, whatever pod was decoded before it.
func TestDecodePod(t *testing.T) {
	validPort := func(p *corev1.ContainerPort, c randfill.Continue) {
		c.FillNoCustom(p)
		p.ContainerPort = 1 + c.Int31n(65535)
	}
	sidecar := func(p *corev1.ContainerRestartPolicy, c randfill.Continue) {
		if c.Bool() {
			*p = corev1.ContainerRestartPolicyAlways
		}
	}
	var decoded corev1.Pod
	for seed := range int64(50) {
		var random, whole corev1.Pod
		randfill.NewWithSeed(seed).NumElements(0, 2).Funcs(validPort, sidecar).Fill(&random)
		data, err := random.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(whole.Unmarshal(data), decodePod(data, &decoded)); err != nil {
			t.Fatal(err)
		}
		clear(data)
		if diff := cmp.Diff(keep(&whole, anyAnnotation).pod(), keep(&decoded, anyAnnotation).pod()); diff != "" {
			t.Fatalf("seed %d (-whole +decoded):\n%s", seed, diff)
		}
	}
}

// TestReadCutPodList checks that no beginning of a list passes for the list: the missing pods would lose their ports.
func TestReadCutPodList(t *testing.T) {
	data, trailer := encodedPods(t)
	for n := range len(data) - trailer {
		if list, err := readPods(data[:n]); err == nil {
			t.Fatalf("%d of %d bytes are a list of %d pods", n, len(data), len(list.Items))
		}
	}
}

func FuzzPodList(f *testing.F) {
	data, _ := encodedPods(f)
	f.Add(data)
	f.Add([]byte(`{"kind":"PodList"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if list, err := readPods(data); (list == nil) == (err == nil) {
			t.Errorf("list %v, error %v", list, err)
		}
	})
}
