// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnansweredTransactionEndsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go io.Copy(io.Discard, server)
		s := &Session{rpc: newRPC(client, nil)}
		defer s.close()
		began := time.Now()
		err := s.Commit(t.Context())
		if !errors.Is(err, ErrEnded) || !errors.Is(err, errNoAnswer) || time.Since(began) != transactTimeout {
			t.Errorf("Commit = %v after %v, want the session's end after %v", err, time.Since(began), transactTimeout)
		}
	})
}
