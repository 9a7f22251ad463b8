// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// ovn-northd handles all changes since its last run at once. Some versions go wrong if these changes delete a row and create
// one with the same name: OVN 25.09.0 to 25.09.3, 26.03.0 and 26.03.1 remove such a port group from the southbound database, which
// turns its ACLs off. The same happens to a group that stays while its switch is deleted and created.
//
// So Apply doesn't delete switches and port groups. It retires them: it empties them, and
// replaces their external_ids by a mark. A Session treats a retired row as gone. If a row with its name is wanted again, Apply
// fills the retired one instead of inserting another. The sweeper deletes the rest once ovn-northd has seen them empty. The
// marks are all the state that there is, so a later session or controller goes on where this one ends.
//
// A router is deleted at once, together with its ports. ovn-northd removes MAC bindings only in a run that deletes a port. If
// ovn-controller wrote one for an emptied router, it would keep the datapath from being deleted, and fail all of ovn-northd's transactions.
// The next router of that name gets another UUID. If one run of OVN 26.03 sees a router go and return with the same UUID, it
// keeps the freed datapath instead of the new one, and may crash. The unique names of its ports keep a router from being created twice.

// retiredKey is the only key in the external_ids of a retired row. Its value is new for each transaction. The
// session finds retired rows by it, as it finds others by the key of their group.
const retiredKey = "ovn-dhcp-ipam/retired"

func isRetired(ids map[string]string) bool { return len(ids) == 1 && ids[retiredKey] != "" }

// retirableTable returns the table of a name if its rows are retired, and otherwise nil.
func retirableTable(name string) *table {
	i := slices.IndexFunc(allTables, func(t *table) bool { return t.name == name && t.emptied != nil })
	if i < 0 {
		return nil
	}
	return allTables[i]
}

func deletesRetirable(op operation) bool {
	return op.Op == libovsdb.OperationDelete && retirableTable(op.Table) != nil
}

func deletesRouter(op operation) bool {
	return op.Op == libovsdb.OperationDelete && op.Table == nb.LogicalRouterTable
}

// retireRows changes the operations that delete rows of retirable tables, so that they retire them. If one deletes a router, it
// adds the same precaution as a sweep. It leaves them as they are if no ovn-northd has ever run on the database, since the first
// one begins with a full recompute.
func (s *Session) retireRows(ctx context.Context, ops []operation) ([]operation, error) {
	hasRouter := slices.ContainsFunc(ops, deletesRouter)
	if !hasRouter && !slices.ContainsFunc(ops, deletesRetirable) {
		return ops, nil
	}
	global, err := s.readGlobal(ctx)
	if err != nil || !global.hasNorthd() {
		return ops, err
	}
	if hasRouter {
		ops = append(ops, global.recomputeDatapaths())
	}
	mark := ovsMap(map[string]string{retiredKey: uuid.NewString()})
	for i := range ops {
		if op := &ops[i]; deletesRetirable(*op) {
			op.Op = libovsdb.OperationUpdate
			op.Row = maps.Clone(retirableTable(op.Table).emptied)
			op.Row[externalIDs] = mark
		}
	}
	return ops, nil
}

// reviveRows changes the operations that insert a row with the name of a retired one, so that they fill that row. It returns
// these rows, and the checks that they are still retired.
func (s *Session) reviveRows(ops []operation) (revived []retiredRow, checks []operation) {
	for i := range ops {
		op := &ops[i]
		if op.Op != libovsdb.OperationInsert || retirableTable(op.Table) == nil {
			continue
		}
		name, _ := op.Row["name"].(string)
		rows := s.retiredRows(op.Table, name)
		if len(rows) == 0 {
			continue
		}
		row := rows[0]
		op.Op = libovsdb.OperationUpdate
		op.UUID = ""
		op.Where = byUUID(row.uuid)
		revived = append(revived, row)
		checks = append(checks, wait("make sure that "+noun(op.Table)+" "+name+" is unused", op.Table, row.unchanged(), "name", name))
	}
	return revived, checks
}

