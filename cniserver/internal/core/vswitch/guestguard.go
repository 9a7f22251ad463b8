// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Port security lets a guest that sets its own address send from any while its port is open. But the ACLs of
// internal/policy/guestguard.go drop what its MAC address sends, except from the addresses that the controller has listed.

// flowTable is the offset of the table's number in a flow's statistics.
const flowTable = 2

// These are the headers of further match fields.
const (
	fieldEthDstMasked                    = 0x8000<<16 | 3<<9 | 1<<8 | 12
	fieldEthSrc                          = 0x8000<<16 | 4<<9 | 6
	fieldARPSender, fieldARPSenderMasked = 0x8000<<16 | 22<<9 | 4, 0x8000<<16 | 22<<9 | 1<<8 | 8
	// fieldInport is Open vSwitch's register 14, in which OVN keeps the logical input port.
	fieldInport = 0x0001<<16 | 14<<9 | 4
)

// requestFlowsFrom returns the request for the statistics of all flows that match a source MAC address.
func requestFlowsFrom(mac net.HardwareAddr) []byte {
	return requestFlows(allTables, append(binary.BigEndian.AppendUint32(nil, fieldEthSrc), mac...))
}

// readGuardFlows reads the replies to requestFlowsFrom. An IPv4 address is allowed if port security or an ACL names it as the sender
// of ARP, or if an ACL lets the guest choose any address. IP packets would say less, since other flows list the forbidden sources.
func readGuardFlows(from io.Reader, addr netip.Addr) (AddressFlows, error) {
	var isNamed bool
	var tablesWithDrop, tablesWithChoice []byte
	err := readFlows(from, func(flow []byte) {
		match, _ := matchOf(flow)
		switch {
		case string(match[fieldARPSender]) == string(addr.AsSlice()):
			isNamed = true
		case match[fieldARPSenderMasked] != nil && matchesMasked(match[fieldARPSenderMasked], addr):
			isNamed = true
		case match[fieldEthType] != nil, match[fieldInport] != nil, match[fieldEthDst] != nil: // The flow is for only some frames.
		case match[fieldEthDstMasked] != nil: // One ACL drops the unicast frames, and another the rest.
			tablesWithDrop = append(tablesWithDrop, flow[flowTable])
		default:
			tablesWithChoice = append(tablesWithChoice, flow[flowTable])
		}
	})
	hasChoice := func(table byte) bool { return slices.Contains(tablesWithChoice, table) }
	switch {
	case errors.Is(err, errRequestRejected):
		return AddressFlows{Allowed: outcome.Untested}, nil
	case err != nil:
		return AddressFlows{Allowed: outcome.Untested}, fmt.Errorf("read the flows of bridge %s: %w", integrationBridge, err)
	case isNamed, slices.ContainsFunc(tablesWithDrop, hasChoice):
		return AddressFlows{Allowed: outcome.Passed}, nil
	case len(tablesWithDrop) > 0:
		return AddressFlows{Allowed: outcome.Failed}, nil
	}
	return AddressFlows{Allowed: outcome.Untested}, nil
}
