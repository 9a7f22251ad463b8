// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
)

// annotatedVM is an API with one pod and its VirtualMachineInstance, which have these values of sitesurvey.SkipAnnotation.
type annotatedVM struct {
	API
	onPod, onInstance string
}

func (v annotatedVM) GetPod(context.Context, string, string) (*corev1.Pod, error) {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{sitesurvey.SkipAnnotation: v.onPod}}}, nil
}

func (v annotatedVM) GetKubeVirtObject(context.Context, string, string, string) (*unstructured.Unstructured, error) {
	instance := &unstructured.Unstructured{}
	instance.SetAnnotations(map[string]string{sitesurvey.SkipAnnotation: v.onInstance})
	return instance, nil
}

func TestSkipsMigrationCheck(t *testing.T) {
	for vm, want := range map[annotatedVM]struct{ skips, isInvalid bool }{
		{}:                                 {},
		{onPod: "false"}:                   {},
		{onPod: "true"}:                    {skips: true},
		{onPod: "yes", onInstance: "true"}: {skips: true},
		{onInstance: "yes"}:                {isInvalid: true},
	} {
		skips, err := NewReader(vm, "", "").SkipsMigrationCheck(t.Context(), state.Attachment{Endpoint: state.Endpoint{VM: "db"}})
		if skips != want.skips || (err != nil) != want.isInvalid {
			t.Errorf("%+v: got %v, %v, want %+v", vm, skips, err, want)
		}
	}
}
