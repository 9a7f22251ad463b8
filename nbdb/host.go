// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// HostClient is a libovsdb client that the host program has already, with any models of the northbound
// database. Package hostclient makes one of a client.Client. The interface has no type of libovsdb, since
// that has two module paths.
type HostClient interface {
	// Transact sends a JSON array of operations, and returns the array of their results. The cache has
	// the changes by then.
	Transact(ctx context.Context, operations json.RawMessage) (json.RawMessage, error)
	// Echo returns nil if the server answers.
	Echo(ctx context.Context) error
	// Generation returns a comparable value that changes when the cache is emptied, or nil if there is no cache.
	Generation() any
	// Row returns a cached row, or nil. It points to a struct with "ovsdb" tags, which nobody changes.
	Row(table, uuid string) any
	// Rows returns the cached rows of a table, by UUID.
	Rows(table string) map[string]any
	// Watch calls changed with each row that this generation of the cache gains, changes or loses, until
	// stop is called. Calls may be late, or missing.
	Watch(changed func(table string, row any)) (stop func())
}

// refresh has a session on a host's client read the rows that a transaction has written, since the client's
// events come later. Other sessions have these rows already.
func (s *Session) refresh(ctx context.Context, written []ovsdb.RowID) error {
	host, ok := s.session.(*ovsdb.HostSession)
	if !ok {
		return nil
	}
	if err := host.Refresh(ctx, written); err != nil {
		return fmt.Errorf("read OVN's northbound database: %w", err)
	}
	return nil
}

// writtenRows returns the rows that changes insert, change or delete.
func writtenRows(changes []Change) []ovsdb.RowID {
	var written []ovsdb.RowID
	for _, c := range changes {
		for _, e := range c.edits {
			r := cmp.Or(e.want, e.have)
			written = append(written, ovsdb.RowID{Table: r.table.name, UUID: *r.uuid})
		}
	}
	return written
}
