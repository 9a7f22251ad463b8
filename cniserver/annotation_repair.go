// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// annotationRestorer restores entries of this node's attachments that a user or another controller has changed in a pod's
// annotation, or removed from it. Until then, OVN cuts the pod off.
type annotationRestorer struct {
	attachments *state.Store
	pods        *podapi.Writer
	leases      *leases.Manager
}

// needsRestoring reports whether restoreEntry has work in this version of an attachment's pod.
func (r *annotationRestorer) needsRestoring(pod *corev1.Pod, a state.Attachment) bool {
	annotation := r.pods.Annotation().Value(pod)
	return r.isEntryWrong(a, annotation) || r.pods.EntryLacksNICFields(a, annotation)
}

// restoreEntry writes an attachment's annotation entry again if it is still wrong.
func (r *annotationRestorer) restoreEntry(ctx context.Context, a state.Attachment) error {
	pod, err := r.pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		return err
	}
	if annotation := r.pods.Annotation().Value(pod); !r.isEntryWrong(a, annotation) {
		return r.pods.AddNICFieldsToEntry(ctx, a, annotation)
	}
	e, err := r.expectedEntry(a)
	if err != nil {
		return err
	}
	if err := r.pods.UpdateEntry(ctx, a, e); err != nil {
		return err
	}
	r.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.PodNetworksRestored, fmt.Sprintf(
		"annotation %s: entry %q for network %s was changed or removed by another client of the API; it has been restored", r.pods.Annotation().String(), a.NADKey, a.Network))
	return nil
}

// isEntryWrong reports whether a pod's annotation contradicts what is known of an attachment. It ignores the fields
// that change with time, such as the lease's expiry, because leases.Updater and guest.Tracker write those.
func (r *annotationRestorer) isEntryWrong(a state.Attachment, annotation string) bool {
	switch {
	case a.State != state.Live || r.attachments.IsReplaced(a),
		a.UsesObservedGuestAddress() && a.Watched.Unpublished, // the annotation is about to be updated
		a.IPv6 != nil && a.IPv6.Unpublished,
		r.leases.HasLeaseWithoutKeeper(a): // the node doesn't know the attachment's lease
		return false
	}
	networks, err := podnet.ParseNetworks(annotation)
	if err != nil {
		return false // the controller leaves the port as it is, and reports the error
	}
	e, ok, err := networks.Entry(a.NADKey)
	if !ok || err != nil {
		return true
	}
	if a.AwaitsMigration() {
		return e.MAC.String() != a.MAC // the other fields come from the pod in which the guest runs
	}
	if podapi.LearnedLease(a, e) != nil && a.MayLearnAddress() {
		return false // the controller has learned this address from the guest
	}
	return !podapi.SameEntry(e, r.expectedEntryWithoutRoutes(a))
}

// expectedEntryWithoutRoutes returns the annotation entry that a live attachment should have, apart from its routes.
func (r *annotationRestorer) expectedEntryWithoutRoutes(a state.Attachment) podnet.Entry {
	lease, ok := r.leases.Get(a)
	switch {
	case a.UsesObservedGuestAddress():
		return a.WithIPv6(podapi.GuestEntry(a, a.Watched.State.Published))
	case !ok:
		return a.WithIPv6(podapi.EntryWithoutLease(a, podnet.StateLost))
	}
	return a.WithIPv6(podapi.LeasedEntry(a, lease, nil))
}

// expectedEntry returns the annotation entry that a live attachment should have, with its routes.
func (r *annotationRestorer) expectedEntry(a state.Attachment) (podnet.Entry, error) {
	lease, ok := r.leases.Get(a)
	if a.IsVM() || !ok {
		return r.expectedEntryWithoutRoutes(a), nil
	}
	routes, err := podif.RoutesInPod(a, lease)
	return podapi.LeasedEntry(a, lease, routes), err
}
