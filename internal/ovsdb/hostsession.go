// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ovn-org/libovsdb/model"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// resyncInterval is how often all rows are compared with the host's cache, which drops events when
// 65,536 are waiting.
const resyncInterval = time.Minute

// RowID names a row.
type RowID struct{ Table, UUID string }

// HostSession has a copy of one generation of a HostClient's cache. The client's events only say
// which rows to read again, so their order and delay don't matter. It is safe for concurrent use.
type HostSession struct {
	*rows
	host       *Host
	generation any

	queueMu sync.Mutex
	queue   map[RowID]struct{}
	queued  chan struct{}

	readMu    sync.Mutex         // held from reading the cache until the copy has the result
	largeSets map[RowID][]string // as they were last read
}

func newHostSession(h *Host) *HostSession {
	return &HostSession{
		rows:       NewCopy(h.cfg.Database).rows,
		host:       h,
		generation: h.client.Generation(),
		queue:      map[RowID]struct{}{},
		queued:     make(chan struct{}, 1),
		largeSets:  map[RowID][]string{},
	}
}

func (s *HostSession) load(ctx context.Context) error {
	for _, t := range s.host.cfg.Database.tables {
		var err error
		switch {
		case t.OptionalTable:
			err = s.probeTable(ctx, s.tables[t.Name])
		case !t.Selected:
			err = s.host.checkMonitored(ctx, t.Name)
		}
		if err != nil {
			return err
		}
	}
	return s.Resync(ctx)
}

// Commit is like Session.Commit, but the copy has the changes only soon afterwards, or after Refresh.
func (s *HostSession) Commit(ctx context.Context, ops ...libovsdb.Operation) error {
	if err := s.checkGeneration(); err != nil {
		return err
	}
	if err := commit(ctx, s.host.transact, s.host.cfg.metrics, ops); err != nil {
		return err
	}
	for _, op := range ops {
		if op.Op == libovsdb.OperationInsert && !s.isSelected(op.Table) && s.host.client.Row(op.Table, op.UUID) == nil {
			return s.host.checkMonitored(ctx, op.Table)
		}
	}
	return nil
}

// probe uses Echo, since hosts log each transaction.
func (s *HostSession) probe(ctx context.Context) error {
	if err := s.host.echo(ctx); err != nil {
		return fmt.Errorf("no answer: %w", err)
	}
	return s.checkGeneration()
}

// checkGeneration returns an error if the cache was emptied. No event tells of that.
func (s *HostSession) checkGeneration() error {
	if s.generation == nil || s.host.client.Generation() != s.generation {
		return fmt.Errorf("%w: the host's client has emptied its cache", ErrEnded)
	}
	return nil
}

// enqueue runs in the goroutine that delivers all of the host's events, so it never waits.
func (s *HostSession) enqueue(table string, row any) {
	if s.tables[table] == nil {
		return
	}
	s.queueMu.Lock()
	s.queue[RowID{table, hostUUID(row)}] = struct{}{}
	s.queueMu.Unlock()
	select {
	case s.queued <- struct{}{}:
	default:
	}
}

func (s *HostSession) followEvents(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.queued:
		}
		s.queueMu.Lock()
		queue := s.queue
		s.queue = map[RowID]struct{}{}
		s.queueMu.Unlock()
		if err := s.Refresh(ctx, slices.Collect(maps.Keys(queue))); err != nil {
			return err
		}
	}
}

// Refresh reads rows from the host's cache, and those of selected tables from the server.
func (s *HostSession) Refresh(ctx context.Context, ids []RowID) error {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	selected, err := s.selectRows(ctx, ids)
	if err != nil {
		return err
	}
	return s.update(ids, func(id RowID) any {
		if s.isSelected(id.Table) {
			return selected[id.Table][id.UUID]
		}
		return s.host.client.Row(id.Table, id.UUID)
	})
}

// Resync is Refresh for all rows.
func (s *HostSession) Resync(ctx context.Context) error {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	listed, err := s.selectTables(ctx)
	if err != nil {
		return err
	}
	var ids []RowID
	for name, t := range s.tables {
		if !t.Selected {
			listed[name] = s.host.client.Rows(name)
		}
		for uuid := range listed[name] {
			ids = append(ids, RowID{name, uuid})
		}
		for uuid := range t.rows {
			if listed[name][uuid] == nil {
				ids = append(ids, RowID{name, uuid})
			}
		}
	}
	return s.update(ids, func(id RowID) any {
		if row := listed[id.Table][id.UUID]; row != nil || s.isSelected(id.Table) {
			return row
		}
		return s.host.client.Row(id.Table, id.UUID) // it may be newer than the list of its table
	})
}

// update brings some rows of the copy up to date, and the rows that their large sets have gained or
// lost: followers must find a member when they hear of the set.
func (s *HostSession) update(ids []RowID, read func(RowID) any) error {
	var changes []rowChange
	done := map[RowID]bool{}
	for work := slices.Clone(ids); len(work) > 0; work = work[1:] {
		id := work[0]
		if done[id] || s.tables[id.Table] == nil {
			continue
		}
		done[id] = true
		change, err := s.compare(id, read(id))
		if err != nil {
			return err
		}
		if change.before != change.after || len(change.toggled) > 0 {
			changes = append(changes, change)
			work = append(work, change.referredTo()...)
		}
	}
	if err := s.checkGeneration(); err != nil { // else an emptied cache would look like deletions
		return err
	}
	s.apply(changes)
	return nil
}

// compare returns how a row has changed, and notes its large set. An unchanged model stays the same pointer.
func (s *HostSession) compare(id RowID, hostRow any) (rowChange, error) {
	t := s.tables[id.Table]
	change := rowChange{table: t, uuid: id.UUID, before: t.rows[id.UUID]}
	if hostRow == nil {
		delete(s.largeSets, id)
		return change, nil
	}
	row, elements, err := t.fromHost(hostRow)
	if err != nil {
		return change, err
	}
	change.after = row
	if change.before != nil && model.Equal(change.before, row) {
		change.after = change.before
	}
	if t.LargeSet != "" {
		change.toggled = symmetricDifference(s.largeSets[id], elements)
		s.largeSets[id] = elements
	}
	return change, nil
}

// referredTo returns the rows that the toggled elements stand for, if they are references.
func (c rowChange) referredTo() []RowID {
	if len(c.toggled) == 0 {
		return nil
	}
	table, err := c.table.largeSetSchema().TypeObj.Key.RefTable()
	if err != nil { // the elements are no UUIDs
		return nil
	}
	ids := make([]RowID, len(c.toggled))
	for i, uuid := range c.toggled {
		ids[i] = RowID{table, uuid}
	}
	return ids
}
