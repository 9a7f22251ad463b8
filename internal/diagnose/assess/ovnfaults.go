// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"

// An ovnFault is a fault of OVN or Open vSwitch that the daemons avoid, but that another program can still cause.
type ovnFault struct {
	ovnversion.Fault
	// isOfDatapath means that the versions are those of Open vSwitch, and count only with its userspace datapath.
	isOfDatapath bool
	// effect completes a sentence that begins with the version.
	effect string
}

var (
	lostPortGroup = ovnFault{
		Fault:  ovnversion.LostPortGroup,
		effect: "can stop enforcing a policy if another program deletes its port group",
	}
	conntrackAbort = ovnFault{
		Fault:        ovnversion.ConntrackAbort,
		isOfDatapath: true,
		effect:       "can abort in its userspace datapath when a packet meets an expired connection",
	}
	northdAbort = ovnFault{
		Fault:  ovnversion.NorthdAbort,
		effect: "can abort ovn-northd if another program deletes a switch or router",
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
	if fault.IsIn(version) {
		return f.alsoSeen("unrelated to that, %s %s %s (fixed in %s)", product, version, fault.effect, fault.Fixed)
	}
	return f
}
