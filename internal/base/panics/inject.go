//go:build !faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

// injector returns nil. Only a build with the tag faultinjection has faults.
func injector() func(moment string) bool { return nil }
