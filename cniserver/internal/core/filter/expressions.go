// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// rule returns a rule that gives a verdict on the frames for which all matches hold.
func rule(verdict expr.VerdictKind, matches ...[]expr.Any) []expr.Any {
	return append(slices.Concat(matches...), &expr.Verdict{Kind: verdict})
}

func hasEtherType(etherType uint16) []expr.Any {
	return []expr.Any{load(expr.PayloadBaseLLHeader, 12, 2), compare(expr.CmpOpEq, bigEndian(etherType)...)}
}

// load returns an nftables expression that loads bytes of a header. The rule doesn't match if the frame is too short.
func load(from expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: 1, Base: from, Offset: offset, Len: length}
}

// mask returns an nftables expression that keeps only these bits of the previously loaded value.
func mask(bits ...byte) expr.Any {
	return &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(bits)), Mask: bits, Xor: make([]byte, len(bits))}
}

func bigEndian(value uint16) []byte { return binary.BigEndian.AppendUint16(nil, value) }

// compare returns an nftables expression that compares the previously loaded value with data.
func compare(op expr.CmpOp, data ...byte) expr.Any { return &expr.Cmp{Register: 1, Op: op, Data: data} }

// changesFrames reports whether a rule writes into frames. Newer kernels reject that in a user namespace.
func changesFrames(rule []expr.Any) bool {
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		payload, ok := e.(*expr.Payload)
		return ok && payload.OperationType == expr.PayloadWrite
	})
}

// An ownedSpan is consecutive addresses of one MAC address. Rules match spans, because each packet walks all rules, and a NIC
// can have hundreds of virtual IPs.
type ownedSpan struct {
	addrspan.Span
	owner net.HardwareAddr
}

// spansByOwner returns the fewest spans that have the addresses of a list.
func spansByOwner(list portaddr.List) (spans []ownedSpan) {
	byMAC := map[string][]netip.Addr{}
	for _, a := range list {
		byMAC[a.MAC] = append(byMAC[a.MAC], a.Addr())
	}
	for _, mac := range slices.Sorted(maps.Keys(byMAC)) {
		owner, _ := net.ParseMAC(mac) // the daemon has formatted it
		for _, span := range addrspan.Of(byMAC[mac]) {
			spans = append(spans, ownedSpan{span, owner})
		}
	}
	return spans
}

// isInSpan returns nftables expressions that match if the field has an address of a span.
func (f addressField) isInSpan(s addrspan.Span) []expr.Any {
	return []expr.Any{load(f.base, f.offset, uint32(s.First.BitLen()/8)), compareWithSpan(s)}
}

func compareWithSpan(s addrspan.Span) expr.Any {
	if s.First == s.Last {
		return compare(expr.CmpOpEq, s.First.AsSlice()...)
	}
	return &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: s.First.AsSlice(), ToData: s.Last.AsSlice()}
}
