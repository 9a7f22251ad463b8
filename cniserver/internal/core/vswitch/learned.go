// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// FlushLearnedMACs makes a segment's physical bridge forget, in the background, where it has seen MAC addresses. Call it
// for an address that may have moved away while this node was cut off.
//
// The bridge has learned that address on OVN's patch port, which outlasts the attachment. It would drop the frames of local
// pods to the address for five minutes. Open vSwitch can't remove a single learned entry. Static entries stay.
func (v *Switch) FlushLearnedMACs(on state.Segment) {
	if on.PhysicalNetwork == "" {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), state.WorkTimeout)
		defer cancel()
		if err := v.flushLearnedMACs(ctx, on.PhysicalNetwork); err != nil {
			v.cfg.Log.Info("can't flush the MAC addresses that a bridge has learned; they will expire", "physicalNetwork", on.PhysicalNetwork, "err", err)
		}
	}()
}

func (v *Switch) flushLearnedMACs(ctx context.Context, physicalNetwork string) error {
	bridge, err := v.PhysicalBridge(ctx, physicalNetwork)
	if err != nil {
		return err
	}
	_, err = v.askVSwitchd(ctx, "fdb/flush", bridge)
	return err
}
