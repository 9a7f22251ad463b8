// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package inspection

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// TestBindingIsCheckedAfterArrival checks that KubeVirt may take any time to connect the NICs of a migration's target.
func TestBindingIsCheckedAfterArrival(t *testing.T) {
	records := cnitest.NewStore(t)
	pod := kubevirt.New("ns", "vm", "lan").Target("node1", "node2")
	pod.Status.Phase = corev1.PodRunning
	a := state.Attachment{State: state.Live, ContainerID: "c", IfName: "pod1", Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID}
	a.VM = "vm"
	if err := records.Put(a.Key(), a); err != nil {
		t.Fatal(err)
	}
	reader := podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, "")
	pods := podapi.NewWriter(reader, records, time.Time.UTC, nil, slog.New(slog.DiscardHandler))
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		binding := (&Inspector{Attachments: records, Pods: pods}).BindingCheck()
		binding.Run = reconcile.Once(func(context.Context, state.Attachment) error {
			runs.Add(1)
			return nil
		})
		checks := checktest.Run(t, records, binding)
		checksAfterUpdate := func() int32 {
			checks.OnPodUpdate(pod)
			time.Sleep(2 * bindingTimeout)
			return runs.Load()
		}
		if n := checksAfterUpdate(); n != 0 {
			t.Errorf("%d checks are due before the arrival", n)
		}
		kubevirt.MarkTargetReady(pod)
		if n := checksAfterUpdate(); n != 1 {
			t.Errorf("%d checks are due after the arrival, want 1", n)
		}
	})
}
