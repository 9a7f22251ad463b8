// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/linkchange"
)

// Interface is a pod's interface. Its methods may be repeated after an error or a crash.
type Interface struct {
	Handle *netlink.Handle
	Link   netlink.Link
	Policy
	// End is when the kernel is to remove the address of the present lease. It is the zero Time for never.
	End time.Time
	// Saved is what was last passed to Save.
	Saved *Snapshot
	// Save stores a snapshot, or deletes the stored one if it gets nil.
	Save func(*Snapshot) error
}

// Change replaces the lease old by now. Either may be without an address.
func (i *Interface) Change(old, now Lease) error {
	// The old address may expire at any moment. If it is listed after the routes, it has not taken them with it.
	before, err := i.listRoutes(old)
	if err != nil {
		return err
	}
	addrs, err := i.listAddrs()
	if err != nil {
		return err
	}
	s, err := i.snapshot(addrs, before, old, now)
	if err != nil {
		return err
	}
	s.Pending, s.Intact, s.Plain = true, false, false
	changing := s
	changing.Siblings = siblings(addrs, s.Siblings, old.Addr, now.Addr)
	_ = i.save(&changing) // tried again below; an address that the server may give to others has to go anyway
	if err := i.replaceAddr(addrs, changing.Siblings, old.Addr, now.Addr); err != nil {
		return err
	}
	s.Siblings = nil
	unsaved := i.save(&s)
	if !now.Addr.IsValid() {
		return errors.Join(unsaved, i.withdraw(s, before, old))
	}
	err = errors.Join(i.setMTU(s.Lease.MTU, now.MTU), i.setRoutes(s, before, old, now), i.moveRules(s.Lease.Addr.Addr(), now.Addr.Addr()))
	if err != nil {
		return err
	}
	if !i.isUp() {
		// The interface takes no routes now. The next renewal adds them.
		return i.save(&Snapshot{Lease: now, Routes: i.translate(s, now), Pending: true})
	}
	return i.remember(now)
}

// Refresh restores the lease's address, with its routes, if it is missing. Otherwise it saves the routes for that case.
func (i *Interface) Refresh(l Lease) (restored bool, err error) {
	if !i.isUp() {
		return false, nil
	}
	addrs, err := i.listAddrs()
	if err != nil {
		return false, err
	}
	present := hasAddr(addrs, l.Addr)
	if present && !i.isPending() {
		return false, i.remember(l)
	}
	err = i.Change(l, l)
	return !present && err == nil, err
}

// SaveRoutes saves the routes that go when the lease's address expires. It changes nothing on the interface.
func (i *Interface) SaveRoutes(l Lease) error {
	if !i.isUp() || i.isPending() {
		return nil
	}
	return i.remember(l)
}

func (i *Interface) isUp() bool { return i.Link.Attrs().Flags&net.FlagUp != 0 }

func (i *Interface) isPending() bool { return i.Saved.IsPending() }

// snapshot returns what a change starts from: the present routes, unless they may have gone with an address.
func (i *Interface) snapshot(addrs []netlink.Addr, present []Route, old, now Lease) (Snapshot, error) {
	intact := func(l Lease) bool { return i.isUp() && !i.isPending() && hasAddr(addrs, l.Addr) }
	isSaved := i.Saved != nil && !i.Saved.Plain
	switch {
	case intact(old):
		return Snapshot{Lease: old, Routes: present}, nil
	case isSaved && intact(i.Saved.Lease):
		return Snapshot{Lease: i.Saved.Lease, Routes: present}, nil
	case isSaved:
		return *i.Saved, nil
	}
	l := old
	if !l.Addr.IsValid() {
		l = now
		l.MTU = old.MTU
	}
	routes, err := i.guess(l)
	return Snapshot{Lease: l, Routes: routes}, err
}

