// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// nadOn returns a NAD of the namespace ns that defines a network.
func nadOn(name, network string) string {
	return edited(fixture.NAD, "name: net", "name: "+name, "ns/net", "ns/"+name, `"net"`, `"`+network+`"`)
}

func TestPortStaysOffSwitchOfOtherNetwork(t *testing.T) {
	rows := []string{"a.b_ovn_localnet_port", "a.b_ovn_localnet_switch"}
	startBench(t, func(b *bench) {
		b.change(nadOn("other", "a-b"))
		b.change(edited(fixture.Pod("p2", mac2, ""), "ns/net", "ns/other"))
		b.change("- NetworkAttachmentDefinition ns/net")
		b.wantRows("while the first network has a port", append(rows, port1)...)
		b.wantProblem("while the first network has a port", "ns/other: "+podevent.NameCollision)
		b.change("- Pod ns/p1")
		b.wantRows("after that", append(rows, "ns.other_ns_p2")...)
		b.wantProblem("after that", "")
	}, nadOn("net", "a.b"), fixture.Pod("p1", mac1, ""))
}

func TestPortStaysOffSwitchOfOtherInstallation(t *testing.T) {
	theirs := &bench{configure: func(cfg *Config, _ *memory) { cfg.PluginType = "other" }}
	theirs.run(t, func(b *bench) {
		b.stop()
		b.configure = nil
		b.start()
		b.change(nadOn("net", "a-b"))
		b.change(fixture.Pod("p1", mac1, ""))
		b.wantRows("beside their network", "a.b_ovn_localnet_port", "a.b_ovn_localnet_switch")
		b.wantProblem("beside their network", "ns/net: "+podevent.NameCollision)
	}, edited(nadOn("theirs", "a.b"), DefaultPluginType, "other"))
}

func TestRejectedNADGivesUpSwitchName(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(nadOn("x.y", "a.b")) // Its ports would have the names of those of x-y.
		b.change("- NetworkAttachmentDefinition ns/first")
		b.change(nadOn("net", "a-b"))
		b.change(fixture.Pod("p1", mac1, ""))
		b.port("on the served network", port1)
		if !strings.Contains(b.db.String(), `owner = "network/a-b"`) {
			t.Errorf("the served network has no switch:\n%s", b.m.reported())
		}
	}, nadOn("first", "a.b"), nadOn("x-y", "c"))
}
