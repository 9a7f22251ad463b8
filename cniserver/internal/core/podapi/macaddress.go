// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// MACFor returns the MAC address of an attachment: the one that is asked for, else the one
// that FindGuest has found for a virtual machine, else one that derives from the pod's name.
func (r *Reader) MACFor(pod *corev1.Pod, request podnet.Request, g state.Guest) net.HardwareAddr {
	switch {
	case request.MAC != nil:
		return request.MAC
	case g.MAC != nil:
		return g.MAC
	}
	return podnet.DeriveMAC(r.clusterID, pod.Namespace, pod.Name, request.NADKey)
}

// deriveUnusedMAC derives the MAC address of a VM's new NIC. Another NIC may already have the address that derives from
// this NAD key, if it had the key before an element was removed from the pod's network selection. The alternatives
// derive from the key too, so that concurrent ADDs don't choose the same address.
func (r *Reader) deriveUnusedMAC(pod *corev1.Pod, nadKey string, own, source podnic.Pod) net.HardwareAddr {
	for seed := nadKey; ; seed += "+" {
		mac := podnet.DeriveVMMAC(r.clusterID, pod.Namespace, podnet.VMName(pod), seed)
		if !own.UsesMAC(mac, nadKey) && !source.UsesMAC(mac, "") {
			return mac
		}
	}
}

// HasDerivedMAC reports whether an attachment's MAC address derives from the name of its pod, or
// of its virtual machine.
func (r *Reader) HasDerivedMAC(a state.Attachment) bool {
	if a.IsVM() {
		return a.MAC == podnet.DeriveVMMAC(r.clusterID, a.Namespace, a.VM, cmp.Or(a.ParentNADKey, a.NADKey)).String()
	}
	return a.MAC == podnet.DeriveMAC(r.clusterID, a.Namespace, a.Pod, a.NADKey).String()
}

// maxCandidates is how many pods are searched for a MAC address. The API server has no index of annotations, so
// without a limit each search would cost as much as the cluster is large.
const maxCandidates = 500

// tooManyPodsTTL is how long a namespace counts as having too many pods. Even counting them makes the API server read
// them all.
const tooManyPodsTTL = 10 * time.Minute

// ErrTooManyCandidates reports that more than maxCandidates pods can have a MAC address.
var ErrTooManyCandidates = errors.New("too many pods can have the MAC address")

// MACCandidates returns the pods that can have taken over an attachment's MAC address. If the address was asked for,
// that is any pod. If it derives from a name, or a guest still runs with it, only the pod of that name or the pods of
// that virtual machine can have it, unless the guest has migrated to a VM in another namespace.
func (r *Reader) MACCandidates(ctx context.Context, a state.Attachment) ([]*corev1.Pod, error) {
	guestRuns := a.IsVM() && a.State == state.Live
	switch {
	case !guestRuns && !r.HasDerivedMAC(a), a.OVNAnswersGuest() && r.mayHaveMigratedToOtherNamespace(ctx, a):
		return r.macCandidatesIn(ctx, corev1.NamespaceAll)
	case a.IsVM():
		return r.macCandidatesIn(ctx, a.Namespace)
	}
	pod, err := r.api.GetPod(ctx, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return []*corev1.Pod{pod}, err
}

// macCandidatesIn returns the pods of a namespace. The namespace "" stands for all.
func (r *Reader) macCandidatesIn(ctx context.Context, namespace string) ([]*corev1.Pod, error) {
	if since, ok := r.tooManyPods.Load(namespace); ok && time.Since(since.(time.Time)) < tooManyPodsTTL {
		return nil, ErrTooManyCandidates
	}
	pods, ok, err := r.api.ListPodsUpTo(ctx, namespace, maxCandidates)
	if err == nil && !ok {
		r.tooManyPods.Store(namespace, time.Now())
		return nil, ErrTooManyCandidates
	}
	return pods, err
}