// retiredRow is a row as it was retired.
type retiredRow struct{ table, uuid, mark string }

// retiredRows returns the retired rows of a table that have a name. With retiredKey for the name, it returns all.
func (s *Session) retiredRows(table, name string) []retiredRow {
	var rows []retiredRow
	for _, found := range s.session.Find(table, name) {
		if m := found.(rowModel); isRetired(m.GetExternalIDs()) {
			rows = append(rows, retiredRow{table: table, uuid: m.GetUUID(), mark: m.GetExternalIDs()[retiredKey]})
		}
	}
	return rows
}

// unchanged returns the conditions that the row meets unless it has been used again since, by us or by another program.
func (r retiredRow) unchanged() []libovsdb.Condition {
	return append(byUUID(r.uuid),
		libovsdb.NewCondition(externalIDs, libovsdb.ConditionEqual, ovsMap(map[string]string{retiredKey: r.mark})),
		libovsdb.NewCondition("ports", libovsdb.ConditionEqual, uuidSet()),
	)
}

// Each sweep makes every ovn-controller of the zone write to the southbound database. So after a burst of sweeps there is
// only one in each interval, however many rows are retired.
const (
	sweepBurst    = 10
	sweepInterval = 20 * time.Second
)

// keepSweeping deletes retired rows until ctx ends.
func (s *Session) keepSweeping(ctx context.Context, log *slog.Logger) {
	due := make(chan struct{}, 1)
	schedule := func() {
		select {
		case due <- struct{}{}:
		default:
		}
	}
	s.session.Follow(func(table string, _, after any) {
		if after != nil && retirableTable(table) != nil && isRetired(after.(rowModel).GetExternalIDs()) {
			schedule()
		}
	})
	schedule()
	limiter := rate.NewLimiter(rate.Every(sweepInterval), sweepBurst)
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		}
		if len(s.allRetiredRows()) == 0 {
			continue
		}
		if limiter.Wait(ctx) != nil {
			return
		}
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			log.Warn("can't delete emptied rows from OVN's northbound database; trying again", "err", err)
			schedule()
		}
	}
}

func (s *Session) allRetiredRows() []retiredRow {
	var rows []retiredRow
	for _, t := range allTables {
		if t.emptied != nil {
			rows = append(rows, s.retiredRows(t.name, retiredKey)...)
		}
	}
	return rows
}

// sweep waits until ovn-northd has seen the rows that are retired now, and deletes those that are unchanged by then.
func (s *Session) sweep(ctx context.Context) error {
	rows := s.allRetiredRows()
	if len(rows) == 0 {
		return nil
	}
	global, err := s.awaitNorthd(ctx)
	if err != nil {
		return err
	}
	ops := slices.Clone(s.held)
	for _, row := range rows {
		ops = append(ops, operation{
			what:      "delete an emptied " + noun(row.table),
			Operation: libovsdb.Operation{Op: libovsdb.OperationDelete, Table: row.table, Where: row.unchanged()},
		})
	}
	// OVN 26.03.0 and 26.03.1 abort if one run of ovn-northd handles the deletion of a datapath and the creation of any
	// other incrementally. The next transaction of any program may be such a creation.
	isDatapath := func(row retiredRow) bool { return row.table != nb.PortGroupTable }
	if global.hasNorthd() && slices.ContainsFunc(rows, isDatapath) {
		ops = append(ops, global.recomputeDatapaths())
	}
	s.sweeping.Lock()
	defer s.sweeping.Unlock()
	if err := s.transact(ctx, ops); err != nil {
		return err
	}
	return s.refresh(ctx, rowIDs(rows))
}

func rowIDs(rows []retiredRow) []ovsdb.RowID {
	ids := make([]ovsdb.RowID, len(rows))
	for i, row := range rows {
		ids[i] = ovsdb.RowID{Table: row.table, UUID: row.uuid}
	}
	return ids
}
