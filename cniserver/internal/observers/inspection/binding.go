// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package inspection

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const checkBinding reconcile.Name = "check binding"

// bindingTimeout is how long KubeVirt may take to connect an interface of a running pod to the guest.
const bindingTimeout = 30 * time.Second

// BindingCheck returns the work that reports a NIC which KubeVirt has not connected to its guest.
func (i *Inspector) BindingCheck() reconcile.Check {
	return reconcile.Check{
		Name: checkBinding, Run: i.warnIfGuestUnconnected,
		DueOnUpdate: i.expectsBinding, UpdateDelay: bindingTimeout,
		Failure: "can't check a guest's binding; will retry",
	}
}

// isUnconnected reports whether an attachment was found without a bridge to its guest, and still has none.
func (i *Inspector) isUnconnected(a state.Attachment) bool {
	_, reported := i.unconnected.Load(a.Key())
	if !reported || a.Watched != nil && a.Watched.State.Confirmed {
		return false
	}
	bridged, err := podif.WasBridged(a)
	return err == nil && !bridged
}

// markUnconnected remembers an attachment for isUnconnected, and forgets those that are gone.
func (i *Inspector) markUnconnected(a state.Attachment) {
	for key := range i.unconnected.Range {
		if _, ok := i.Attachments.Get(key.(string)); !ok {
			i.unconnected.Delete(key)
		}
	}
	i.unconnected.Store(a.Key(), true)
}

// expectsBinding returns the test of whether KubeVirt should now connect an interface of a VM's pod to the guest. KubeVirt leaves
// the interfaces alone until the pod runs, and may take any time to prepare the target of a migration.
func (i *Inspector) expectsBinding(pod *corev1.Pod) func(state.Attachment) bool {
	hasGuest := pod.Status.Phase == corev1.PodRunning && podnet.VMName(pod) != "" && !i.Pods.GuestAbsent(pod)
	return func(a state.Attachment) bool { return hasGuest && a.IsVM() && !a.IsPassthrough() && !a.IsTagged() }
}

// warnIfGuestUnconnected reports an interface that KubeVirt hasn't connected to its guest. An ADD can't reject an
// unsuitable KubeVirt network binding, because neither the CNI call nor the pod names the binding.
func (i *Inspector) warnIfGuestUnconnected(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	heard := a.Watched != nil && a.Watched.State.Confirmed // a binding plugin may do without a bridge
	if a.State != state.Live || heard || !i.Datapath.IsPlugged(a) {
		return reconcile.Done, nil
	}
	bridged, err := podif.WasBridged(a)
	if err != nil || bridged {
		return reconcile.Done, err
	}
	early, err := i.Pods.AwaitsGuest(ctx, a)
	if err != nil {
		return reconcile.Done, err
	}
	if early {
		return bindingTimeout, nil
	}
	i.markUnconnected(a)
	i.Pods.Event(ctx, a, corev1.EventTypeWarning, podevent.GuestNotConnected, fmt.Sprintf(
		"network %s: no bridge connects interface %s to the guest: use the binding bridge or managedTap. masquerade and passt need an address in the pod, macvtap a macvtap device, and sriov a virtual function on vfio-pci",
		a.Network, a.IfName))
	return reconcile.Done, nil
}
