// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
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

// The following functions read the tables with Table.Selected, which a host's cache may lack.

// rowsByTable has models by table and UUID.
type rowsByTable map[string]map[string]any

func (s *HostSession) isSelected(table string) bool {
	t := s.tables[table]
	return t != nil && t.Selected
}

// probeTable finds out whether the server has an optional table, which must be a selected one. A host's client doesn't
// tell the schema, nor why it refuses an operation. So the table counts as missing if the server answers something else.
func (s *HostSession) probeTable(ctx context.Context, t *table) error {
	if _, err := s.query(ctx, []libovsdb.Operation{t.selectWhere()}); err == nil {
		return nil
	}
	if err := s.host.Reach(ctx); err != nil {
		return err
	}
	if _, err := s.query(ctx, []libovsdb.Operation{t.selectWhere()}); err != nil { // else the client has just reconnected
		s.setLacking(t.Name)
	}
	return nil
}

// selectTables returns all rows of the selected tables.
func (s *HostSession) selectTables(ctx context.Context) (rowsByTable, error) {
	var ops []libovsdb.Operation
	for _, t := range s.tables {
		if t.Selected && !t.lacking {
			ops = append(ops, t.selectWhere())
		}
	}
	return s.query(ctx, ops)
}

// selectRows returns those of the rows that are of selected tables, and exist.
func (s *HostSession) selectRows(ctx context.Context, ids []RowID) (rowsByTable, error) {
	var ops []libovsdb.Operation
	for _, id := range ids {
		if s.isSelected(id.Table) {
			byUUID := libovsdb.NewCondition("_uuid", libovsdb.ConditionEqual, libovsdb.UUID{GoUUID: id.UUID})
			ops = append(ops, s.tables[id.Table].selectWhere(byUUID))
		}
	}
	return s.query(ctx, ops)
}

func (t *table) selectWhere(where ...libovsdb.Condition) libovsdb.Operation {
	return libovsdb.Operation{Op: libovsdb.OperationSelect, Table: t.Name, Where: append(where, t.Where...), Columns: append([]string{"_uuid"}, t.Columns...)}
}

// query returns what select operations find. Without operations it doesn't ask the server.
func (s *HostSession) query(ctx context.Context, ops []libovsdb.Operation) (rowsByTable, error) {
	found := rowsByTable{}
	if len(ops) == 0 {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, transactTimeout)
	defer cancel()
	text, err := s.host.results(ctx, ops)
	if err != nil {
		return nil, fmt.Errorf("select rows: %v", err) // not a Refusal of the caller's transaction
	}
	var results []libovsdb.OperationResult
	if err := json.Unmarshal(text, &results); err != nil {
		return nil, fmt.Errorf("select rows: %w", err)
	}
	if len(results) != len(ops) {
		return nil, fmt.Errorf("select rows: %d results for %d operations", len(results), len(ops))
	}
	for i, op := range ops {
		if err := found.add(s.tables[op.Table], results[i].Rows); err != nil {
			return nil, fmt.Errorf("select rows of table %s: %w", op.Table, err)
		}
	}
	return found, nil
}

func (r rowsByTable) add(t *table, rows []libovsdb.Row) error {
	if r[t.Name] == nil {
		r[t.Name] = map[string]any{}
	}
	for _, row := range rows {
		uuid, ok := row["_uuid"].(libovsdb.UUID)
		if !ok {
			return fmt.Errorf("_uuid is %v", row["_uuid"])
		}
		m, err := model.CreateModel(t.db.Model, t.Name, &row, uuid.GoUUID)
		if err != nil {
			return err
		}
		r[t.Name][uuid.GoUUID] = m
	}
	return nil
}

// A host has models of its own, of another schema version and perhaps of another libovsdb. What they
// share with ours are the tags that name the columns.

var fieldIndexes sync.Map // by a model's type: the index of each column's field

// columnFields returns a function that finds a model's field for a column. Its result is invalid if there is none.
func columnFields(row any) func(column string) reflect.Value {
	value := reflect.ValueOf(row).Elem()
	known, ok := fieldIndexes.Load(value.Type())
	if !ok {
		indexes := map[string]int{}
		for field := range value.Type().Fields() {
			indexes[field.Tag.Get("ovsdb")] = field.Index[0]
		}
		known, _ = fieldIndexes.LoadOrStore(value.Type(), indexes)
	}
	return func(column string) reflect.Value {
		if index, ok := known.(map[string]int)[column]; ok {
			return value.Field(index)
		}
		return reflect.Value{}
	}
}

// hostUUID returns a row's UUID. libovsdb accepts no model without one.
func hostUUID(row any) string { return columnFields(row)("_uuid").String() }

// fromHost returns our model for one of the host's, and its large set. They share maps and slices with it.
func (t *table) fromHost(hostRow any) (row any, largeSet []string, err error) {
	row, err = t.db.Model.NewModel(t.Name)
	if err != nil {
		return nil, nil, err
	}
	theirs, ours := columnFields(hostRow), columnFields(row)
	ours("_uuid").Set(theirs("_uuid"))
	for _, column := range t.Columns {
		from, to := theirs(column), ours(column)
		switch {
		case !from.IsValid() && slices.Contains(t.Optional, column):
		case !from.IsValid() || from.Type() != to.Type():
			return nil, nil, fmt.Errorf("the host's model of table %s, %T, has no field of type %v for column %s", t.Name, hostRow, to.Type(), column)
		case column == t.LargeSet:
			largeSet = from.Interface().([]string)
		default:
			to.Set(from)
		}
	}
	return row, largeSet, nil
}

// symmetricDifference returns the elements that only one of two sets has. It hashes only those that have
// changed their position, which are few: libovsdb fills a gap with the last element, and appends new ones.
func symmetricDifference(a, b []string) []string {
	odd := map[string]bool{}
	for i := range max(len(a), len(b)) {
		if i < len(a) && i < len(b) && a[i] == b[i] {
			continue
		}
		if i < len(a) {
			odd[a[i]] = !odd[a[i]]
		}
		if i < len(b) {
			odd[b[i]] = !odd[b[i]]
		}
	}
	maps.DeleteFunc(odd, func(_ string, isOdd bool) bool { return !isOdd })
	return slices.Collect(maps.Keys(odd))
}
