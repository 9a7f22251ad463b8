// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These constants are from the OpenFlow Switch Specification 1.3, section 7.
const (
	openFlowVersion  = 4
	openFlowHello    = 0
	openFlowError    = 1
	experimenter     = 4
	barrierRequest   = 20
	barrierReply     = 21
	multipartRequest = 18
	multipartReply   = 19
	multipartFlows   = 1
	multipartMore    = 1

	allTables = 0xff
	// Port numbers above maxPort, such as portNormal, have a special meaning.
	maxPort, portNormal = 0xffffff00, 0xfffffffa

	openFlowHeaderLen  = 8
	multipartHeaderLen = 8
	// These are offsets in a flow's statistics.
	flowPriority, flowPackets, flowMatch = 12, 32, 48

	// These are the headers of match fields: class, field, and length, without a mask.
	fieldInPort   = 0x8000<<16 | 0<<9 | 4
	fieldMetadata = 0x8000<<16 | 2<<9 | 8
	fieldEthDst   = 0x8000<<16 | 3<<9 | 6
	fieldEthType  = 0x8000<<16 | 5<<9 | 2
	fieldIPProto  = 0x8000<<16 | 10<<9 | 1
	fieldTCPDst   = 0x8000<<16 | 14<<9 | 2
	fieldUDPDst   = 0x8000<<16 | 16<<9 | 2
	fieldSCTPDst  = 0x8000<<16 | 18<<9 | 2
	// fieldOutport is Open vSwitch's register 15, in which OVN keeps the logical output port.
	fieldOutport = 0x0001<<16 | 15<<9 | 4
)

// runDir returns the directory with the sockets of Open vSwitch.
func (v *Switch) runDir() (string, error) {
	database, ok := strings.CutPrefix(v.cfg.Endpoint, "unix:")
	if !ok {
		return "", errors.New("the daemon doesn't reach Open vSwitch by a unix socket")
	}
	return filepath.Dir(database), nil
}

// dialOpenFlow returns an OpenFlow connection to a bridge, which is closed when ctx ends.
func (v *Switch) dialOpenFlow(ctx context.Context, bridge string) (net.Conn, error) {
	dir, err := v.runDir()
	if err != nil {
		return nil, err
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", filepath.Join(dir, bridge+".mgmt"))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	_, err = conn.Write(openFlowMessage(openFlowHello, nil))
	return conn, err
}

func openFlowMessage(kind byte, body []byte) []byte {
	header := binary.BigEndian.AppendUint16([]byte{openFlowVersion, kind}, uint16(openFlowHeaderLen+len(body)))
	return slices.Concat(header, make([]byte, 4), body)
}

// requestFlows returns the request for the statistics of a table's flows that match at least these encoded fields.
func requestFlows(table byte, fields []byte) []byte {
	anyID := []byte{0xff, 0xff, 0xff, 0xff}
	length := 4 + len(fields)
	return openFlowMessage(multipartRequest, slices.Concat(
		[]byte{0, multipartFlows, 0, 0, 0, 0, 0, 0},
		[]byte{table, 0, 0, 0}, anyID, anyID, // all output ports and groups
		make([]byte, 4+8+8),           // all cookies
		[]byte{0, 1, 0, byte(length)}, // the match's type and length
		fields, make([]byte, (8-length%8)%8),
	))
}

var errRequestRejected = errors.New("ovs-vswitchd has rejected a request in OpenFlow 1.3")

// readReply returns the body of the next message of a kind. It skips all others, except for errors.
func readReply(from io.Reader, kind byte) ([]byte, error) {
	for {
		header := make([]byte, openFlowHeaderLen)
		if _, err := io.ReadFull(from, header); err != nil {
			return nil, err
		}
		body := make([]byte, max(0, int(binary.BigEndian.Uint16(header[2:]))-openFlowHeaderLen))
		if _, err := io.ReadFull(from, body); err != nil {
			return nil, err
		}
		switch header[1] {
		case openFlowError:
			return nil, fmt.Errorf("%w with error %x", errRequestRejected, body[:min(len(body), 4)])
		case kind:
			return body, nil
		}
	}
}

// readFlows reads the replies to requestFlows, and calls see with the statistics of each flow.
func readFlows(from io.Reader, see func(flow []byte)) error {
	be := binary.BigEndian
	for {
		body, err := readReply(from, multipartReply)
		if err != nil {
			return err
		}
		if len(body) < multipartHeaderLen {
			continue
		}
		for flows := body[multipartHeaderLen:]; len(flows) > 0; {
			if len(flows) < flowMatch+4 || be.Uint16(flows) < flowMatch+4 || int(be.Uint16(flows)) > len(flows) {
				return errors.New("the statistics of a flow have an invalid length")
			}
			flow := flows[:be.Uint16(flows)]
			see(flow)
			flows = flows[len(flow):]
		}
		if be.Uint16(body[2:])&multipartMore == 0 {
			return nil
		}
	}
}

// matchOf returns the values of a flow's match fields by their headers, and the rest of the flow, which has its instructions.
func matchOf(flow []byte) (values map[uint32][]byte, rest []byte) {
	match := flow[flowMatch:]
	length := int(binary.BigEndian.Uint16(match[2:]))
	if length < 4 || length > len(match) {
		return nil, nil
	}
	values = map[uint32][]byte{}
	for fields := match[4:length]; len(fields) >= 4 && len(fields) >= 4+int(fields[3]); fields = fields[4+int(fields[3]):] {
		values[binary.BigEndian.Uint32(fields)] = fields[4 : 4+int(fields[3])]
	}
	return values, match[length:]
}

// matchesOnly reports whether a match has exactly these fields.
func matchesOnly(values map[uint32][]byte, fields ...uint32) bool {
	return len(values) == len(fields) && !slices.ContainsFunc(fields, func(field uint32) bool { return values[field] == nil })
}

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
