// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// After all repliers have proved to be gone, a broadcast is repeated furtherTries times. furtherWait is short, because a slow
	// host has had the time of the polls to answer the first one.
	furtherTries, furtherWait = 2, 50 * time.Millisecond
	// maxPolled limits the time of a search. A further replier counts without a poll.
	maxPolled = 4
)

// replierSearch is the state of pollRepliers.
type replierSearch struct {
	*tally
	// pending have replied, and are yet to be polled. dismissed are gone, or are no conflict.
	pending, dismissed []net.HardwareAddr
}

// FindLiveHost is Locate for a host that also answers by unicast. pollSender is the sender address of the unicasts.
func (q Query) FindLiveHost(ctx context.Context, lookUp Lookup, pollSender netip.Addr) (net.HardwareAddr, error) {
	counted := newTally(q)
	first, err := counted.query.Locate(ctx, lookUp, Holder)
	if first == nil {
		return nil, err
	}
	return pollRepliers(ctx, counted, first, pollSender, nil)
}

// pollRepliers returns a host that answers for the target by unicast, or nil. first has just replied to a broadcast, but that may
// have been a switch with an old entry, ahead of the real holder. owner is an optional MAC address that doesn't count.
func pollRepliers(ctx context.Context, counted *tally, first net.HardwareAddr, pollSender netip.Addr, owner net.HardwareAddr) (net.HardwareAddr, error) {
	q := counted.query
	s := replierSearch{tally: counted, pending: []net.HardwareAddr{first}, dismissed: []net.HardwareAddr{q.SenderMAC, owner}}
	for polled, repeated := 0, 0; len(s.pending) > 0 || repeated < furtherTries; {
		if len(s.pending) == 0 {
			repeated++
			if err := sendAndAwait(ctx, q, furtherWait, s.collect); !errors.Is(err, rawlink.ErrNoAnswer) {
				return nil, err
			}
			continue
		}
		if polled == maxPolled {
			return s.pending[0], nil
		}
		polled++
		if host, err := s.pollNext(ctx, pollSender); !errors.Is(err, rawlink.ErrNoAnswer) {
			return host, err
		}
	}
	return nil, nil
}

// collect notes the sender of a reply to the broadcast. It never ends a wait.
func (s *replierSearch) collect(frame []byte) bool {
	if mac, ok := s.query.parseReply(frame); ok && !containsMAC(s.pending, mac) && !containsMAC(s.dismissed, mac) && len(s.pending) <= maxPolled {
		s.pending = append(s.pending, mac)
	}
	return false
}

// pollNext asks the first pending host by unicast, and returns who answers. If nobody does, it dismisses that host, and the error
// is rawlink.ErrNoAnswer.
func (s *replierSearch) pollNext(ctx context.Context, sender netip.Addr) (host net.HardwareAddr, err error) {
	poll := s.query
	poll.SenderIP = sender
	poll.To = s.pending[0]
	isAnswer := func(frame []byte) bool {
		s.collect(frame)
		mac, ok := poll.parseReply(frame)
		host = mac
		return ok && !containsMAC(s.dismissed, mac)
	}
	err = rawlink.Await(ctx, poll.Conn, duplicateWait, s.collect)
	for answers, silences := 0, 0; silences < Holder.Tries && (err == nil || errors.Is(err, rawlink.ErrNoAnswer)); {
		err = sendAndAwait(ctx, poll, Holder.WaitFor(poll.Target), isAnswer)
		if err != nil {
			silences++
			continue
		}
		answers++
		silences = 0
		mayAnswerBroadcast := sender == s.query.SenderIP && max(answers, s.replies[string(host)]) <= s.broadcasts
		if !mayAnswerBroadcast {
			return host, nil
		}
	}
	s.pending = s.pending[1:]
	s.dismissed = append(s.dismissed, poll.To)
	return nil, err
}

// sendAndAwait sends a request as a first transmission, which the node's limit on sent frames never skips.
func sendAndAwait(ctx context.Context, q Query, wait time.Duration, accept func([]byte) bool) error {
	return new(rawlink.Retransmitter).Transmit(ctx, q.Conn, q.sendRequest, wait, accept)
}

func containsMAC(macs []net.HardwareAddr, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(macs, func(other net.HardwareAddr) bool { return bytes.Equal(other, mac) })
}
