// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import "slices"

// An ovnFault is a fault of OVN or Open vSwitch that the daemons avoid, but that another program can still cause.
type ovnFault struct {
	// isOfDatapath means that the versions are those of Open vSwitch, and count only with its userspace datapath.
	isOfDatapath bool
	// effect completes a sentence that begins with the version.
	effect   string
	versions []string
	fixedIn  string
}

var (
	lostPortGroup = ovnFault{
		effect:   "can stop enforcing a policy if another program deletes its port group",
		versions: []string{"25.09.0", "25.09.1", "25.09.2", "25.09.3", "26.03.0", "26.03.1"},
		fixedIn:  "25.09.4 and 26.03.2",
	}
	conntrackAbort = ovnFault{
		isOfDatapath: true,
		effect:       "can abort in its userspace datapath when a packet meets an expired connection",
		versions:     []string{"3.0.0", "3.0.1", "3.0.2", "3.0.3", "3.0.4", "3.1.0", "3.1.1", "3.1.2", "3.2.0", "3.2.1", "3.2.2"},
		fixedIn:      "3.0.5, 3.1.3 and 3.2.3",
	}
	northdAbort = ovnFault{
		effect:   "can abort ovn-northd if another program deletes a switch or router",
		versions: []string{"26.03.0", "26.03.1"},
		fixedIn:  "26.03.2",
	}
)

// withOVNFault names a fault in a finding if the node's version has it. The verdict stays, since nothing shows that
// the fault has occurred, and a distribution may have added the fix.
func (a *attachment) withOVNFault(f Result, fault ovnFault) Result {
	if a.Node == nil {
		return f
	}
	product, version := "OVN", a.Node.OVNVersion
	if fault.isOfDatapath {
		product, version = "Open vSwitch", a.Node.UserspaceOVSVersion
	}
	if slices.Contains(fault.versions, version) {
		return f.alsoSeen("unrelated to that, %s %s %s (fixed in %s)", product, version, fault.effect, fault.fixedIn)
	}
	return f
}
