// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package crds has the CustomResourceDefinitions that the controller creates in a cluster that lacks them.
package crds

import "embed"

// Files has one CRD in each file. That of NetworkAttachmentDefinition is not among them: it comes with Multus.
//
//go:embed k8s.ovn.org_*.yaml k8s.cni.cncf.io_multi-networkpolicies.yaml
var Files embed.FS

// NetworkGrant is the CRD of that kind. Unlike Files, it is also created beside OVN-Kubernetes.
//
//go:embed ovn-dhcp-ipam.io_networkgrants.yaml
var NetworkGrant string
