// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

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
