// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"fmt"
	"slices"
)

// An ovnFault is a fault of ovn-northd that the controller avoids for its own changes, but that another program can still cause.
type ovnFault struct {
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
	northdAbort = ovnFault{
		effect:   "can abort ovn-northd if another program deletes a switch or router",
		versions: []string{"26.03.0", "26.03.1"},
		fixedIn:  "26.03.2",
	}
)

// withOVNFault names a fault in a finding if the node's version of OVN has it. The verdict stays, since nothing shows that
// the fault has occurred, and a distribution may have added the fix.
func (a *attachment) withOVNFault(f Finding, fault ovnFault) Finding {
	if a.Node != nil && slices.Contains(fault.versions, a.Node.OVNVersion) {
		f.Evidence += fmt.Sprintf("; OVN %s %s (fixed in %s)", a.Node.OVNVersion, fault.effect, fault.fixedIn)
	}
	return f
}
