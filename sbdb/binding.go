// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"context"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// Binding says where a logical port is bound, from its row of table Port_Binding.
type Binding struct {
	// Chassis and Hostname are those of the chassis that has bound the port, or "" if none has. A
	// port can be up without a chassis, so the column up doesn't matter here.
	Chassis, Hostname string
	// MissesBroadcasts says that the port is not in the flood group of its switch. That is right for a disabled port.
	MissesBroadcasts bool
}

// Bound reports whether a chassis has the port.
func (b Binding) Bound() bool { return b.Chassis != "" }

// On reports whether the port is bound by the chassis with this name or hostname. Those are the
// names that requested-chassis in ovn-nb(5) accepts.
func (b Binding) On(chassis string) bool {
	return b.Bound() && (b.Chassis == chassis || b.Hostname == chassis)
}

// bindingTables returns the tables to monitor: the ports with this pair in their external_ids, and
// all chassis with their VXLAN endpoints.
func bindingTables(key, value string) []ovsdb.Table {
	pair := libovsdb.OvsMap{GoMap: map[any]any{key: value}}
	return []ovsdb.Table{
		{
			Name: sb.PortBindingTable, Row: &sb.PortBinding{}, Columns: []string{"logical_port", "datapath", "chassis", "external_ids"},
			Where: []libovsdb.Condition{libovsdb.NewCondition("external_ids", libovsdb.ConditionIncludes, pair)},
			Keys:  func(row any) []string { return []string{row.(*sb.PortBinding).LogicalPort} },
		},
		{Name: sb.ChassisTable, Row: &chassisRow{}, Columns: []string{"name", "hostname", "other_config"}},
		vxlanTable(),
	}
}

// Binding returns the binding of a logical port. known is false while there is no session with the
// database, and until OVN has a row for the port.
func (v *View) Binding(port string) (b Binding, known bool) {
	s := v.session.Load()
	if s == nil {
		return Binding{}, false
	}
	for _, row := range s.Find(sb.PortBindingTable, port) {
		if id := row.(*sb.PortBinding).Chassis; id != nil {
			c, ok := s.Row(sb.ChassisTable, *id).(*chassisRow)
			if !ok {
				return Binding{}, false
			}
			b = Binding{Chassis: c.Name, Hostname: c.Hostname}
		}
		b.MissesBroadcasts = missesBroadcasts(s, row.(*sb.PortBinding))
		known = true
	}
	return b, known
}

// ForgetMACElsewhere makes a switch forget a MAC address, unless it has learned it on a certain port. The switch and the port
// are named by their tunnel keys.
func (v *View) ForgetMACElsewhere(ctx context.Context, mac string, switchKey, portKey int) error {
	s := v.session.Load()
	if s == nil {
		return ovsdb.ErrEnded
	}
	return s.Commit(ctx, libovsdb.Operation{
		Op:    libovsdb.OperationDelete,
		Table: "FDB",
		Where: []libovsdb.Condition{equal("mac", mac), equal("dp_key", switchKey), libovsdb.NewCondition("port_key", libovsdb.ConditionNotEqual, portKey)},
	})
}
