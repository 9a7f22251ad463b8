// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// Gateway is a chassis that can have a distributed gateway port: see ovn-architecture(7).
type Gateway struct {
	Chassis, Hostname string
	// Active says that the chassis has the port now.
	Active bool
	// PhysicalNetworks are the names in its ovn-bridge-mappings.
	PhysicalNetworks []string

	priority float64
}

// Gateways returns the gateway chassis of a router port, the preferred one first. It leaves out those whose
// ovn-controller is not registered. The view doesn't follow these rows, so each call asks the server.
func (v *View) Gateways(ctx context.Context, routerPort string) ([]Gateway, error) {
	r := v.reader(ctx)
	binding := r.row(sb.PortBindingTable, []string{"chassis", "ha_chassis_group"}, equal("logical_port", "cr-"+routerPort))
	group := r.referred("HA_Chassis_Group", binding["ha_chassis_group"], "ha_chassis")
	var gateways []Gateway
	for _, id := range references(group["ha_chassis"]) {
		member := r.referred("HA_Chassis", id, "chassis", "priority")
		chassis := r.referred(sb.ChassisTable, member["chassis"], "name", "hostname", "other_config")
		if chassis == nil {
			continue
		}
		g := Gateway{PhysicalNetworks: mappedNetworks(chassis["other_config"])}
		g.Active = slices.Equal(references(binding["chassis"]), references(member["chassis"]))
		g.Chassis, _ = chassis["name"].(string)
		g.Hostname, _ = chassis["hostname"].(string)
		g.priority, _ = member["priority"].(float64)
		gateways = append(gateways, g)
	}
	if r.err != nil {
		return nil, r.err
	}
	slices.SortFunc(gateways, func(a, b Gateway) int { return cmp.Compare(b.priority, a.priority) })
	return gateways, nil
}

// Neighbor returns the MAC address that a router port has learned for an IP address; "" for none. It asks the server.
func (v *View) Neighbor(ctx context.Context, routerPort string, ip netip.Addr) (string, error) {
	r := v.reader(ctx)
	row := r.row(sb.MACBindingTable, []string{"mac"}, equal("logical_port", routerPort), equal("ip", ip.String()))
	mac, _ := row["mac"].(string)
	return mac, r.err
}

// ForgetStaleNeighbor makes a router port forget the MAC address of an IP address, if OVN has last confirmed it before a time.
func (v *View) ForgetStaleNeighbor(ctx context.Context, routerPort string, ip netip.Addr, before time.Time) error {
	s := v.session.Load()
	if s == nil {
		return ovsdb.ErrEnded
	}
	isStale := libovsdb.NewCondition("timestamp", libovsdb.ConditionLessThan, before.UnixMilli())
	return s.Commit(ctx, libovsdb.Operation{
		Op:    libovsdb.OperationDelete,
		Table: sb.MACBindingTable,
		Where: []libovsdb.Condition{equal("logical_port", routerPort), equal("ip", ip.String()), isStale},
	})
}

// reader asks the server for single rows. After an error it finds no more.
type reader struct {
	ctx     context.Context
	session *ovsdb.Session
	err     error
}

func (v *View) reader(ctx context.Context) *reader {
	r := &reader{ctx: ctx, session: v.session.Load()}
	if r.session == nil {
		r.err = ovsdb.ErrEnded
	}
	return r
}

// row returns a row that meets all conditions; nil if there is none.
func (r *reader) row(table string, columns []string, where ...libovsdb.Condition) libovsdb.Row {
	if r.err != nil {
		return nil
	}
	var rows []libovsdb.Row
	rows, r.err = r.session.Select(r.ctx, table, columns, where...)
	if len(rows) == 0 {
		return nil
	}
	return rows[0]
}

// referred returns the row that an optional reference names; nil if there is none.
func (r *reader) referred(table string, reference any, columns ...string) libovsdb.Row {
	ids := references(reference)
	if len(ids) == 0 {
		return nil
	}
	return r.row(table, columns, equal("_uuid", ids[0]))
}

func equal(column string, value any) libovsdb.Condition {
	return libovsdb.NewCondition(column, libovsdb.ConditionEqual, value)
}

// references returns the members of a set of UUIDs. A set of one comes as the bare member (RFC 7047, 5.1).
func references(value any) []any {
	switch value := value.(type) {
	case libovsdb.UUID:
		return []any{value}
	case libovsdb.OvsSet:
		return value.GoSet
	}
	return nil
}

// bridgeMappingsKey is where ovn-controller copies its bridge mappings to, in the column other_config of its chassis.
const bridgeMappingsKey = "ovn-bridge-mappings"

// mappedNetworks returns the physical networks in the column other_config of a chassis.
func mappedNetworks(otherConfig any) []string {
	config, _ := otherConfig.(libovsdb.OvsMap)
	mappings, _ := config.GoMap[bridgeMappingsKey].(string)
	return networksIn(mappings)
}

// networksIn returns the physical networks in a list of bridge mappings.
func networksIn(mappings string) (names []string) {
	for mapping := range strings.SplitSeq(mappings, ",") {
		if name, _, ok := strings.Cut(mapping, ":"); ok {
			names = append(names, name)
		}
	}
	return names
}