// remember saves the present routes, unless they follow from a lease whose address doesn't expire.
func (i *Interface) remember(l Lease) error {
	routes, err := i.listRoutes(l)
	if err != nil {
		return err
	}
	rules, err := i.sourceRules(l.Addr.Addr())
	if err != nil {
		return err
	}
	s := Snapshot{Lease: l, Routes: routes}
	isPlain := i.isPlain(s) && len(rules) == 0
	switch {
	case !i.End.IsZero():
		s = s.ofExpiringAddr(isPlain)
	case isPlain:
		return i.save(nil)
	}
	addrs, err := i.listAddrs()
	if err != nil || !hasAddr(addrs, l.Addr) {
		return err // the address may have taken the routes with it just now
	}
	return i.save(&s)
}

func (i *Interface) save(s *Snapshot) error {
	if reflect.DeepEqual(s, i.Saved) {
		return nil
	}
	if err := i.Save(s); err != nil {
		return fmt.Errorf("save routes: %w", err)
	}
	i.Saved = s
	return nil
}

// withdraw removes the routes of a lost lease, and restores those of before that work without it. Rules stay
// with the snapshot's address, where the next Change looks for them.
func (i *Interface) withdraw(s Snapshot, before []Route, lost Lease) error {
	foreign := slices.DeleteFunc(slices.Clone(before), func(r Route) bool { return i.owns(lost, r) || r.Src == lost.Addr.Addr() })
	present, err := i.listRoutes(lost)
	if err != nil {
		return err
	}
	return errors.Join(
		i.removeRoutes(without(before, foreign)),
		i.addRoutes(without(foreign, present), Lease{}),
		i.moveRules(lost.Addr.Addr(), s.Lease.Addr.Addr()),
	)
}

// setRoutes adds the routes for the lease now, and then removes outdated ones. before are the routes from
// before the address changed. Those of them that somebody has added since the snapshot take precedence.
func (i *Interface) setRoutes(s Snapshot, before []Route, old, now Lease) error {
	wanted := i.translate(s, now)
	newer := slices.DeleteFunc(without(before, slices.Concat(s.Routes, wanted)), func(r Route) bool {
		return r.Protocol == unix.RTPROT_KERNEL || i.owns(old, r)
	})
	wanted = slices.DeleteFunc(wanted, func(r Route) bool { return slices.ContainsFunc(newer, r.competes) })
	wanted = append(wanted, newer...)
	present, err := i.listRoutes(now)
	if err != nil {
		return err
	}
	outdated := slices.DeleteFunc(without(present, wanted), func(r Route) bool {
		if r.Protocol == unix.RTPROT_KERNEL {
			return r.Src != now.Addr.Addr() && r.Src != s.Lease.Addr.Addr()
		}
		return !slices.ContainsFunc(before, r.competes)
	})
	return errors.Join(i.addRoutes(without(wanted, present), now), i.removeRoutes(outdated))
}

// setMTU follows the lease's MTU, unless somebody else has set the interface's.
func (i *Interface) setMTU(old, now int) error {
	if now == 0 || now == old || i.Link.Attrs().MTU != old {
		return nil
	}
	if err := linkchange.SetMTU(i.Handle, i.Link, now); err != nil {
		return fmt.Errorf("set MTU %d: %w", now, err)
	}
	return nil
}

// guess returns the routes that an interface probably had with a lease, when they went before anybody saw
// them. The plugin vrf leaves a master behind, and sbr a rule.
func (i *Interface) guess(l Lease) ([]Route, error) {
	if index := i.Link.Attrs().MasterIndex; index != 0 {
		master, err := i.Handle.LinkByIndex(index)
		if err != nil {
			return nil, fmt.Errorf("find master: %w", err)
		}
		if vrf, ok := master.(*netlink.Vrf); ok {
			return i.routes(l, int(vrf.Table)), nil
		}
	}
	rules, err := i.sourceRules(l.Addr.Addr())
	if err != nil || len(rules) == 0 {
		return i.routes(l, unix.RT_TABLE_MAIN), err
	}
	table := rules[0].Table
	routes := i.routes(l, table)
	byDefault := Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Gateway: l.Gateway, Table: table, Protocol: unix.RTPROT_BOOT, Backup: true}
	if l.Gateway.IsValid() && !slices.ContainsFunc(routes, byDefault.competes) {
		routes = append(routes, byDefault)
	}
	return routes, nil
}
