// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestChassisCheck(t *testing.T) {
	type ids = map[string]string
	for name, c := range map[string]struct {
		change          ids
		requested, want string
	}{
		"by system-id":        {nil, "id", "<nil>"},
		"by hostname":         {ids{"hostname": "n1"}, "n1", "<nil>"},
		"by the kernel's":     {nil, "host", "<nil>"},
		"unknown Node":        {nil, "", "<nil>"},
		"overridden name":     {ids{"system-id": "unused"}, "id", "<nil>"},
		"setting for chassis": {ids{"ovn-encap-ip": "", "ovn-encap-ip-id": "192.0.2.1"}, "id", "<nil>"},
		"another name":        {ids{"hostname": "n1.example.com"}, "n1", `request chassis "n1"`},
		"no system-id":        {ids{"system-id": ""}, "host", "system-id"},
		"no tunnel address":   {ids{"ovn-encap-ip": ""}, "id", "ovn-encap-ip"},
		"another bridge":      {ids{"ovn-bridge": "br0"}, "id", "ovn-bridge"},
	} {
		chassis := Chassis{ids{"system-id": "id", "ovn-encap-type": "geneve", "ovn-encap-ip": "192.0.2.1"}, ids{"ovn-chassis-idx-id": ""}}
		maps.Copy(chassis.externalIDs, c.change)
		if got := fmt.Sprint(chassis.Check(c.requested, "host")); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
