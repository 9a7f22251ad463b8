// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nadOnVLAN returns a NAD of the network "net".
func nadOnVLAN(name, id string) string {
	return strings.NewReplacer(`"topology"`, `"vlanID":`+id+`,"topology"`, "name: net", "name: "+name, "ns/net", "ns/"+name).Replace(fixture.NAD)
}

func writesAnnotations(cfg *Config, m *memory) { cfg.AnnotatePod = m.annotatePod }

// wantUplink checks a pod's entry. The zero value stands for an entry without the field.
func (b *bench) wantUplink(when, pod string, want uplink.Settings) {
	b.t.Helper()
	time.Sleep(time.Second)
	synctest.Wait()
	var got uplink.Settings
	for _, written := range uplink.Field.Read(b.m.Pod("ns", pod).Annotations[podnet.Annotation]) {
		got = *written
	}
	if got != want {
		b.t.Errorf("%s, the entry of %s has the uplink %+v, want %+v", when, pod, got, want)
	}
	if strings.Contains(b.db.String(), nbrows.UplinkEditedKey) {
		b.t.Errorf("%s, a port is still marked", when)
	}
}

func TestEntriesFollowEditedVLAN(t *testing.T) {
	other := strings.Replace(fixture.Pod("p2", "0a:00:00:00:00:02", "192.0.2.2/24"), "ns/net", "ns/other", 1)
	b := &bench{configure: writesAnnotations}
	b.run(t, func(b *bench) {
		b.wantUplink("at first", "p1", uplink.Settings{})
		b.change(nadOnVLAN("net", "11"))
		b.wantUplink("while the NADs disagree", "p1", uplink.Settings{})
		b.change(nadOnVLAN("other", "11"))
		for _, pod := range []string{"p1", "p2"} {
			b.wantUplink("when they agree", pod, uplink.Settings{PhysicalNetwork: "net", VLAN: 11})
		}
		b.change(fixture.Pod("p3", "0a:00:00:00:00:03", "192.0.2.3/24"))
		b.wantUplink("after the edit", "p3", uplink.Settings{})
		b.change(nadOnVLAN("net", "10") + "\n---\n" + nadOnVLAN("other", "10"))
		for _, pod := range []string{"p1", "p2", "p3"} {
			b.wantUplink("when the edit is undone", pod, uplink.Settings{PhysicalNetwork: "net", VLAN: 10})
		}
	}, nadOnVLAN("net", "10"), nadOnVLAN("other", "10"), fixture.Pod("p1", mac1, "192.0.2.1/24"), other)
}

// The first controller changes the rows, but writes no entry.
func TestEditedNextHopOutlastsController(t *testing.T) {
	startBench(t, func(b *bench) {
		b.wantRouters("at first", 1)
		b.change(strings.Replace(overlayNAD, `"10.1.0.1"`, `"10.1.0.2"`, 1))
		b.stop()
		b.configure = writesAnnotations
		b.start()
		b.wantUplink("after the restart", "p1", uplink.Settings{PhysicalNetwork: "net", VLAN: 7, NextHop: netip.MustParseAddr("10.1.0.2")})
	}, overlayNAD, fixture.Pod("p1", mac1, "192.0.2.7/24"))
}

func TestGuestLearnsOfEarlierEdit(t *testing.T) {
	const nic = `"nic":{"network":"net","physical_network":"net","vlan":10},`
	b := &bench{configure: writesAnnotations}
	b.run(t, func(b *bench) {
		b.wantUplink("at the start", "p1", uplink.Settings{PhysicalNetwork: "net", VLAN: 11})
	}, nadOnVLAN("net", "11"), strings.Replace(fixture.VM("p1", mac1, "192.0.2.1/24", "bound"), `"ipam_mode"`, nic+`"ipam_mode"`, 1))
}
