// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vishvananda/netns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// The calling plugin adds a leased address only after the daemon has answered, and without a lifetime. So the daemon returns to
// the interface at growing intervals. It saves the routes, and gives the address the lease's remaining time.

// checkTimeout limits the wait for a renewal that is under way, during which no other interface is checked.
const checkTimeout = 100 * time.Millisecond

// setLifetime is the Keeper's SetLifetime.
func (s *Server) setLifetime(key string, lease dhcp.Lease, now time.Time) error {
	end := ifconfig.EndOf(now, lease.Expires)
	return s.withDevice(key, lease, func(d *openedInterface, _ podInterface) error {
		return ifconfig.SetLifetime(netns.NsHandle(d.space.Fd()), d.Handle, d.link, lease.Addr, end)
	})
}

// lifetimeChecks holds the times at which interfaces are next checked.
type lifetimeChecks struct {
	mu  sync.Mutex
	due map[string]time.Time // by key
	// wake has room for one signal that due has changed.
	wake chan struct{}
}

// schedule makes the check of a key due after a pause.
func (c *lifetimeChecks) schedule(key string, pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due[key] = time.Now().Add(pause)
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// takeDue removes and returns the keys that are due. next is nil if there are no others, and otherwise fires when one is due.
func (c *lifetimeChecks) takeDue() (keys []string, next <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	var first time.Time
	for key, at := range c.due {
		if at.After(now) {
			first = duetime.Earliest(first, at)
			continue
		}
		keys = append(keys, key)
		delete(c.due, key)
	}
	if first.IsZero() {
		return keys, nil
	}
	return keys, time.After(first.Sub(now))
}

// checkLifetimes checks all interfaces, and then each when it is due, until ctx ends. It then saves their routes once more.
func (s *Server) checkLifetimes(ctx context.Context) {
	keys, _ := s.keeper.Keys()
	for _, key := range keys {
		s.checks.schedule(key, 0)
	}
	for ctx.Err() == nil {
		due, next := s.checks.takeDue()
		for _, key := range due {
			s.checkLifetime(ctx, key)
		}
		select {
		case <-next:
		case <-s.checks.wake:
		case <-ctx.Done():
		}
	}
	keys, _ = s.keeper.Keys()
	for _, key := range keys {
		_ = s.panics.Try("lease", key, func() error { return s.saveRoutes(key) }) // After an error, the earlier routes count.
	}
}

// checkLifetime saves the routes of an attachment, corrects the lifetime of its address, and schedules the next check.
func (s *Server) checkLifetime(ctx context.Context, key string) {
	if ctx.Err() != nil || !s.keeper.Holds(key) {
		return
	}
	defer s.scheduleLifetimeCheck(key)
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := s.panics.Try("lease", key, func() error { return errors.Join(s.saveRoutes(key), s.keeper.RefreshLifetime(ctx, key)) })
	if err != nil && ctx.Err() == nil && s.keeper.Holds(key) {
		s.cfg.Log.Warn("can't limit an address to the time of its lease; will retry", "key", key, "err", err)
	}
}

func (s *Server) scheduleLifetimeCheck(key string) {
	lease, _ := s.keeper.Lease(key)
	s.checks.schedule(key, ifconfig.PauseBetweenSaves(s.keeper.Now(), lease.Acquired, lease.Expires))
}

// saveRoutes stores the routes of an attachment, unless its interface has yet to follow a change of the lease.
func (s *Server) saveRoutes(key string) error {
	unlock, ok := s.interfaces.TryLock(key)
	if !ok {
		return nil
	}
	defer unlock()
	lease, ok := s.keeper.Lease(key)
	if !ok || s.keeper.HasUnreportedChange(key) {
		return nil
	}
	err := s.withDevice(key, lease, func(d *openedInterface, at podInterface) error {
		return s.leasedInterface(key, d, at.Priority, lease).SaveRoutes(ifconfigLease(lease))
	})
	if !s.keeper.Holds(key) { // A DEL has come meanwhile.
		s.saveRouteSnapshot(key, nil)
	}
	return err
}
