// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// MACBinding is what a learner has observed, from a row of table MAC_Binding. Any station that the
// learner hears can have claimed it, for itself or for somebody else.
type MACBinding struct {
	// UUID is the row's.
	UUID string
	// MAC is in the form of net.HardwareAddr.String.
	MAC string
	IP  netip.Addr
	// Time is when OVN recorded the row, by the clock of the chassis. It is zero if OVN recorded no time.
	// Newer OVN refreshes it once the row has reached a part of its router's mac_binding_age_threshold.
	Time time.Time
}

// observedBy returns the conditions for the rows of some learners. A row is selected if it meets any of
// them. One condition is always there, since a list without any selects all rows.
func observedBy(routerPorts []string) []libovsdb.Condition {
	var conditions []libovsdb.Condition
	for _, name := range append([]string{""}, routerPorts...) {
		conditions = append(conditions, libovsdb.NewCondition("logical_port", libovsdb.ConditionEqual, name))
	}
	return conditions
}

// parseMACBinding reads a row. It returns false if the row is malformed.
func parseMACBinding(row *sb.MACBinding) (MACBinding, bool) {
	ip, ipErr := netip.ParseAddr(row.IP)
	mac, macErr := net.ParseMAC(row.MAC)
	b := MACBinding{UUID: row.UUID, MAC: mac.String(), IP: ip}
	if row.Timestamp > 0 {
		b.Time = time.UnixMilli(int64(row.Timestamp))
	}
	return b, ipErr == nil && macErr == nil
}

// MACBindings returns, in no order, what a learner has observed of a MAC address. The learner is
// named by its router port, the address is in the form of net.HardwareAddr.String. There is nothing
// while there is no session with the database.
func (v *View) MACBindings(routerPort, mac string) []MACBinding {
	s := v.session.Load()
	v.mu.Lock()
	_, learns := slices.BinarySearch(v.learners, routerPort)
	v.mu.Unlock()
	if s == nil || !learns {
		return nil
	}
	var observed []MACBinding
	for _, row := range s.Find(sb.MACBindingTable, mac) {
		row := row.(*sb.MACBinding)
		if b, ok := parseMACBinding(row); ok && row.LogicalPort == routerPort {
			observed = append(observed, b)
		}
	}
	return observed
}

// RemoveMACBindings deletes rows that MACBindings has returned. OVN reports an observation only
// when its row is new. So after the deletion, the same observation is reported again. It is no
// error if a row is already gone.
func (v *View) RemoveMACBindings(ctx context.Context, observed ...MACBinding) error {
	s := v.session.Load()
	if s == nil {
		return fmt.Errorf("remove rows of MAC_Binding: %w", ovsdb.ErrEnded)
	}
	var ops []libovsdb.Operation
	for _, b := range observed {
		ops = append(ops, libovsdb.Operation{
			Op:    libovsdb.OperationDelete,
			Table: sb.MACBindingTable,
			Where: []libovsdb.Condition{libovsdb.NewCondition("_uuid", libovsdb.ConditionEqual, libovsdb.UUID{GoUUID: b.UUID})},
		})
	}
	if err := s.Commit(ctx, ops...); err != nil {
		return fmt.Errorf("remove rows of MAC_Binding: %w", err)
	}
	return nil
}
