// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestTrunkOfMissingNIC checks that a missing NIC is a mistake at a VM's start, but not after the NIC has been unplugged.
func TestTrunkOfMissingNIC(t *testing.T) {
	for phase, isMistake := range map[corev1.PodPhase]bool{corev1.PodPending: true, corev1.PodRunning: false} {
		pod := cnitest.Launcher("pod", 0, "")
		pod.Status.Phase = phase
		pod.Annotations[podnet.SelectionAnnotation] = "dmz"
		pod.Annotations[trunk.Annotation] = `{"gone": ["dmz"]}`
		var nic state.Attachment
		nic.VM = podnet.VMName(pod)
		if vlans, err := requestedVLANs(pod, nic); len(vlans) > 0 || (err != nil) != isMistake {
			t.Errorf("%s: got %v, %v", phase, vlans, err)
		}
	}
}
