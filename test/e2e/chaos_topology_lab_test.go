//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// chaosTopology is what depends on the topology of the chaos' network.
type chaosTopology struct {
	// prepare completes the site's options.
	prepare func(t *testing.T, o *site.Options)
	// links are the devices of the physical network that fail. server is the name of the DHCP server's daemon.
	links  []string
	server string
	// gateway returns that of a node's pods, which is on the network itself.
	gateway func(node int) netip.Addr
	// router6 is the address of the site's IPv6 router; invalid without IPv6.
	router6 netip.Prefix
	// selection is the network selection of a plain pod. Its gateway takes the place of GATEWAY.
	selection string
	// machines is how many of the workloads are VMs.
	machines int
	// static has the static addresses by the pod's number.
	static  map[int]string
	virtual []string
	// adopters is the number of further machines whose guests adopt static addresses.
	adopters int
	// privileges are granted to the pods' namespace.
	privileges []chaosPrivilege
	// uplinkNode returns the node through which the pods of a node reach the physical network.
	uplinkNode func(node int) int
	// residents start the attachments that need a network of their own.
	residents []func(*chaosRun) []pingSource
	// ownFacts adds to want what the network has without any pod, and to got its rows that are not ports.
	ownFacts func(c *chaosRun, ctx context.Context, want, got chaos.Facts) error
}

var chaosTopologies = map[string]chaosTopology{
	podnet.TopologyLocalnet: {
		prepare: func(_ *testing.T, o *site.Options) {
			o.Lab.DNSMasqArgs = slices.Concat(o.Lab.DNSMasqArgs, dualStack)
			o.ControllerArgs = append(o.ControllerArgs, "--static-ranges", lanRanges+adoptionRange)
		},
		links:     []string{"node1", "node2"},
		server:    chaos.DHCPServer,
		gateway:   func(int) netip.Addr { return netip.MustParseAddr("10.1.192.1") },
		machines:  chaosMachines,
		router6:   routerPrefix6,
		selection: "lan, lan",
		static:    map[int]string{0: "10.1.192.20", chaosPods - 1: "10.1.192.21"},
		virtual:   []string{"10.1.192.30", "2001:db8:1::30"},
		adopters:  2,
		ownFacts:  (*chaosRun).addLocalnetFacts,

		privileges: []chaosPrivilege{
			localnetRouters,
			virtualMACPrivilege(),
			localnetStations,
		},
		uplinkNode: func(node int) int { return node },
		residents:  []func(*chaosRun) []pingSource{(*chaosRun).startAnsweredGuest, (*chaosRun).startIPv6OnlyPod, (*chaosRun).startTrunkGuest},
	},
	// It has no IPv6. No machine has a static address, since OVN can't answer its guest.
	podnet.TopologyLayer2: {
		prepare: func(t *testing.T, o *site.Options) {
			o.Lab.OverlayGateways = 1
			applyOverlayOptions(o)
		},
		links:     []string{"node1", lab.UnderlayPort("node1"), lab.UnderlayPort("node2")},
		server:    chaos.RelayedServer,
		gateway:   func(int) netip.Addr { return netip.MustParseAddr("10.50.0.1") },
		machines:  chaosMachines,
		selection: `[{"name": "lan", "default-route": ["GATEWAY"]}, {"name": "lan"}]`,
		static:    map[int]string{0: "10.50.0.20"},
		virtual:   []string{"10.50.0.30"},
		ownFacts:  (*chaosRun).addLayer2Facts,

		privileges: []chaosPrivilege{
			layer2Routers,
			virtualMACPrivilege(),
		},
		uplinkNode: func(int) int { return 0 },
	},
	// It has only plain pods with leases.
	podnet.TopologyLayer3: {
		prepare: func(t *testing.T, o *site.Options) {
			o.Lab.OverlayGateways = 1
			o.Lab.Layer3 = true
			requireInterconnect(t, o)
		},
		links:      []string{"node1", lab.UnderlayPort("node1"), lab.UnderlayPort("node2")},
		server:     chaos.RelayedServer,
		gateway:    func(node int) netip.Addr { return lab.NodeSubnet(node).Addr().Next() },
		selection:  `[{"name": "lan", "default-route": ["GATEWAY"]}, {"name": "lan"}]`,
		ownFacts:   (*chaosRun).addLayer3Facts,
		uplinkNode: func(int) int { return 0 },
	},
}

// dualStack has the site's router announce its prefix, and lease addresses of it.
var dualStack = []string{"--enable-ra", "--dhcp-range=::100,::1ff,constructor:br0,slaac,64,12h", "--ra-param=br0,4,1800"}

func (c *chaosRun) addLocalnetFacts(ctx context.Context, want, got chaos.Facts) error {
	want.AddPort(podnet.LocalnetPortName("lan"), "unknown", "")
	return c.addRecordFacts(ctx, want, got)
}

