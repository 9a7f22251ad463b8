//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
)

// virtualMACPrivilege returns the privilege of a virtual MAC address, which only the interfaces with the virtual IPs get. It
// must come right after the routed prefixes, which its elements of port security repeat.
func virtualMACPrivilege() chaosPrivilege {
	mac := exampleVirtualMAC.String()
	grants := "\n- {network: lan, virtualMACs: [\"" + mac + "\"], namespaces: [default]}"
	return chaosPrivilege{grants, func(_ *workload, i *chaos.Interface) {
		if i.Virtual == "" {
			return
		}
		element := chaos.Set(mac, i.Addr, i.Addr6, i.Own, i.Virtual, i.Shared, i.FurtherSecurity)
		if i.LinkLocal != "" {
			element = chaos.Set(element, i.LinkLocal, podnet.LinkLocal(exampleVirtualMAC).String())
		}
		i.FurtherAddresses = chaos.Set(i.FurtherAddresses, "unknown")
		i.FurtherSecurity = chaos.Set(i.FurtherSecurity, element, "VRRPv3", i.MAC, element)
	}}
}
