// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// check returns the result of the node's CNI CHECK. If there is none, it returns nil and a finding that says why.
func (a *attachment) check() (*evidence.Check, Result) {
	switch {
	case a.Node == nil:
		return nil, a.withoutNode()
	case !a.Node.Attached:
		return nil, pending("the pod is not attached yet")
	case a.Node.VSwitchError != "":
		return nil, unknown("not checked: Open vSwitch does not answer")
	case a.Node.Check == nil:
		return nil, unknown("not checked: the node daemon's answer has no result of a CNI CHECK")
	}
	return a.Node.Check, Result{}
}

// checkInterface reports what CHECK has found on the node. It comes before OVN, which can't bind a missing port.
func checkInterface(a *attachment) Result {
	check, why := a.check()
	if check == nil {
		return why
	}
	switch check.Part {
	case evidence.PartAddress:
		if lease := a.Node.Lease; lease != nil && !lease.Renews.IsZero() {
			return failed(podevent.InterfaceBroken, "%s", check.Error).
				advise("wait for the lease's renewal, due at " + localTime(lease.Renews) + ", which restores the address; or " + a.recreate())
		}
		return failed(podevent.InterfaceBroken, "%s", check.Error).advise(a.recreate())
	case evidence.PartInterface:
		return failed(podevent.InterfaceBroken, "%s", check.Error).advise("undo the change to the interface, or " + a.recreate())
	case evidence.PartPort:
		return failed(podevent.InterfaceBroken, "the Open vSwitch port was deleted or changed: %s", check.Error).
			advise("the node daemon restores it within 10 seconds, unless another port has its iface-id; otherwise " + a.recreate())
	}
	if check.Error != "" && check.Part != evidence.PartBinding {
		return pending("not checked, because CNI CHECK stops at another fault")
	}
	if a.Node.LacksSubnetRoute {
		return warning(podevent.NoSubnetRoute, "the pod has no route for its subnet %s, so its packets to that subnet take another route or are lost", a.Node.Address.Masked()).
			advise("unless that is intended, add the route to the pod's interface again, or " + a.recreate())
	}
	if a.Node.LacksSiteRoute {
		return warning(podevent.CheckWarned, "the pod has no route to the physical network through this interface, so it can reach and answer only the pods of this network").
			advise(a.siteRouteRemedy())
	}
	return ok("the interface and its Open vSwitch port are intact")
}

// checkCNIResult fails whenever CHECK does. It comes last, since other places know more about the causes.
func checkCNIResult(a *attachment) Result {
	check, why := a.check()
	switch {
	case check == nil:
		return why
	case check.Error != "":
		return failed(podevent.CNICheckFails, "%s", check.Error).advise("see the node daemon's log; if the error persists, " + a.recreate())
	case a.Node.PluginError != "":
		return warning(podevent.PluginNotInstalled, "the attachment is intact, but the plugin is not in the daemon's --cni-bin-dir: %s", a.Node.PluginError).advise(installPlugin)
	}
	return ok("passes")
}
