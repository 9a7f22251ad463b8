// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// NB_Global is read at the first interval, and at the second while ovn-northd is behind.
const (
	northdInterval = 10 * time.Second
	northdRetry    = time.Second
)

// policyInterval is how long nb_cfg must have rested before a changed policy increments it.
const policyInterval = time.Minute

// followNorthd reports whether ovn-northd keeps up with nb_cfg, until ctx ends. An increment makes every ovn-controller
// write. So it makes one only when ovn-northd has left a new port without the column up for some seconds, or after a
// change of a policy's rows, which have no such column. Only a write by ovn-northd is a success, since a stopped one also
// leaves nothing undone while nothing changes.
func (s *Session) followNorthd(ctx context.Context) {
	use := dependency.From(ctx).Track(dependency.Northd)
	defer use.Close()
	var unseen sync.Map // when each such port was created, by UUID
	var hasPolicyChanged, hasHandledPort atomic.Bool
	s.session.Follow(func(table string, before, after any) {
		switch {
		case isPolicyTable(table) && (isGroup(owner(before)) || isGroup(owner(after))):
			hasPolicyChanged.Store(true)
		case before == nil && lacksUp(after) && isGroup(owner(after)):
			unseen.Store(identify(after).uuid, time.Now())
		case lacksUp(before) && !lacksUp(after):
			unseen.Delete(identify(before).uuid)
			hasHandledPort.CompareAndSwap(false, after != nil)
		}
	})
	var awaited float64
	var incremented time.Time // by any program
	var previous *global
	for pause := time.Duration(0); backoff.Sleep(ctx, pause) == nil; {
		pause = northdRetry
		g, err := s.readGlobal(ctx)
		if err != nil {
			continue // The session reports the database's errors.
		}
		isDoubted := takeOlder(&unseen, northdInterval/2)
		err = g.checkNorthd(awaited)
		hasWritten := previous != nil && (g.sbCfg != previous.sbCfg || g.northdVersion != previous.northdVersion)
		previous = &g
		if hasHandledPort.Swap(false) || hasWritten || err != nil {
			use.Report(err)
		} else {
			use.Presume()
		}
		if err != nil {
			continue
		}
		pause = northdInterval
		if g.nbCfg != awaited {
			awaited, incremented = g.nbCfg, time.Now()
		}
		if !isDoubted && (time.Since(incremented) < policyInterval || !hasPolicyChanged.Swap(false)) {
			continue
		}
		if s.incrementNBCfg(ctx, g) == nil {
			awaited, incremented = awaited+1, time.Now()
		}
	}
}

const (
	// northdPatience is how long ovn-northd may take for a requested check until that counts as an error.
	northdPatience = 1500 * time.Millisecond
	// northdRest is how many times as long as it has taken a requested check stays valid. Repeated requests then add little to the
	// work of a slow ovn-northd, and see its success.
	northdRest = 100
	// maxNorthdRest limits that time.
	maxNorthdRest = 5 * time.Minute
)

// checkNorthdOnRequest increments nb_cfg whenever the command health asks, until ctx ends. Nothing else shows that ovn-northd has
// stopped while no port or policy changes.
func (s *Session) checkNorthdOnRequest(ctx context.Context) {
	use := dependency.From(ctx).Track(dependency.Northd)
	defer use.Close()
	use.Presume()
	var validUntil time.Time
	use.CheckOnRequest(ctx, func() {
		began := time.Now()
		if began.Before(validUntil) {
			return
		}
		use.Expect(northdPatience, errors.New("changes don't reach the southbound database: ovn-northd has not handled an increment of nb_cfg"))
		if g, err := s.awaitNorthd(ctx); err != nil || !g.hasNorthd() {
			use.Forget() // The session reports the database's errors, and followNorthd that no ovn-northd has run.
			return
		}
		use.Report(nil)
		validUntil = time.Now().Add(min(northdRest*time.Since(began), maxNorthdRest))
	})
}

func isPolicyTable(table string) bool {
	return table == nb.ACLTable || table == nb.PortGroupTable || table == nb.AddressSetTable || table == nb.QoSTable
}

// lacksUp reports whether a row is a port that ovn-northd has yet to handle.
func lacksUp(row any) bool {
	switch port := row.(type) {
	case *packedPort:
		return port.up == nil
	case *nb.PeeredSwitchPort: // of a host's client
		return port.Up == nil
	}
	return false
}

// takeOlder removes the times that have reached an age, and reports whether there were any.
func takeOlder(times *sync.Map, age time.Duration) (found bool) {
	for key, at := range times.Range {
		if time.Since(at.(time.Time)) >= age {
			times.Delete(key)
			found = true
		}
	}
	return found
}

