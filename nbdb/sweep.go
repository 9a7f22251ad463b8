// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"log/slog"
	"slices"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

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
