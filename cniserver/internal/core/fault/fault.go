//go:build !faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package fault

// Inject does nothing. Only a build with the tag faultinjection has faults.
func Inject(string) error { return nil }
