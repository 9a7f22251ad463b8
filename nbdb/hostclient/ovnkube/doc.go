// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovnkube is package hostclient for github.com/ovn-kubernetes/libovsdb, which OVN-Kubernetes imports:
//
//	controller.Config{NBClient: ovnkube.New(nbClient), ...}
//
// It is a module of its own, so that other programs don't depend on both copies of libovsdb.
package ovnkube
