// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// chassisRow is sb.Chassis with the column that has the bridge mappings. That type must stay comparable.
type chassisRow struct {
	UUID        string            `ovsdb:"_uuid"`
	Name        string            `ovsdb:"name"`
	Hostname    string            `ovsdb:"hostname"`
	OtherConfig map[string]string `ovsdb:"other_config"`
}

// FollowChassis has Run call changed at the start of each session, and when a chassis comes, goes or changes.
// changed must return quickly. FollowChassis must be called before Run.
func (v *View) FollowChassis(changed func()) { v.chassisChanged = changed }

// ChassisByHost returns the sorted names of all chassis by their host names. known is false while there is no session.
func (v *View) ChassisByHost() (byHost map[string][]string, known bool) {
	s := v.session.Load()
	if s == nil {
		return nil, false
	}
	byHost = map[string][]string{}
	for _, row := range s.Rows(sb.ChassisTable) {
		c := row.(*chassisRow)
		byHost[c.Hostname] = append(byHost[c.Hostname], c.Name)
		slices.Sort(byHost[c.Hostname])
	}
	return byHost, true
}

// PhysicalNetworks returns the physical networks that each chassis has a bridge mapping for, by the chassis' name.
// known is false while there is no session.
func (v *View) PhysicalNetworks() (byChassis map[string][]string, known bool) {
	s := v.session.Load()
	if s == nil {
		return nil, false
	}
	byChassis = map[string][]string{}
	for _, row := range s.Rows(sb.ChassisTable) {
		c := row.(*chassisRow)
		byChassis[c.Name] = networksIn(c.OtherConfig[bridgeMappingsKey])
	}
	return byChassis, true
}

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
