// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

const (
	connectTimeout = 5 * time.Second
	monitorTimeout = 30 * time.Second
	probeTimeout   = 15 * time.Second
)

// Session is one connection to a server, with a copy of the rows that follows all changes. It is
// safe for concurrent use.
type Session struct {
	*rpc
	*rows

	endpoint, database string
	clusterID          string // that the database must have; "" for any
	readOnly           bool   // the server took no writes when the session began
	metrics            *metrics

	// abandoned counts the transactions whose caller gave up before the answer, and caughtUp
	// those of them that CatchUp has waited for.
	abandoned, caughtUp atomic.Int64
}

// connect dials one server and reads the rows of a database. tlsConfig is used for an ssl endpoint.
func connect(ctx context.Context, endpoint string, tlsConfig *tls.Config, db *Database) (*Session, error) {
	stream, err := dialStream(ctx, endpoint, tlsConfig)
	if err != nil {
		return nil, fmt.Errorf("dial OVSDB server %s: %w", endpoint, err)
	}
	s := &Session{rows: newRows(), endpoint: endpoint}
	s.rpc = newRPC(stream, s.rows.take)
	err = s.probe(ctx, connectTimeout)
	if err == nil {
		err = s.monitor(ctx, db)
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("OVSDB server %s: %w", endpoint, err)
	}
	return s, nil
}

// monitor reads the rows of a database, and has the server report their changes. From then on,
// transactions are for this database.
func (s *Session) monitor(ctx context.Context, db *Database) error {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	s.database = db.name()
	s.add(db)
	requests, err := s.monitorRequests(ctx, db)
	if err != nil {
		return err
	}
	if err := s.call(ctx, "monitor_cond", []any{s.database, s.database, requests}, s.rows.take); err != nil {
		return fmt.Errorf("monitor database %s: %w", s.database, err)
	}
	return nil
}

func dialStream(ctx context.Context, endpoint string, tlsConfig *tls.Config) (net.Conn, error) {
	scheme, address, _ := strings.Cut(endpoint, ":")
	dialer := &net.Dialer{Timeout: connectTimeout} // includes the TLS handshake
	if scheme == "ssl" {
		return (&tls.Dialer{NetDialer: dialer, Config: tlsConfig}).DialContext(ctx, "tcp", address)
	}
	return dialer.DialContext(ctx, scheme, address)
}

// Restrict replaces Table.Where. From then on, the server sends only rows of the table that meet
// one of the conditions. When Restrict returns, the copy has just these rows.
func (s *Session) Restrict(ctx context.Context, table string, where []libovsdb.Condition) error {
	request := map[string][]libovsdb.MonitorRequest{table: {{Where: where}}}
	return s.call(ctx, "monitor_cond_change", []any{s.database, s.database, request}, func(json.RawMessage) error { return nil })
}

// probe returns when the server has answered.
func (s *Session) probe(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.call(ctx, "echo", []any{}, func(json.RawMessage) error { return nil }); err != nil {
		return fmt.Errorf("no answer: %w", err)
	}
	return nil
}

// Commit makes a transaction. When it returns, the copy has the changes. If the server has refused the
// transaction, the error is a Refusal. After any other error, the transaction may have been made or not.
// The session ends if the server doesn't answer in time, or has become read-only.
func (s *Session) Commit(ctx context.Context, ops ...libovsdb.Operation) error {
	err := commit(ctx, s.transact, s.metrics, ops)
	if errors.Is(err, errNoAnswer) || errors.Is(err, errReadOnly) && !s.readOnly {
		s.end(err)
		return s.reason()
	}
	if err != nil && ctx.Err() != nil {
		s.abandoned.Add(1)
	}
	return err
}

func (s *Session) transact(ctx context.Context, ops []libovsdb.Operation) error {
	params := []any{s.database}
	for _, op := range ops {
		params = append(params, op)
	}
	return s.call(ctx, "transact", params, checkResults)
}

// CatchUp returns when the copy has the changes of all transactions, also of those whose caller
// gave up before the answer. Without such a transaction it returns at once.
func (s *Session) CatchUp(ctx context.Context) error {
	abandoned := s.abandoned.Load()
	if s.caughtUp.Load() >= abandoned {
		return nil
	}
	if err := s.Commit(ctx); err != nil { // the server answers in order
		return fmt.Errorf("wait for earlier transactions: %w", err)
	}
	s.caughtUp.Store(abandoned)
	return nil
}

// Await calls ready now and after every change of a row. It returns when ready returns true or an
// error, when ctx ends, or with ErrEnded when the session ends.
func (s *Session) Await(ctx context.Context, ready func() (bool, error)) error {
	for {
		changed := s.Changed()
		if ok, err := ready(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ended:
			return s.reason()
		case <-changed:
		}
	}
}

// ErrEnded says that the session ended while it was in use. Run opens another.
var ErrEnded = errors.New("OVSDB session ended")
