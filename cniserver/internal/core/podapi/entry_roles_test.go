// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestLostRolesAreNoticed has an entry as an older controller rewrites it, which the node must restore.
func TestLostRolesAreNoticed(t *testing.T) {
	entry := func(roles ...podnet.ApplianceRole) podnet.Entry {
		grant := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Roles: roles}}
		return podnet.Entry{Static: &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: grant}}}
	}
	want := entry(podnet.RoleDHCPServer)
	if SameEntry(entry(), want) {
		t.Error("an entry without the role counts as intact")
	}
	if !SameEntry(entry(podnet.RoleDHCPServer), want) {
		t.Error("an entry with the role counts as changed")
	}
}