// addLayer2Facts wants the router with its uplink on the gateway node, and an unbound node port for each node that has
// had a pod.
func (c *chaosRun) addLayer2Facts(ctx context.Context, want, got chaos.Facts) error {
	o, names := c.Lab.Overlay, topology.Layer2("lan")
	want.AddPort(names.LocalnetPort(), "unknown", "")
	want.AddPort(names.SwitchToRouter(), "router", "")
	want.AddPort(names.UplinkToRouter(), "router", "")
	for i, n := range c.Lab.Nodes {
		if c.used[i].Load() {
			port, mac := names.NodePort(n.Name), names.NodePortMAC(n.Name).String()
			want.AddPort(port, mac, mac)
			want[chaos.Southbound+port] = ""
		}
	}
	switches := []string{names.Switch(), names.Uplink()}
	if c.hasZonePerNode() {
		switches = append(switches, names.Transit())
		want.AddPort(names.SwitchToTransit(), "unknown", "00:00:00:00:00:00")
		for _, n := range c.Lab.Nodes {
			want.AddPort(names.TransitPort(n.Name), "unknown", "")
		}
	}
	gateway := o.Gateways[0].Chassis
	return c.addTableFacts(ctx, want, got, []wantedTable{
		{c.Lab.Nbctl, "Logical_Switch", "name", switches},
		{c.Lab.Nbctl, "Logical_Router", "name", []string{names.Router()}},
		{c.Lab.Nbctl, "Logical_Router_Port", "name,networks", []string{
			fmt.Sprint(names.RouterToSwitch(), " ", netip.PrefixFrom(o.Router, o.Subnet.Bits())),
			fmt.Sprint(names.RouterToUplink(), " ", o.Uplink),
		}},
		{c.Lab.Nbctl, "Logical_Router_Static_Route", "ip_prefix,nexthop", []string{"0.0.0.0/0 " + c.Lab.Phys.Gateway.String()}},
		{c.Lab.Nbctl, "DHCP_Relay", "servers", []string{o.Server.String()}},
		{c.Lab.Sbctl, "HA_Chassis", "chassis", []string{gateway}},
	})
}

// addLayer3Facts wants a router and a node port in each of the two zones, and the uplink in the first.
func (c *chaosRun) addLayer3Facts(ctx context.Context, want, got chaos.Facts) error {
	o, names := c.Lab.Overlay, topology.OverlayOf(podnet.TopologyLayer3, "lan")
	want.AddPort(names.LocalnetPort(), "unknown", "")
	want.AddPort(names.SwitchToRouter(), "router", "")
	want.AddPort(names.UplinkToRouter(), "router", "")
	// Both zones have ports with these names, and got has those of the second.
	want.AddPort(names.TransitPort("node1"), "0a:58:a9:fe:00:02 169.254.0.2", "")
	want.AddPort(names.TransitPort("node2"), "router", "")
	for _, n := range c.Lab.Nodes {
		port, mac := names.NodePort(n.Name), names.NodePortMAC(n.Name).String()
		want.AddPort(port, mac, mac)
		want[chaos.Southbound+port] = ""
	}
	first, second := c.Lab.Zones[0], c.Lab.Zones[1]
	return c.addTableFacts(ctx, want, got, []wantedTable{
		{first.Nbctl, "Logical_Switch", "name", []string{names.Switch(), names.Transit(), names.Uplink()}},
		{second.Nbctl, "Logical_Switch", "name", []string{names.Switch(), names.Transit()}},
		{first.Nbctl, "Logical_Router_Port", "networks", []string{"10.60.1.1/24", "169.254.0.2/16", o.Layer3Uplink.String()}},
		{second.Nbctl, "Logical_Router_Port", "networks", []string{"10.60.2.1/24", "169.254.0.3/16"}},
		{first.Nbctl, "Logical_Router_Static_Route", "ip_prefix,nexthop", []string{"0.0.0.0/0 " + c.Lab.Phys.Gateway.String(), "10.60.0.0/16 discard", "10.60.2.0/24 169.254.0.3"}},
		{second.Nbctl, "Logical_Router_Static_Route", "ip_prefix,nexthop", []string{"0.0.0.0/0 169.254.0.2", "10.60.0.0/16 discard", "10.60.1.0/24 169.254.0.2"}},
		{first.Nbctl, "DHCP_Relay", "servers", []string{o.Server.String()}},
		{second.Nbctl, "DHCP_Relay", "servers", []string{o.Server.String()}},
		{first.Sbctl, "HA_Chassis", "chassis", []string{o.Gateways[0].Chassis}},
	})
}

// wantedTable has some columns of all rows that a table must have.
type wantedTable struct {
	run           ctl
	name, columns string
	rows          []string
}

func (c *chaosRun) addTableFacts(ctx context.Context, want, got chaos.Facts, tables []wantedTable) error {
	for i, table := range tables {
		rows, err := listRows(ctx, table.run, table.columns, table.name)
		if err != nil {
			return err
		}
		var found []string
		for _, row := range rows {
			found = append(found, cmp.Or(c.chassis[row[0]], strings.Join(row, " ")))
		}
		slices.Sort(found)
		slices.Sort(table.rows)
		name := fmt.Sprintf("%s%s (%d)", chaos.Rows, table.name, i) // several zones may have the table
		want[name], got[name] = strings.Join(table.rows, ", "), strings.Join(found, ", ")
	}
	return nil
}
