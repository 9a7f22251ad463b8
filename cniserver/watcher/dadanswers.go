// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Any pod can multicast more neighbor advertisements than a port's quota allows, but port security limits it to its own
// addresses. So the advertisements for the addresses that the guest has probed are a class of their own, and the filter
// passes them while it blocks the others.

const (
	// maxProbed is how many probed addresses the filter has room for.
	maxProbed = 16
	// readDelay is longer than a frame waits to be read. A probe may be that much older than the filter for its answer.
	readDelay = missedFor - mutedFor

	// Offsets in a frame with a neighbor advertisement, and the hop limit that shows that no router has forwarded it.
	hopLimit     = ether.HeaderLen + 7
	advertTarget = icmpType + 8
	notForwarded = 255
)

// probedAddress is an address for which the guest has run duplicate address detection.
type probedAddress struct {
	addr netip.Addr
	// first and last are when the first and the last probe were read.
	first, last time.Time
}

// classify returns the class of a frame at the port. It checks an advertisement as acceptDADAnswers does.
func (t *watchedPort) classify(frame []byte, toGuest bool) frameClass {
	c := t.listener.classify(frame, toGuest)
	if c != announcements || len(frame) < advertTarget+16 || frame[nextHeader] != unix.IPPROTO_ICMPV6 || frame[hopLimit] != notForwarded {
		return c
	}
	if frame[icmpType] == neighborAdvert && frame[icmpType+1] == 0 && t.indexOfProbed(netip.AddrFrom16([16]byte(frame[advertTarget:]))) >= 0 {
		return dadAnswers
	}
	return c
}

func (t *watchedPort) indexOfProbed(addr netip.Addr) int {
	return slices.IndexFunc(t.probed, func(p probedAddress) bool { return p.addr == addr })
}

// awaitDADAnswer makes the filter pass the answers to a probe for an address. It reports whether it is certain that the
// answer to the probe which was just read will be reported, or else its loss.
func (t *watchedPort) awaitDADAnswer(now time.Time, addr netip.Addr) (isCertain bool, err error) {
	probed := slices.Clone(t.probed)
	i := t.indexOfProbed(addr)
	if i < 0 {
		probed = slices.DeleteFunc(probed, func(p probedAddress) bool { return len(t.probed) == maxProbed && now.Sub(p.last) >= missedFor })
		if len(probed) == maxProbed {
			return false, nil
		}
		i, probed = len(probed), append(probed, probedAddress{addr: addr, first: now})
	}
	probed[i].last = now
	if err := t.socket.changeFilter(func() { t.probed = probed }); err != nil {
		t.reportMissedDADAnswers(now)
		return false, err
	}
	wasBlocked := t.enabled&announcements == 0 || now.Sub(t.announcementsResumed) < readDelay
	return now.Sub(t.missed) >= missedFor && (!wasBlocked || now.Sub(probed[i].first) >= readDelay), nil
}

// acceptDADAnswers returns BPF instructions that accept the multicast advertisements for some addresses. Other frames fall through.
// Port security checks the target only with the hop limit and the code of neighbor discovery, so the filter requires those.
func acceptDADAnswers(probed []probedAddress) []bpf.Instruction {
	if len(probed) == 0 {
		return nil
	}
	onlyIf := func(load bpf.Instruction, test bpf.JumpTest, value uint32, body []bpf.Instruction) []bpf.Instruction {
		return append([]bpf.Instruction{load, bpf.JumpIf{Cond: test, Val: value, SkipFalse: uint8(len(body))}}, body...)
	}
	const words = 4
	var out []bpf.Instruction
	for word := range words { // See storeMAC.
		out = append(out, bpf.LoadAbsolute{Off: uint32(advertTarget + 4*word), Size: 4}, bpf.StoreScratch{N: word})
	}
	for _, p := range probed {
		match := []bpf.Instruction{bpf.RetConstant{Val: wholeFrame}}
		for word := range words {
			match = onlyIf(bpf.LoadScratch{N: word}, bpf.JumpEqual, binary.BigEndian.Uint32(p.addr.AsSlice()[4*word:]), match)
		}
		out = append(out, match...)
	}
	out = onlyIf(bpf.LoadAbsolute{Off: 0, Size: 1}, bpf.JumpBitsSet, 1, out)
	out = onlyIf(bpf.LoadAbsolute{Off: icmpType, Size: 2}, bpf.JumpEqual, neighborAdvert<<8, out)
	out = onlyIf(bpf.LoadAbsolute{Off: nextHeader, Size: 2}, bpf.JumpEqual, unix.IPPROTO_ICMPV6<<8|notForwarded, out)
	return onlyIf(bpf.LoadAbsolute{Off: 12, Size: 2}, bpf.JumpEqual, unix.ETH_P_IPV6, out)
}
