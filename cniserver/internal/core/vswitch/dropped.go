// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// Port security drops a packet for a port's MAC address and another IP address before it reaches the port's interface.
// Only the counter of the OpenFlow flow that drops it shows that. The flow is recognized by its priority and its match,
// since the number of its table depends on the version of OVN.

// priorityOtherAddress is the priority of ovn-controller's flows that drop IP packets for an address that port security
// doesn't list.
const priorityOtherAddress = 90

// DroppedForOtherAddresses returns, for each MAC address, how many packets port security has dropped because they were
// for an IP address that the port doesn't have. A count starts again when ovn-controller replaces the flow.
func (v *Switch) DroppedForOtherAddresses(ctx context.Context, macs []net.HardwareAddr) ([]uint64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := v.dialOpenFlow(ctx, integrationBridge)
	if err != nil {
		return nil, fmt.Errorf("count dropped packets: %w", err)
	}
	replies := bufio.NewReader(conn)
	counts := make([]uint64, len(macs))
	for i, mac := range macs {
		_, err := conn.Write(requestFlowsTo(mac))
		if err == nil {
			counts[i], err = readDropCount(replies)
		}
		if err != nil {
			return nil, fmt.Errorf("count dropped packets for %s: %w", mac, err)
		}
	}
	return counts, nil
}

// requestFlowsTo returns the request for the statistics of all flows that match a destination MAC address.
func requestFlowsTo(mac net.HardwareAddr) []byte {
	return requestFlows(allTables, append(binary.BigEndian.AppendUint32(nil, fieldEthDst), mac...))
}

// readDropCount reads the replies to requestFlowsTo, and adds up the packets of the flows that isDropOfOtherAddress
// recognizes.
func readDropCount(from io.Reader) (count uint64, err error) {
	err = readFlows(from, func(flow []byte) {
		if isDropOfOtherAddress(flow) {
			count += binary.BigEndian.Uint64(flow[flowPackets:])
		}
	})
	return count, err
}

// isDropOfOtherAddress reports whether a flow has priorityOtherAddress, and matches all IPv4 or all IPv6 for one MAC
// address of one logical port.
func isDropOfOtherAddress(flow []byte) bool {
	be := binary.BigEndian
	match, _ := matchOf(flow)
	if be.Uint16(flow[flowPriority:]) != priorityOtherAddress || !matchesOnly(match, fieldOutport, fieldMetadata, fieldEthDst, fieldEthType) {
		return false
	}
	ethType := be.Uint16(match[fieldEthType])
	return ethType == unix.ETH_P_IP || ethType == unix.ETH_P_IPV6
}
