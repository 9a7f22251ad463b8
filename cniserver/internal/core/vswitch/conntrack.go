// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These numbers identify NXT_CT_FLUSH_ZONE, an extension of Open vSwitch to OpenFlow.
const niciraVendor, niciraFlushZone = 0x2320, 29

// FlushConnections empties the conntrack zone of an attachment's logical port.
func (v *Switch) FlushConnections(ctx context.Context, a state.Attachment) error {
	zone, err := v.conntrackZone(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := v.dialOpenFlow(ctx, integrationBridge)
	if err != nil {
		return fmt.Errorf("connect to bridge %s: %w", integrationBridge, err)
	}
	request := binary.BigEndian.AppendUint32(nil, niciraVendor)
	request = binary.BigEndian.AppendUint32(request, niciraFlushZone)
	request = binary.BigEndian.AppendUint64(request, zone) // six bytes of padding come first
	_, err = conn.Write(slices.Concat(openFlowMessage(experimenter, request), openFlowMessage(barrierRequest, nil)))
	if err == nil {
		_, err = readReply(conn, barrierReply)
	}
	if err != nil {
		return fmt.Errorf("flush conntrack zone %d: %w", zone, err)
	}
	return nil
}

// conntrackZone returns the zone that ovn-controller has given to an attachment's logical port. That is never zone 0, which
// has the node's own connections.
func (v *Switch) conntrackZone(ctx context.Context, a state.Attachment) (uint64, error) {
	s, err := v.session(ctx)
	if err != nil {
		return 0, err
	}
	bridge, err := findBridge(s, integrationBridge)
	if err != nil {
		return 0, err
	}
	key := "ct-zone-" + podnet.PortName(a.NADKey, a.Namespace, a.Pod)
	zone, err := strconv.ParseUint(bridge.ExternalIDs[key], 10, 16)
	if err != nil || zone == 0 {
		return 0, fmt.Errorf("external_ids:%s=%q of bridge %s is not a port's conntrack zone", key, bridge.ExternalIDs[key], integrationBridge)
	}
	return zone, nil
}
