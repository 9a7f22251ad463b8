// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// transactTimeout limits a transaction. A server can answer other requests while it holds one back,
// as a relay does when its source hangs.
const transactTimeout = time.Minute

var (
	errNoAnswer = errors.New("no answer to a transaction")
	errReadOnly = errors.New("it is read-only, as a backup server is")
)

// Refusal is the error of a transaction that the server has refused.
type Refusal struct {
	// Operation is the index of the operation that failed. If it is beyond the last one, a
	// constraint failed that the server checks at the end (RFC 7047, 4.1.3).
	Operation       int
	Reason, Details string
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("OVSDB server refuses operation %d: %s: %s", r.Operation, r.Reason, r.Details)
}

// transactFunc sends a transaction, and returns what checkResults makes of the answer.
type transactFunc func(ctx context.Context, ops []libovsdb.Operation) error

// commit makes a transaction with a deadline, and counts it.
func commit(ctx context.Context, transact transactFunc, m *metrics, ops []libovsdb.Operation) error {
	began := time.Now()
	err := transact.within(ctx, transactTimeout, ops)
	m.transacted(ops, time.Since(began), err)
	return err
}

// checkWritable makes a transaction that counts as a write, but changes nothing. Only that shows a
// backup server, which _Server calls a standalone leader. A relay passes it on to its source.
func checkWritable(ctx context.Context, transact transactFunc) error {
	return transact.within(ctx, probeTimeout, []libovsdb.Operation{{Op: libovsdb.OperationCommit, Durable: new(false)}})
}

func (transact transactFunc) within(ctx context.Context, timeout time.Duration, ops []libovsdb.Operation) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := transact(limited, ops)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fmt.Errorf("%w within %v", errNoAnswer, timeout)
	}
	return err
}

// checkResults returns the first error in the results of a transaction (RFC 7047, 4.1.3).
func checkResults(text json.RawMessage) error {
	var results []struct{ Error, Details string }
	if err := json.Unmarshal(text, &results); err != nil {
		return fmt.Errorf("results of a transaction: %w", err)
	}
	for i, r := range results {
		if r.Error == "not allowed" { // no fault of the operation
			return errReadOnly
		}
		if r.Error != "" {
			return &Refusal{i, r.Error, r.Details}
		}
	}
	return nil
}
