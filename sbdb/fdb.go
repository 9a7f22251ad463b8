// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"context"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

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
