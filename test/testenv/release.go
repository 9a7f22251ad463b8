// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

// LastRelease is the commit of the last release, and LastReleaseVersion is its version. The tests upgrade from that
// release, roll back to it, and check that what its manual shows still works.
const (
	LastRelease        = "a27d11b5"
	LastReleaseVersion = "v0.10.0"
)
