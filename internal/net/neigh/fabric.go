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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// With ARP and ND suppression, a leaf switch of an EVPN fabric answers from a table that may be out of date. Leaves differ in what
// they do with a request for a host on another leaf (RFC 9161; Linux, net/bridge/br_arp_nd_proxy.c):
//
//	                       RFC 9161     Linux 6.16    Linux before 6.16
//	broadcast request      answered     answered      answered
//	broadcast ARP probe    answered     dropped       dropped
//	unicast request        forwarded    forwarded     answered and forwarded
//	unicast ARP probe      forwarded    forwarded     forwarded
//
// Since commit fee1fc1d5a54, Linux follows the RFC. So the reply to a broadcast only names a host, which is then asked by
// unicast. And silence after broadcast probes means something only if a Lookup finds no host either.

const (
	// duplicateWait is how long further replies to a broadcast get to arrive, as from the second switch of a pair.
	duplicateWait = 20 * time.Millisecond
	// lookupDelay spares the Lookup if a probe is answered at once.
	lookupDelay = 50 * time.Millisecond
)

// A Lookup returns the MAC address that the nearest switch gives for an IPv4 address, or nil.
type Lookup func(context.Context, netip.Addr) net.HardwareAddr

// beside calls ask, which sends broadcast probes for addr, and runs the Lookup meanwhile. If that finds a host first, it ends ask
// and returns the host. Otherwise it returns the error of ask. l may be nil.
func (l Lookup) beside(ctx context.Context, addr netip.Addr, ask func(context.Context) error) (net.HardwareAddr, error) {
	if l == nil || !addr.Is4() {
		return nil, ask(ctx)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	var host net.HardwareAddr
	var looking panics.Group
	looking.Go(func() {
		if backoff.Sleep(ctx, lookupDelay) != nil {
			return
		}
		if host = l(ctx, addr); host != nil {
			end()
		}
	})
	err := ask(ctx)
	if !errors.Is(err, rawlink.ErrNoAnswer) {
		end()
	}
	looking.Wait()
	if err == nil || host == nil {
		return nil, err
	}
	return host, nil
}

// Locate returns the MAC address that the target or a switch gives in reply to broadcasts, or nil. lookUp may be nil.
func (q Query) Locate(ctx context.Context, lookUp Lookup, policy Policy) (net.HardwareAddr, error) {
	if !q.SenderIP.IsUnspecified() {
		lookUp = nil // only probes are dropped
	}
	host, err := lookUp.beside(ctx, q.Target, func(ctx context.Context) error { return q.ResolveWith(ctx, policy) })
	if host != nil || errors.Is(err, rawlink.ErrNoAnswer) {
		return host, nil
	}
	return q.TargetMAC, err
}

// Poll asks a host by unicast (RFC 1122, 2.3.2.1; RFC 4861, 7.3), and reports whether it has the target. The reply may come from
// another MAC address, as it does from some bonds.
func (q Query) Poll(ctx context.Context, host net.HardwareAddr, policy Policy) (bool, error) {
	ignore := func([]byte) bool { return false }
	if err := rawlink.Await(ctx, q.Conn, duplicateWait, ignore); !errors.Is(err, rawlink.ErrNoAnswer) {
		return false, err
	}
	q.To = host
	err := q.ResolveWith(ctx, policy)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return false, nil
	}
	return err == nil, err
}

// tally is a connection that counts the broadcasts of a Query, and the replies from each MAC address.
//
// A reply doesn't say which request it answers, and a busy switch may answer a broadcast while the host is being asked by unicast.
// So a host has answered by itself only if it has more replies than there were broadcasts.
type tally struct {
	rawlink.Conn
	// query sends through the tally.
	query      Query
	broadcasts int
	replies    map[string]int
}

func newTally(q Query) *tally {
	t := &tally{Conn: q.Conn, query: q, replies: map[string]int{}}
	t.query.Conn = t
	return t
}

func (t *tally) Send(frame []byte) error {
	if t.query.To == nil && bytes.Equal(frame, t.query.RequestFrame()) {
		t.broadcasts++
	}
	return t.Conn.Send(frame)
}

func (t *tally) Receive(ctx context.Context) ([]byte, error) {
	frame, err := t.Conn.Receive(ctx)
	if err != nil {
		return nil, err
	}
	if mac, ok := t.query.parseReply(frame); ok {
		t.replies[string(mac)]++
	}
	return frame, nil
}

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
