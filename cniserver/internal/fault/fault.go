//go:build !faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

// fault does nothing. Only a build with the tag faultinjection has faults.
func fault(string) error { return nil }
