// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"maps"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// managedBy is in the label endpointslice.kubernetes.io/managed-by of our slices. The admission policy names it, too.
const managedBy = "ovn-dhcp-ipam"

// maxEndpoints is the most in one slice, as by default in Kubernetes.
const maxEndpoints = 100

// plan has the writes for one Service, to be made in the order of the fields.
type plan struct {
	create, update, remove []*discoveryv1.EndpointSlice
}

// planSlices returns the writes that give a Service the wanted endpoints. An address stays in its slice while the ports
// fit, so that no reader misses it or sees it twice. New addresses go into the first slice with room.
func planSlices(s *corev1.Service, wanted map[string]endpoint, existing []*discoveryv1.EndpointSlice) plan {
	left := maps.Clone(wanted)
	var all []*discoveryv1.EndpointSlice
	for _, old := range existing {
		all = append(all, refreshed(s, old, left))
	}
	for _, addr := range slices.Sorted(maps.Keys(left)) {
		e := left[addr]
		i := slices.IndexFunc(all, func(slice *discoveryv1.EndpointSlice) bool {
			return len(slice.Endpoints) < maxEndpoints && e.fits(slice)
		})
		if i < 0 {
			i = len(all)
			all = append(all, newSlice(s, e))
		}
		all[i].Endpoints = append(all[i].Endpoints, e.Endpoint)
	}
	var p plan
	if s.DeletionTimestamp == nil { // else the garbage collector may be deleting the slices
		p.create = all[len(existing):]
	}
	for i, old := range existing {
		if len(all[i].Endpoints) == 0 {
			p.remove = append(p.remove, old)
		} else if !reflect.DeepEqual(all[i], old) {
			p.update = append(p.update, all[i])
		}
	}
	return p
}

// refreshed returns a copy of a slice with those of its addresses that are left and fit, and takes them out of left.
func refreshed(s *corev1.Service, old *discoveryv1.EndpointSlice, left map[string]endpoint) *discoveryv1.EndpointSlice {
	slice := *old
	slice.Labels = labelsOf(s)
	slice.OwnerReferences = ownersOf(s)
	slice.Endpoints = nil
	for _, listed := range old.Endpoints {
		addr := listed.Addresses[0] // the API server requires one
		if e, ok := left[addr]; ok && e.fits(old) {
			slice.Endpoints = append(slice.Endpoints, e.Endpoint)
			delete(left, addr)
		}
	}
	return &slice
}

func (e endpoint) fits(slice *discoveryv1.EndpointSlice) bool {
	same := func(a, b discoveryv1.EndpointPort) bool { return reflect.DeepEqual(a, b) }
	return e.family == slice.AddressType && slices.EqualFunc(e.ports, slice.Ports, same)
}

// newSlice returns an empty slice that e fits.
func newSlice(s *corev1.Service, e endpoint) *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: s.Namespace, GenerateName: s.Name + "-", Labels: labelsOf(s), OwnerReferences: ownersOf(s)},
		AddressType: e.family,
		Ports:       e.ports,
	}
}

// labelsOf returns the labels of a Service's slices. They include the Service's own, by some of which proxies select slices.
func labelsOf(s *corev1.Service) map[string]string {
	all := map[string]string{}
	maps.Copy(all, s.Labels)
	all[discoveryv1.LabelServiceName] = s.Name
	all[discoveryv1.LabelManagedBy] = managedBy
	delete(all, corev1.IsHeadlessService)
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		all[corev1.IsHeadlessService] = ""
	}
	return all
}

// ownersOf doesn't block the Service's deletion, for which some clusters would ask for a right on Services.
func ownersOf(s *corev1.Service) []metav1.OwnerReference {
	return []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: s.Name, UID: s.UID, Controller: new(true)}}
}
