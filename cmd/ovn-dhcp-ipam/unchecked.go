// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// No flag turns a check off silently: the daemon lists it, and health and the traces show it as not checked. The observers have
// their own list, and the node daemon finds out only while it runs whether it can ask ovn-controller and ovs-vswitchd.

// listUncheckedOnNode lists the checks that the node's flags turn off.
func (c *common) listUncheckedOnNode(cfg *cniserver.Config, list *dependency.List) {
	if cfg.MaxPorts < 0 {
		list.SetUnchecked(dependency.PortLimit, "--max-ports is -1, so nothing warns of more ports than OVN can serve")
	}
	if c.isEmpty("pod-resources") {
		list.SetUnchecked(dependency.DeviceOwners, "--pod-resources is empty, so a pod can take another pod's virtual function")
	}
	if cfg.ExternalDHCP != "" && c.isEmpty("dhcp-socket") {
		list.SetUnchecked(dependency.DHCPDaemon, "--dhcp-socket is empty, so the CNI dhcp plugin's daemon can stop unnoticed")
	}
}

// listUncheckedInController lists the checks that the controller's flags turn off.
func listUncheckedInController(cfg *controller.Config, list *dependency.List) {
	if cfg.SB == "" {
		list.SetUnchecked(dependency.Southbound, "--sb is empty, so the controller reports no port that OVN hasn't activated")
	}
}

// isEmpty reports whether the command has a flag, and its value is empty.
func (c *common) isEmpty(flag string) bool {
	f := c.set.Lookup(flag)
	return f != nil && f.Value.String() == ""
}
