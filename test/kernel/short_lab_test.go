//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestKernelDatapath is the boot that every change gets, with the newest kernel and the pinned OVN. It covers a lease on
// a tagged VLAN, a guest, a policy, and the node's filters.
func TestKernelDatapath(t *testing.T) {
	testenv.Declare(t, testenv.System)
	ovn := output(t, "test/ovn26.sh")
	t.Setenv(lab.OVNEnv, ovn)
	version := regexp.MustCompile(`\d+\.\d+`).FindString(output(t, filepath.Join(ovn, "bin/ovn-northd"), "--version"))
	cases := casesOf("./test/e2e", "TestTaggedVLAN", "TestVM", "TestPolicyFollowsAddress", "TestRulesAtNodeEnd")
	for i := range cases {
		// The machine has no API server, and a lab fails unless its bridges have the chosen datapath.
		cases[i].ovn = version
	}
	runCases(t, versions[len(versions)-1], compile(t, cases), cases)
}

// TestTaggedVLANOnOldestKernel runs one short case: a pod on a tagged VLAN, on the oldest kernel.
func TestTaggedVLANOnOldestKernel(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	cases := casesOf("./test/e2e", "TestTaggedVLAN")
	runCases(t, versions[0], compile(t, cases), cases)
}
