// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestMissingDevice has a NAD that names a device plugin's resource. Multus passes no deviceID for a pod that doesn't
// request it, such as that of a VM on KubeVirt 1.9 without the network resources injector.
func TestMissingDevice(t *testing.T) {
	t.Parallel()
	o := site.Options{NodeArgs: []string{representor, "--pod-resources="}, ControllerArgs: []string{"--leader-elect-lease-duration", "5m"}}
	addAPI(t, &o)
	n := newNICIn(t, o)
	w := kubeWorld{n.w, n.w.controlPlane}
	nameResource := func(name string) {
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {"k8s.v1.cni.cncf.io/resourceName": %q}}}`, name)
		_, err := w.nads().Patch(t.Context(), "lan", types.MergePatchType, patch, metav1.PatchOptions{})
		w.must(err)
	}
	nameResource("ovn-dhcp-ipam.io/physnet.untagged")
	scheduled := w.attachMember("default", "scheduled", 0, nil)
	nameResource("example.com/sriov")
	served, netns := w.newPod("served", 0)
	w.callCNI(0, n.addCall(served, netns))

	forgetful := w.attachMember("default", "forgetful", 0, nil)
	w.waitForPodEvent(forgetful.pod, podevent.DeviceNotAllocated, `no device of the resource "example.com/sriov" came with it: request one`)
	w.waitForReachable(forgetful.addr.String())
	w.waitForPodEvent(w.newVM("db", 0).pod, podevent.DeviceNotAllocated, "add it to the VM's domain.resources.limits, or install the network resources injector")
	events := append(w.podEvents(scheduled.pod), w.podEvents(served)...)
	if found := w.matchingEvents(events, podevent.DeviceNotAllocated, ""); len(found) > 0 {
		t.Errorf("pods that lack no device have the Events %v", found)
	}
}
