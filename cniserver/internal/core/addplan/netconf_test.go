// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

func TestTargetWithMisspeltPhysicalNetwork(t *testing.T) {
	config := nadconfig.Read("ns/lan", `{"name":"lan","type":"ovn-dhcp","topology":"localnet",
		"netAttachDefName":"ns/lan","physicalNetwork":"physnet","ipam":{"type":"dhcp"}}`, "")
	for _, test := range []struct {
		source string
		mapped []string
		want   string
	}{
		{"", []string{"physnet"}, "physnet"},
		{"", []string{"lan", "physnet"}, "lan"},
		{"physnet", []string{"lan", "physnet"}, "physnet"},
		{"lan", []string{"physnet"}, "lan"},
	} {
		g := state.Guest{Target: true}
		g.Entry.NIC.PhysicalNetwork = test.source
		conf, err := chooseNetConf(config, g, func(on state.Segment) bool { return slices.Contains(test.mapped, on.PhysicalNetwork) })
		if err != nil || conf.PhysicalNetworkName != test.want {
			t.Errorf("%+v: admit = %+v, %v", test, conf, err)
		}
	}
}
