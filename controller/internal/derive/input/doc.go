// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package input parses and indexes NADs, pods, nodes and namespaces. [Facts] joins them with the existing rows.
//
// An [Entry] is the part of a pod's annotation that describes one attachment. Higher packages read a [Pod], a [NAD] and
// what these refer to, and never change them.
package input
