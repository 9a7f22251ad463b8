// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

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
	if bytes.Equal(frame, t.query.RequestFrame()) {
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
