// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// instanceInPhase is an API that has one VirtualMachineInstance.
type instanceInPhase struct {
	API
	phase string
}

func (i instanceInPhase) GetKubeVirtObject(context.Context, string, string, string) (*unstructured.Unstructured, error) {
	return &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{"phase": i.phase}}}, nil
}

func TestAwaitsGuest(t *testing.T) {
	a := state.Attachment{Endpoint: state.Endpoint{VM: "vm1"}}
	for phase, want := range map[string]bool{"Scheduled": true, "Running": false} {
		r := NewReader(instanceInPhase{phase: phase}, "", "")
		if got, err := r.AwaitsGuest(t.Context(), a); got != want || err != nil {
			t.Errorf("AwaitsGuest in phase %s = %v, %v, want %v", phase, got, err, want)
		}
	}
}
