//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import "testing"

// TestTaggedVLANOnOldestKernel runs the one case that is short enough for every change: a pod on a tagged VLAN, on the oldest kernel.
func TestTaggedVLANOnOldestKernel(t *testing.T) {
	cases := casesOf("./test/e2e", "TestTaggedVLAN")
	runCases(t, versions[0], compile(t, cases), cases)
}
