// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// securityFlow returns the statistics of a flow of port security, which matches packets to the addresses of a prefix.
func securityFlow(port byte, priority uint16, to string, packets uint64) []byte {
	be := binary.BigEndian
	field := func(header uint32, value ...byte) []byte { return append(be.AppendUint32(nil, header), value...) }
	prefix := netip.MustParsePrefix(to)
	var ethType uint16 = unix.ETH_P_IP
	var exact, masked uint32 = 0x80001804, 0x80001908
	if prefix.Addr().Is6() {
		ethType, exact, masked = unix.ETH_P_IPV6, 0x80003610, 0x80003720
	}
	fields := slices.Concat(field(fieldOutport, 0, 0, 0, port), field(fieldMetadata, make([]byte, 8)...),
		field(fieldEthDst, 2, 0, 0, 0, 0, 1), field(fieldEthType, be.AppendUint16(nil, ethType)...))
	switch {
	case prefix.IsSingleIP():
		fields = append(fields, field(exact, prefix.Addr().AsSlice()...)...)
	case prefix.Bits() > 0:
		fields = slices.Concat(fields, field(masked, prefix.Addr().AsSlice()...), net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen()))
	}
	flow := slices.Concat(make([]byte, flowMatch), []byte{0, 1, 0, byte(4 + len(fields))}, fields)
	be.PutUint16(flow, uint16(len(flow)))
	be.PutUint16(flow[flowPriority:], priority)
	be.PutUint64(flow[flowPackets:], packets)
	return flow
}

func TestReadAddressFlows(t *testing.T) {
	const v4, v6 = "192.0.2.7", "2001:db8::7"
	allow := func(port byte, to string) []byte { return securityFlow(port, 95, to, 0) }
	dhcpOnly := func(port byte) []byte {
		return slices.Concat(securityFlow(port, 90, "0.0.0.0/0", 3), securityFlow(port, 90, "::/0", 3),
			allow(port, "0.0.0.0/32"), securityFlow(port, 95, "255.255.255.255/32", 2), allow(port, "224.0.0.0/4"), allow(port, "ff00::/8"))
	}
	passed, failed := AddressFlows{Allowed: outcome.Passed}, AddressFlows{Allowed: outcome.Failed}
	for name, test := range map[string]struct {
		addr  string
		flows [][]byte
		want  AddressFlows
	}{
		"no port security":        {v4, nil, AddressFlows{}},
		"only DHCP":               {v4, [][]byte{dhcpOnly(1)}, failed},
		"an earlier address":      {v4, [][]byte{dhcpOnly(1), allow(1, "192.0.2.8/32")}, failed},
		"pinned":                  {v4, [][]byte{dhcpOnly(1), allow(1, v4+"/32")}, passed},
		"in use":                  {v4, [][]byte{dhcpOnly(1), securityFlow(1, 95, v4+"/32", 1)}, AddressFlows{outcome.Passed, true}},
		"open":                    {v4, [][]byte{allow(1, "0.0.0.0/0"), dhcpOnly(1)}, passed},
		"in a prefix":             {v4, [][]byte{dhcpOnly(1), allow(1, "192.0.2.0/29")}, passed},
		"open on another network": {v4, [][]byte{dhcpOnly(1), dhcpOnly(2), allow(2, "0.0.0.0/0")}, failed},
		"beside another network":  {v4, [][]byte{dhcpOnly(1), dhcpOnly(2), allow(1, v4+"/32")}, passed},
		"a flow of another stage": {v4, [][]byte{dhcpOnly(1), securityFlow(1, 100, v4+"/32", 1)}, failed},
		"IPv6 on an open port":    {v6, [][]byte{dhcpOnly(1), allow(1, "0.0.0.0/0")}, failed},
		"IPv6":                    {v6, [][]byte{dhcpOnly(1), allow(1, v6+"/128")}, passed},
	} {
		reply := openFlowMessage(multipartReply, slices.Concat(make([]byte, multipartHeaderLen), slices.Concat(test.flows...)))
		if got, err := readAddressFlows(bytes.NewReader(reply), netip.MustParseAddr(test.addr)); err != nil || got != test.want {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, test.want)
		}
	}
}

func TestUnreadableAddressFlows(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.7")
	helloFailed := openFlowMessage(openFlowError, make([]byte, 4))
	if got, err := readAddressFlows(bytes.NewReader(helloFailed), addr); err != nil || got.Allowed != outcome.Untested {
		t.Errorf("a bridge without OpenFlow 1.3: got %+v, %v; want no result and no error", got, err)
	}
	if got, err := readAddressFlows(bytes.NewReader(nil), addr); err == nil || got.Allowed != outcome.Untested {
		t.Errorf("a closed connection: got %+v, %v; want an error", got, err)
	}
}
