// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-org/libovsdb/client"
	"github.com/ovn-org/libovsdb/model"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb/hostclient"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func gatewayRows(server string, chassis ...string) Rows {
	rows := Rows{
		Switches:    []Switch{{Name: "s", OtherConfig: map[string]string{"dhcp_relay_port": "p"}}, {Name: "uplink"}},
		Ports:       []Port{{Name: "p", Switch: "s"}, {Name: "localnet", Switch: "uplink"}},
		Routers:     []Router{{Name: "r", Copp: CoppUUID("r")}},
		Copps:       []Copp{{Name: "r", Meters: map[string]string{"arp-resolve": "m"}}},
		RouterPorts: []RouterPort{{Name: "rp", Router: "r", MAC: "0a:00:00:00:00:01", Networks: []string{"192.0.2.1/24"}, DHCPRelay: DHCPRelayUUID("r")}},
		DHCPRelays:  []DHCPRelay{{Name: "r", Server: server}},
		StaticRoutes: []StaticRoute{{
			Router: "r", Prefix: "0.0.0.0/0", NextHop: "192.0.2.254",
			ExternalIDs: map[string]string{OwnIDKey: "default", OwnTopologyKey: OwnTopology},
		}},
	}
	for i, name := range chassis {
		rows.GatewayChassis = append(rows.GatewayChassis, GatewayChassis{Name: "rp_" + name, RouterPort: "rp", Chassis: name, Priority: i})
	}
	return rows
}

// relayingClient returns a host's client whose model of router ports has the column dhcp_relay.
func relayingClient(t *testing.T, srv server) client.Client {
	models := map[string]model.Model{}
	for _, table := range allTables {
		if !table.selected {
			models[table.name] = table.rows.empty
		}
	}
	c := connectedClient(t, srv, must(model.NewClientDBModel("OVN_Northbound", models)))
	var monitored []client.MonitorOption
	for _, m := range models {
		monitored = append(monitored, client.WithTable(m))
	}
	_, err := c.Monitor(t.Context(), c.NewMonitor(monitored...))
	check(t, err)
	return c
}

// TestDHCPRelay upgrades the database from OVN 23.03 to 25.03 during a session, and then uses the relay.
func TestDHCPRelay(t *testing.T) { onEachConnection(t, testDHCPRelay) }

func testDHCPRelay(t *testing.T, via connectionKind) {
	ovn25, err := lab.OVN25()
	check(t, err)
	srv := startServer(t, via)
	srv.nbctl(t, "lr-add", "theirs", "--", "lr-route-add", "theirs", "10.0.0.0/8", "10.0.0.1")
	running := start(t, srv, nil)
	s := running.next(t)
	if s.HasDHCPRelay() {
		t.Fatal("OVN 23.03 has a relay")
	}

	command(t, "ovsdb-client", "convert", srv.endpoint(), filepath.Join(ovn25, "root/usr/share/ovn/ovn-nb.ovsschema"))
	s = running.successor(t, s)
	if !s.HasDHCPRelay() {
		t.Fatal("OVN 25.03 has no relay")
	}
	if routes := s.session.Rows("Logical_Router_Static_Route"); len(routes) > 0 {
		t.Errorf("the session has somebody else's routes: %v", routes)
	}
	if via == hostConnection {
		s = run(t, Config{Host: hostclient.New(relayingClient(t, srv))}).next(t)
	}
	want := func(table, name, value string) {
		t.Helper()
		dump := command(t, "ovsdb-client", "--no-headings", "--data=bare", "dump", srv.endpoint(), "OVN_Northbound", table, name)
		got := strings.TrimSpace(strings.TrimPrefix(dump, table+" table"))
		if got != value {
			t.Errorf("%s of %s is %q, want %q", name, table, got, value)
		}
	}

	mustApply(t, s, "network/net", gatewayRows("10.2.0.2", "a", "b"))
	mustApply(t, s, "network/net", gatewayRows("10.2.0.3", "b"))
	want("DHCP_Relay", "servers", "10.2.0.3")
	want("Logical_Router_Port", "dhcp_relay", DHCPRelayUUID("r"))
	want("Gateway_Chassis", "chassis_name", "b")
	want("Logical_Router", "copp", CoppUUID("r"))
	want("Copp", "meters", "arp-resolve=m")
	want("Logical_Switch", "other_config", "dhcp_relay_port=p")

	mustApply(t, s, "network/net", Rows{})
	want("DHCP_Relay", "servers", "")
	want("Copp", "meters", "")
	want("Gateway_Chassis", "chassis_name", "")
	want("Logical_Router_Static_Route", "nexthop", "10.0.0.1")
}
