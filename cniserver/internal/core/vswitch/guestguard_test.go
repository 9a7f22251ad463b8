// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

func TestReadGuardFlows(t *testing.T) {
	const securityTable, lookupTable, aclTable = 73, 72, 17
	be := binary.BigEndian
	field := func(header uint32, value ...byte) []byte { return append(be.AppendUint32(nil, header), value...) }
	flow := func(table byte, further ...[]byte) []byte {
		fields := slices.Concat(field(fieldMetadata, make([]byte, 8)...), field(0x80000806, 2, 0, 0, 0, 0, 1), slices.Concat(further...))
		stats := slices.Concat(make([]byte, flowMatch), []byte{0, 1, 0, byte(4 + len(fields))}, fields)
		be.PutUint16(stats, uint16(len(stats)))
		stats[2] = table
		return stats
	}
	inport, arp, ipv4 := field(0x00011c04, 0, 0, 0, 1), field(fieldEthType, 8, 6), field(fieldEthType, 8, 0)
	sender := func(address ...byte) []byte { return field(0x80002c04, address...) }
	senders := func(first byte) []byte { return field(0x80002d08, 192, 0, 2, first, 255, 255, 255, 254) }
	unicast := field(0x8000070c, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0)
	open := slices.Concat(flow(securityTable, inport, ipv4), flow(securityTable, inport, arp), flow(lookupTable))
	guarded := slices.Concat(open, flow(aclTable, unicast), flow(aclTable, inport), flow(aclTable, arp, sender(0, 0, 0, 0)))
	for name, test := range map[string]struct {
		flows [][]byte
		want  outcome.Result
	}{
		"no guard":                     {[][]byte{open}, outcome.Untested},
		"no address yet":               {[][]byte{guarded}, outcome.Failed},
		"another address":              {[][]byte{guarded, flow(aclTable, arp, sender(192, 0, 2, 8))}, outcome.Failed},
		"another prefix":               {[][]byte{guarded, flow(aclTable, arp, senders(8))}, outcome.Failed},
		"only the guard of replies":    {[][]byte{guarded, flow(aclTable-4, ipv4, field(0x80001708, 192, 0, 0, 0, 192, 0, 0, 0))}, outcome.Failed},
		"listed":                       {[][]byte{guarded, flow(aclTable, arp, sender(192, 0, 2, 7))}, outcome.Passed},
		"in a prefix":                  {[][]byte{guarded, flow(aclTable, arp, senders(6))}, outcome.Passed},
		"the guest may choose":         {[][]byte{guarded, flow(aclTable)}, outcome.Passed},
		"pinned, beside an open trunk": {[][]byte{guarded, flow(securityTable, inport, arp, sender(192, 0, 2, 7))}, outcome.Passed},
	} {
		reply := openFlowMessage(multipartReply, slices.Concat(make([]byte, multipartHeaderLen), slices.Concat(test.flows...)))
		if got, err := readGuardFlows(bytes.NewReader(reply), netip.MustParseAddr("192.0.2.7")); err != nil || got.Allowed != test.want {
			t.Errorf("%s: got %v, %v; want %v", name, got.Allowed, err, test.want)
		}
	}
}
