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
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// An address has passed the controller, ovn-northd and ovn-controller when port security has a flow for it. For each MAC address
// of a port, ovn-controller writes a flow that drops the packets to all IP addresses, and one with a higher priority for each
// address or prefix that the port may use. It writes the flows for the other direction at the same time. See
// build_out_port_sec_ip4_flows in OVN's controller/lflow.c.

// priorityOwnAddress is the priority of the flows that pass IP packets for an address that port security lists.
const priorityOwnAddress = 95

// These are the headers of the match fields for a destination IP address, without and with a mask.
const (
	fieldIPv4Dst, fieldIPv4DstMasked = 0x8000<<16 | 12<<9 | 4, 0x8000<<16 | 12<<9 | 1<<8 | 8
	fieldIPv6Dst, fieldIPv6DstMasked = 0x8000<<16 | 27<<9 | 16, 0x8000<<16 | 27<<9 | 1<<8 | 32
)

// AddressFlows is what OVN's flows say about one address of a port.
type AddressFlows struct {
	// Allowed is Untested if the flows can't be read as the daemon is set up, or if the port has none that this version recognizes.
	Allowed outcome.Result
	// HasReceived says that a packet for the port's MAC address and this IP address has passed.
	HasReceived bool
}

// FlowsOfAddress reads whether OVN lets an attachment use an address on this node. ovs-vswitchd has to search all flows for that.
func (v *Switch) FlowsOfAddress(ctx context.Context, a state.Attachment, addr netip.Addr) (AddressFlows, error) {
	if a.MayLackPortSecurity() {
		return AddressFlows{Allowed: outcome.Passed}, nil
	}
	if err := v.CheckInstalled(ctx, a); err != nil {
		return AddressFlows{Allowed: outcome.Untested}, err
	}
	if _, err := v.runDir(); err != nil {
		return AddressFlows{Allowed: outcome.Untested}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, read := requestFlowsTo, readAddressFlows
	if a.GuestSetsIPv4() && addr.Is4() {
		request, read = requestFlowsFrom, readGuardFlows
	}
	conn, err := v.dialOpenFlow(ctx, integrationBridge)
	if err == nil {
		_, err = conn.Write(request(a.HardwareAddr()))
	}
	if err != nil {
		return AddressFlows{Allowed: outcome.Untested}, fmt.Errorf("request the flows of bridge %s: %w", integrationBridge, err)
	}
	return read(bufio.NewReader(conn), addr)
}

// readAddressFlows reads the replies to requestFlowsTo. Ports on several networks can have the MAC address. So unless a flow
// names the address itself, all of them must allow it by a prefix.
func readAddressFlows(from io.Reader, addr netip.Addr) (AddressFlows, error) {
	be := binary.BigEndian
	var ethType uint16 = unix.ETH_P_IP
	var exact, masked uint32 = fieldIPv4Dst, fieldIPv4DstMasked
	if addr.Is6() {
		ethType, exact, masked = unix.ETH_P_IPV6, fieldIPv6Dst, fieldIPv6DstMasked
	}
	found := AddressFlows{Allowed: outcome.Untested}
	isAllowedOn := map[string]bool{} // by logical switch and port
	err := readFlows(from, func(flow []byte) {
		match, _ := matchOf(flow)
		if len(match[fieldEthType]) != 2 || be.Uint16(match[fieldEthType]) != ethType {
			return
		}
		port := string(match[fieldMetadata]) + string(match[fieldOutport])
		allows := func(further ...uint32) bool {
			fields := append(further, fieldOutport, fieldMetadata, fieldEthDst, fieldEthType)
			return be.Uint16(flow[flowPriority:]) == priorityOwnAddress && matchesOnly(match, fields...)
		}
		switch {
		case isDropOfOtherAddress(flow) && !isAllowedOn[port]:
			isAllowedOn[port] = false
		case allows(exact) && string(match[exact]) == string(addr.AsSlice()):
			found.Allowed = outcome.Passed
			found.HasReceived = found.HasReceived || be.Uint64(flow[flowPackets:]) > 0
		case allows(), allows(masked) && matchesMasked(match[masked], addr):
			isAllowedOn[port] = true
		}
	})
	if errors.Is(err, errRequestRejected) { // ovs-vswitchd works, but the bridge may allow only ovn-controller's OpenFlow 1.5.
		return AddressFlows{Allowed: outcome.Untested}, nil
	}
	if err != nil {
		return AddressFlows{Allowed: outcome.Untested}, fmt.Errorf("read the flows of bridge %s: %w", integrationBridge, err)
	}
	if found.Allowed == outcome.Passed || len(isAllowedOn) == 0 {
		return found, nil
	}
	for _, isAllowed := range isAllowedOn {
		if !isAllowed {
			return AddressFlows{Allowed: outcome.Failed}, nil
		}
	}
	return AddressFlows{Allowed: outcome.Passed}, nil
}

// matchesMasked reports whether an address matches a field that consists of a value and a mask.
func matchesMasked(field []byte, addr netip.Addr) bool {
	value, mask := field[:len(field)/2], field[len(field)/2:]
	for i, b := range addr.AsSlice() {
		if b&mask[i] != value[i] {
			return false
		}
	}
	return true
}
