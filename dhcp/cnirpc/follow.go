// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// applyLease configures the interface with a lease that has changed, and announces a new address. It is the Keeper's OnChange.
func (s *Server) applyLease(ctx context.Context, key string, old, now dhcp.Lease) error {
	s.scheduleLifetimeCheck(key)
	return s.withDevice(key, now, func(d *openedInterface, at podInterface) error {
		if err := s.replaceLease(key, d, at.Priority, old, now); err != nil {
			return err
		}
		if now.Addr.Addr() != old.Addr.Addr() {
			s.announce(ctx, key, at, now)
		}
		return nil
	})
}

// removeLease removes a lease that has ended from the interface, which stays up. It is the Keeper's OnLost.
func (s *Server) removeLease(_ context.Context, key string, lease dhcp.Lease) error {
	s.cfg.Log.Warn("an interface has lost its lease", "key", key, "address", lease.Addr, "server", lease.Server)
	return s.withDevice(key, lease, func(d *openedInterface, at podInterface) error {
		return s.replaceLease(key, d, at.Priority, lease, dhcp.Lease{})
	})
}

// replaceLease makes an attachment's interface use the lease now instead of old. Either may be the zero Lease.
func (s *Server) replaceLease(key string, d *openedInterface, priority int, old, now dhcp.Lease) error {
	unlock, _ := s.interfaces.Lock(context.Background(), key, nil) // can't fail: this context never ends
	defer unlock()
	i := s.leasedInterface(key, d, priority, now)
	mayHaveExpired := duetime.IsDue(s.keeper.Now(), old.Expires) // The kernel has then removed the address.
	if !i.Saved.IsPending() && !mayHaveExpired && old.Addr == now.Addr && slices.Equal(orderedRoutes(old), orderedRoutes(now)) {
		return nil
	}
	return i.Change(ifconfigLease(old), ifconfigLease(now))
}

// leasedInterface returns an attachment's interface, for a lease. The caller holds the key's lock in s.interfaces.
func (s *Server) leasedInterface(key string, d *openedInterface, priority int, lease dhcp.Lease) *ifconfig.Interface {
	saved, _ := s.snapshots.Get(key)
	return &ifconfig.Interface{
		Handle: d.Handle,
		Link:   d.link,
		Policy: ifconfig.Policy{Metric: priority, Protocol: unix.RTPROT_BOOT, Delegated: true},
		End:    ifconfig.EndOf(s.keeper.Now(), lease.Expires),
		Saved:  saved,
		Save: func(snapshot *ifconfig.Snapshot) error {
			s.saveRouteSnapshot(key, snapshot)
			return nil
		},
	}
}

func ifconfigLease(l dhcp.Lease) ifconfig.Lease {
	return ifconfig.Lease{Addr: l.Addr, Gateway: l.Gateway, Routes: ifconfig.LeaseRoutes(orderedRoutes(l))}
}

// saveRouteSnapshot stores the routes to restore with an attachment's next lease, or deletes them for nil. If the disk
// fails, the store tries again later.
func (s *Server) saveRouteSnapshot(key string, snapshot *ifconfig.Snapshot) {
	var err error
	if snapshot != nil {
		_, err = s.snapshots.Keep(key, snapshot)
	} else if _, ok := s.snapshots.Get(key); ok {
		err = s.snapshots.Delete(key)
	}
	if err != nil {
		s.cfg.Log.Warn("can't write the routes of an interface to disk", "key", key, "err", err)
	}
}

// pruneRouteSnapshots deletes the saved routes of attachments that have ended.
func (s *Server) pruneRouteSnapshots() {
	for key := range s.snapshots.All() {
		if !s.keeper.Holds(key) {
			s.saveRouteSnapshot(key, nil)
		}
	}
}

// announce tells the neighbors that an attachment has a new address, since their caches may still have its earlier holder.
// A failure is only logged, because the lease works without it.
func (s *Server) announce(ctx context.Context, key string, at podInterface, lease dhcp.Lease) {
	link, err := at.openLink(s.cfg.HostPrefix)
	if err == nil {
		defer s.closeLink(key, link)
		err = rawlink.SendOnce(ctx, (*rawlink.Link)(link), ether.AnnouncementFrame(lease.HardwareAddr, lease.Addr.Addr()))
	}
	if err != nil {
		s.cfg.Log.Warn("can't announce an address to its neighbors", "key", key, "address", lease.Addr, "err", err)
	}
}
