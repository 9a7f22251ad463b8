// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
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
			return nil, fmt.Errorf("ovs-vswitchd has rejected a request in OpenFlow 1.3 with error %x", body[:min(len(body), 4)])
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
