// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package v1alpha1 has the objects of the API group ovn-dhcp-ipam.io/v1alpha1. Their CRD in deploy/crds is generated from
// these types.
//
// +groupName=ovn-dhcp-ipam.io
// +kubebuilder:object:generate=true
package v1alpha1

//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen@v0.23.0 object:headerFile=../v1/header.txt crd:maxDescLen=400 paths=. output:crd:dir=../../deploy/crds
