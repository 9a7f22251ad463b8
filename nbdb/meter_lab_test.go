// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"slices"
	"testing"

	"github.com/ovn-org/libovsdb/client"
	"github.com/ovn-org/libovsdb/model"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb/hostclient"
)

func meterRows(rate int) Rows {
	return Rows{
		Meters:     []Meter{{Name: "ours", Unit: "pktps", Fair: true}},
		MeterBands: []MeterBand{{Meter: "ours", Action: "drop", Rate: rate, ExternalIDs: map[string]string{OwnIDKey: "ours"}}},
	}
}

// TestHostWithoutMeters has clients that monitor the other tables only, in a database that has somebody else's meter.
func TestHostWithoutMeters(t *testing.T) {
	t.Parallel()
	others := map[string]model.Model{
		nb.ACLTable: &nb.ACL{}, nb.AddressSetTable: &nb.AddressSet{}, nb.DHCPOptionsTable: &nb.DHCPOptions{},
		nb.LogicalRouterTable: &nb.LogicalRouter{}, nb.LogicalRouterPolicyTable: &nb.LogicalRouterPolicy{},
		nb.LogicalRouterPortTable: &nb.LogicalRouterPort{}, nb.LogicalSwitchTable: &nb.LogicalSwitch{},
		nb.LogicalSwitchPortTable: &nb.LogicalSwitchPort{}, nb.PortGroupTable: &nb.PortGroup{}, nb.QoSTable: &nb.QoS{},
	}
	for name, models := range map[string]model.ClientDBModel{
		"no model":   must(model.NewClientDBModel("OVN_Northbound", others)),
		"no monitor": must(nb.FullDatabaseModel()),
	} {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, hostConnection)
			srv.nbctl(t, "--fair", "meter-add", "acl-logging", "drop", "20", "pktps")
			theirs := srv.nbctl(t, "list", "Meter", "--", "list", "Meter_Band")
			host := connectedClient(t, srv, models)
			var tables []client.MonitorOption
			for _, m := range others {
				tables = append(tables, client.WithTable(m))
			}
			_, err := host.Monitor(t.Context(), host.NewMonitor(tables...))
			check(t, err)
			s := run(t, Config{Host: hostclient.New(host)}).next(t)
			wantRate := func(want int) {
				t.Helper()
				if bands := s.Rows("policy/p", Rows{}).MeterBands; len(bands) != 1 || bands[0].Rate != want {
					t.Fatalf("bands %+v, want one with rate %d", bands, want)
				}
			}

			mustApply(t, s, "network/net", networkRows())
			mustApply(t, s, "policy/p", meterRows(20))
			wantRate(20)
			mustApply(t, s, "policy/p", meterRows(5))
			wantRate(5)

			var told []string
			s.Watch(func(key string) { told = append(told, key) })
			srv.nbctl(t, "meter-del", "ours")
			catchUp(t, s)
			if !slices.Contains(told, "policy/p") {
				t.Errorf("a resync reports %v, want the group of the deleted meter", told)
			}
			mustApply(t, s, "policy/p", meterRows(5))
			wantRate(5)

			mustApply(t, s, "policy/p", Rows{})
			if now := srv.nbctl(t, "list", "Meter", "--", "list", "Meter_Band"); now != theirs {
				t.Errorf("meters in the end:\n%s\nwant:\n%s", now, theirs)
			}
		})
	}
}
