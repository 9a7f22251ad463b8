// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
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
