// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
)

// TransportPort is a port of TCP, UDP or SCTP.
type TransportPort struct {
	Protocol string
	Number   int
}

// String returns the port as kubectl prints it.
func (p TransportPort) String() string { return fmt.Sprintf("%d/%s", p.Number, p.Protocol) }

// DivertedPorts returns the ports whose packets a bridge takes from the physical network, whatever their address and VLAN,
// sorted. OVN-Kubernetes has such a flow for each node port of a Service (updateServiceFlowCache in its source).
func (v *Switch) DivertedPorts(ctx context.Context, bridge string) (ports []TransportPort, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := v.dialOpenFlow(ctx, bridge)
	if err != nil {
		return nil, fmt.Errorf("connect to bridge %s: %w", bridge, err)
	}
	if _, err := conn.Write(requestFlows(0, nil)); err != nil {
		return nil, fmt.Errorf("request the flows of bridge %s: %w", bridge, err)
	}
	err = readFlows(bufio.NewReader(conn), func(flow []byte) {
		if port, ok := portDivertedBy(flow); ok {
			ports = append(ports, port)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the flows of bridge %s: %w", bridge, err)
	}
	slices.SortFunc(ports, func(a, b TransportPort) int { return cmp.Or(a.Number-b.Number, cmp.Compare(a.Protocol, b.Protocol)) })
	return slices.Compact(ports), nil
}

// portDivertedBy returns the destination port of a flow that matches nothing else but its input port, and that doesn't
// switch the packets normally.
func portDivertedBy(flow []byte) (TransportPort, bool) {
	be := binary.BigEndian
	match, instructions := matchOf(flow)
	outputToNormal := be.AppendUint32([]byte{0, 0, 0, 16}, portNormal) // the action's type, length and port
	if bytes.Contains(instructions, outputToNormal) {
		return TransportPort{}, false
	}
	for field, protocol := range map[uint32]string{fieldTCPDst: "TCP", fieldUDPDst: "UDP", fieldSCTPDst: "SCTP"} {
		if matchesOnly(match, fieldInPort, fieldEthType, fieldIPProto, field) && be.Uint32(match[fieldInPort]) <= maxPort {
			return TransportPort{protocol, int(be.Uint16(match[field]))}, true
		}
	}
	return TransportPort{}, false
}
