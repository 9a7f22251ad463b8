// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package services keeps the EndpointSlices of Services that name a DHCP network and a pod selector in annotations.
// docs/guides/services.md is the user's view.
//
// One Writer runs in a cluster, also if that has zones. It reads only the Kubernetes API. A derive.Observer says which
// addresses pods have, by the controller's own rules. The rest has three steps:
//
//	inventory.go  which Services a change concerns, and which pods each selects
//	endpoints.go  the endpoints that a Service should have
//	slices.go     the fewest writes that lead there
//
// k8s.io/endpointslice doesn't fit: it knows an endpoint by its pod, and has one address for each pod and family. Here
// an endpoint is known by its address, so that a migration changes it in place, in one write.
//
// Because the Writer doesn't read OVN, it can list an address that OVN doesn't allow while a pod's annotation is unreadable
// or a NAD is rejected.
//
// A Service lists the addresses that fit its ipFamilies, except link-local ones and virtual IPs, without zones or topology
// hints. A migrating VM stays ready. An address whose lease is lost or whose owner is unclear is left out, so a tenant can
// remove another's address by getting it too: with a copied client identifier, or on another network that it then renames.
// A Service that loses both annotations, or gets a spec.selector, loses its slices. In a namespace with a primary
// user-defined network, OVN-Kubernetes ignores these slices.
package services
