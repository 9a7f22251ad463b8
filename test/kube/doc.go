// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kube runs a Kubernetes control plane of real parts for tests: etcd and
// kube-apiserver. Each user has a client certificate, and the rights that RBAC gives.
//
// There is no controller manager, scheduler or kubelet. So a pod must be created with its
// spec.nodeName, only its creator gives it a status, and it must be deleted with a grace period
// of zero. A namespace that is deleted stays in phase Terminating. An object is not deleted
// with its owner.
//
// Each control plane has its own IP address on the loopback device, so that several can run at
// once. The nodes of a lab reach it after Connect. Multus calls the CNI plugins on such a node,
// for the pods and networks in the API.
//
// The programs are not part of this module: test/tools/build.sh provides them.
package kube
