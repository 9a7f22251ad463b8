// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// vxlanTable monitors the VXLAN endpoints of all chassis.
func vxlanTable() ovsdb.Table {
	return ovsdb.Table{
		Name: sb.EncapTable, Row: &sb.Encap{}, Columns: []string{"type"},
		Where: []libovsdb.Condition{libovsdb.NewCondition("type", libovsdb.ConditionEqual, "vxlan")},
	}
}

// HasVXLAN reports whether any chassis offers VXLAN, which leaves OVN fewer tunnel keys. known is false while there
// is no session with the database.
func (v *View) HasVXLAN() (has, known bool) {
	s := v.session.Load()
	if s == nil {
		return false, false
	}
	return len(s.Rows(sb.EncapTable)) > 0, true
}
