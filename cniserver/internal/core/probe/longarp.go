// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// ConfirmByLongARP is SendLongARP for a result that no other probe will check. A reply doesn't say what it answers, so the
// request is repeated if the workload itself has asked for the host meanwhile.
func (s *Sender) ConfirmByLongARP(ctx context.Context, p Patience, hop Neighbor, size int) bool {
	const readTime = 10 * time.Millisecond
	ownRequests, err := s.listenToWorkload(rawlink.Options{Filter: shortARPFilter(hop.Addr)})
	if err != nil {
		s.err = err
		return false
	}
	defer ownRequests.Close()
	if !s.SendLongARP(ctx, p, hop, size) {
		return false
	}
	hasAsked := rawlink.Await(ctx, ownRequests, readTime, func([]byte) bool { return true }) == nil
	if !hasAsked {
		return true
	}
	s.DiscardLateReplies(ctx)
	return s.SendLongARP(ctx, p, hop, size)
}

// shortARPFilter passes the ARP requests of ordinary length for an IPv4 address.
func shortARPFilter(target netip.Addr) []bpf.Instruction {
	const longest = 128
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeARP, SkipTrue: 7},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}, // the operation
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.ARPOpReply, SkipTrue: 5},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 24, Size: 4}, // the target's address
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(target.AsSlice()), SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: longest, SkipTrue: 1},
		bpf.RetConstant{Val: longest},
		bpf.RetConstant{},
	}
}
