// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Port security drops a packet for a port's MAC address and another IP address before it reaches the port's interface.
// Only the counter of the OpenFlow flow that drops it shows that. The flow is recognized by its priority and its match,
// since the number of its table depends on the version of OVN.

// These constants are from the OpenFlow Switch Specification 1.3, section 7.
const (
	openFlowVersion  = 4
	openFlowHello    = 0
	openFlowError    = 1
	multipartRequest = 18
	multipartReply   = 19
	multipartFlows   = 1
	multipartMore    = 1

	openFlowHeaderLen  = 8
	multipartHeaderLen = 8
	// These are offsets in a flow's statistics.
	flowPriority, flowPackets, flowMatch = 12, 32, 48

	// These are the headers of match fields: class, field, and length, without a mask.
	fieldMetadata = 0x8000<<16 | 2<<9 | 8
	fieldEthDst   = 0x8000<<16 | 3<<9 | 6
	fieldEthType  = 0x8000<<16 | 5<<9 | 2
	// fieldOutport is Open vSwitch's register 15, in which OVN keeps the logical output port.
	fieldOutport = 0x0001<<16 | 15<<9 | 4
)

// priorityOtherAddress is the priority of ovn-controller's flows that drop IP packets for an address that port security
// doesn't list.
const priorityOtherAddress = 90

// DroppedForOtherAddresses returns, for each MAC address, how many packets port security has dropped because they were
// for an IP address that the port doesn't have. A count starts again when ovn-controller replaces the flow.
func (v *Switch) DroppedForOtherAddresses(ctx context.Context, macs []net.HardwareAddr) ([]uint64, error) {
	database, ok := strings.CutPrefix(v.cfg.Endpoint, "unix:")
	if !ok {
		return nil, errors.New("count dropped packets: Open vSwitch is not reached by a unix socket")
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", filepath.Join(filepath.Dir(database), integrationBridge+".mgmt"))
	if err != nil {
		return nil, fmt.Errorf("count dropped packets: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if _, err := conn.Write(openFlowMessage(openFlowHello, nil)); err != nil {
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

func openFlowMessage(kind byte, body []byte) []byte {
	header := binary.BigEndian.AppendUint16([]byte{openFlowVersion, kind}, uint16(openFlowHeaderLen+len(body)))
	return slices.Concat(header, make([]byte, 4), body)
}

// requestFlowsTo returns the request for the statistics of all flows that match a destination MAC address.
func requestFlowsTo(mac net.HardwareAddr) []byte {
	anyID := []byte{0xff, 0xff, 0xff, 0xff}
	return openFlowMessage(multipartRequest, slices.Concat(
		[]byte{0, multipartFlows, 0, 0, 0, 0, 0, 0},
		[]byte{0xff, 0, 0, 0}, anyID, anyID, // all tables, output ports and groups
		make([]byte, 4+8+8),        // all cookies
		[]byte{0, 1, 0, 4 + 4 + 6}, // the match's type and length
		binary.BigEndian.AppendUint32(nil, fieldEthDst), mac, []byte{0, 0},
	))
}

// readDropCount reads the replies to requestFlowsTo, and adds up the packets of the flows that isDropOfOtherAddress
// recognizes.
func readDropCount(from io.Reader) (count uint64, err error) {
	be := binary.BigEndian
	for {
		header := make([]byte, openFlowHeaderLen)
		if _, err := io.ReadFull(from, header); err != nil {
			return 0, err
		}
		body := make([]byte, max(0, int(be.Uint16(header[2:]))-openFlowHeaderLen))
		if _, err := io.ReadFull(from, body); err != nil {
			return 0, err
		}
		if header[1] == openFlowError {
			return 0, fmt.Errorf("ovs-vswitchd has rejected a request in OpenFlow 1.3 with error %x", body[:min(len(body), 4)])
		}
		if header[1] != multipartReply || len(body) < multipartHeaderLen {
			continue
		}
		for flows := body[multipartHeaderLen:]; len(flows) > 0; {
			if len(flows) < flowMatch+4 || be.Uint16(flows) < flowMatch+4 || int(be.Uint16(flows)) > len(flows) {
				return 0, errors.New("the statistics of a flow have an invalid length")
			}
			flow := flows[:be.Uint16(flows)]
			if isDropOfOtherAddress(flow) {
				count += be.Uint64(flow[flowPackets:])
			}
			flows = flows[len(flow):]
		}
		if be.Uint16(body[2:])&multipartMore == 0 {
			return count, nil
		}
	}
}

// isDropOfOtherAddress reports whether a flow has priorityOtherAddress, and matches all IPv4 or all IPv6 for one MAC
// address of one logical port.
func isDropOfOtherAddress(flow []byte) bool {
	be := binary.BigEndian
	match := flow[flowMatch:]
	length := int(be.Uint16(match[2:]))
	if be.Uint16(flow[flowPriority:]) != priorityOtherAddress || length < 4 || length > len(match) {
		return false
	}
	var found []uint32
	for fields := match[4:length]; len(fields) >= 4 && len(fields) >= 4+int(fields[3]); fields = fields[4+int(fields[3]):] {
		field := be.Uint32(fields)
		if field == fieldEthType && be.Uint16(fields[4:]) != unix.ETH_P_IP && be.Uint16(fields[4:]) != unix.ETH_P_IPV6 {
			return false
		}
		found = append(found, field)
	}
	slices.Sort(found)
	return slices.Equal(found, []uint32{fieldOutport, fieldMetadata, fieldEthDst, fieldEthType})
}
