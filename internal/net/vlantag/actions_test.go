// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vlantag

import (
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
)

// nested returns the value at the end of a path of attribute types.
func nested(t *testing.T, value []byte, path ...uint16) []byte {
	t.Helper()
	for _, attrType := range path {
		attrs, err := nl.ParseRouteAttrAsMap(value)
		if err != nil {
			t.Fatal(err)
		}
		value = attrs[attrType].Value
	}
	return value
}

func TestActionsHaveTheKernelsSizes(t *testing.T) {
	const sizeofTcVLAN, sizeofTcMirred = 24, 28 // struct tc_vlan and struct tc_mirred of linux/tc_act
	for _, takes := range []Frames{Tagged, All, FloodedFragments} {
		r := Redirect{To: Ingress(&netlink.Veth{}), VLAN: 10, Takes: takes}
		list := r.actions(nl.TCA_FLOWER_ACT).Serialize()[syscall.SizeofRtAttr:]
		if got := len(nested(t, list, 1, nl.TCA_ACT_OPTIONS, nl.TCA_VLAN_PARMS)); got != sizeofTcVLAN {
			t.Errorf("frames %d: the action vlan has %d bytes of parameters, want %d", takes, got, sizeofTcVLAN)
		}
		if got := len(nested(t, list, 2, nl.TCA_ACT_OPTIONS, nl.TCA_MIRRED_PARMS)); got != sizeofTcMirred {
			t.Errorf("frames %d: the action mirred has %d bytes of parameters, want %d", takes, got, sizeofTcMirred)
		}
	}
}
