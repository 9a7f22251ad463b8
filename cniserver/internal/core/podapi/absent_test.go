// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// TestGuestIsAbsentAtADD checks what an ADD finds out about a NIC that no other pod has.
func TestGuestIsAbsentAtADD(t *testing.T) {
	m := kubevirt.New("ns", "vm", "lan")
	in := func(phase corev1.PodPhase, pod *corev1.Pod, marks ...func(*corev1.Pod)) *corev1.Pod {
		pod.Status.Phase = phase
		for _, mark := range marks {
			mark(pod)
		}
		return pod
	}
	for name, test := range map[string]struct {
		pod    *corev1.Pod
		absent bool
	}{
		"starting":         {in(corev1.PodPending, m.Start("n1")), true},
		"running":          {in(corev1.PodRunning, m.Start("n1")), false},
		"running target":   {in(corev1.PodRunning, m.Target("n1", "n2")), true},
		"running receiver": {in(corev1.PodRunning, m.Target("", "n2"), kubevirt.MarkScheduled), true},
		"arrived":          {in(corev1.PodRunning, m.Target("n1", "n2"), kubevirt.MarkTargetReady), false},
	} {
		r := NewReader(cnitest.Pods{test.pod}, podnet.Annotation, "")
		g, err := r.FindGuest(t.Context(), test.pod, m.Interface("nic1"), podnet.Request{NADKey: "ns/lan"}, &podnet.NetConf{NADName: "ns/lan"})
		if err != nil || g.Absent != test.absent {
			t.Errorf("%s: Absent is %v, error %v", name, g.Absent, err)
		}
	}
}