// checkNorthd returns an error unless ovn-northd has handled an earlier value of nb_cfg, which may have been reset since.
func (g global) checkNorthd(awaited float64) error {
	if !g.hasNorthd() {
		return errors.New("no ovn-northd has ever run on this northbound database")
	}
	if g.sbCfg < min(awaited, g.nbCfg) {
		return fmt.Errorf("changes don't reach the southbound database: NB_Global has nb_cfg %.0f, but sb_cfg %.0f", g.nbCfg, g.sbCfg)
	}
	return nil
}

// globalTable has one row. It is not monitored, so a host's client needs no model of it.
const globalTable = "NB_Global"

// global is what we read of that row.
type global struct {
	uuid string
	// northdVersion is "" unless an ovn-northd has ever run on the database.
	northdVersion string
	// ovn-northd copies nbCfg to sbCfg when the southbound database has the results of all earlier changes.
	nbCfg, sbCfg float64
}

func (g global) hasNorthd() bool { return g.northdVersion != "" }

// NorthdVersion returns the version that ovn-northd has written into the database, such as "24.03.9-20.33.0-76.8". It
// returns "" if no ovn-northd has run yet.
func (s *Session) NorthdVersion(ctx context.Context) (string, error) {
	g, err := s.readGlobal(ctx)
	return g.northdVersion, err
}

func (s *Session) readGlobal(ctx context.Context) (global, error) {
	rows, err := s.session.Select(ctx, globalTable, []string{"_uuid", "options", "nb_cfg", "sb_cfg"})
	if err != nil {
		return global{}, fmt.Errorf("read OVN's northbound database: %w", err)
	}
	if len(rows) == 0 {
		return global{}, nil
	}
	id, _ := rows[0]["_uuid"].(libovsdb.UUID)
	options, _ := rows[0]["options"].(libovsdb.OvsMap)
	g := global{uuid: id.GoUUID}
	g.northdVersion, _ = options.GoMap["northd_internal_version"].(string)
	g.nbCfg, _ = rows[0]["nb_cfg"].(float64)
	g.sbCfg, _ = rows[0]["sb_cfg"].(float64)
	return g, nil
}

// The pause between two questions whether ovn-northd has caught up doubles from the first value to the second.
const (
	minNorthdPause = 10 * time.Millisecond
	maxNorthdPause = 5 * time.Second
)

// awaitNorthd returns when ovn-northd has handled all changes so far, as "ovn-nbctl --wait=sb sync" does. Other programs may
// increment nb_cfg at any time.
func (s *Session) awaitNorthd(ctx context.Context) (global, error) {
	g, err := s.readGlobal(ctx)
	if err != nil || !g.hasNorthd() {
		return g, err
	}
	if err := s.incrementNBCfg(ctx, g); err != nil {
		return g, err
	}
	// Any value above the one that was read came after the changes, whoever has written it.
	before := g.nbCfg
	for tries := 0; g.sbCfg <= before || g.sbCfg > g.nbCfg; tries++ {
		if err := backoff.Sleep(ctx, backoff.Delay(minNorthdPause, maxNorthdPause, tries)); err != nil {
			return g, err
		}
		if g, err = s.readGlobal(ctx); err != nil {
			return g, err
		}
		if g.nbCfg <= before {
			return g, fmt.Errorf("nb_cfg was reset to %.0f", g.nbCfg)
		}
	}
	return g, nil
}

func (s *Session) incrementNBCfg(ctx context.Context, g global) error {
	increment := g.mutate("increment nb_cfg", *libovsdb.NewMutation("nb_cfg", libovsdb.MutateOperationAdd, 1))
	return s.transact(ctx, append(slices.Clone(s.held), increment))
}

// recomputeDatapaths returns an operation that keeps ovn-northd from handling switches and routers incrementally in the run
// that sees it. It removes an option that ovn-northd itself maintains, and restores in that run. A change of a switch, as
// in Session.Recompute, would not do: ovn-northd notices that only after it has handled new switches.
func (g global) recomputeDatapaths() operation {
	return g.mutate("make ovn-northd recompute", *libovsdb.NewMutation("options", libovsdb.MutateOperationDelete, set("max_tunid")))
}

func (g global) mutate(what string, mutation libovsdb.Mutation) operation {
	return operation{what: what, Operation: libovsdb.Operation{
		Op: libovsdb.OperationMutate, Table: globalTable, Where: byUUID(g.uuid), Mutations: []libovsdb.Mutation{mutation},
	}}
}
