// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// maxPrefixes limits the prefixes that are kept for a segment or an attachment, because one host can advertise any number.
	maxPrefixes = 32
	// savePause is the minimum time between two writes of the file of prefixes. Each advertisement changes a lifetime.
	savePause = time.Second
)

// validPrefix is a prefix with its valid lifetime, as an advertisement or a DHCPv6 reply has it. A lifetime of 0 withdraws it.
type validPrefix struct {
	netip.Prefix
	lifetime time.Duration
}

// lifetimes lists prefixes in the order in which they were last heard, the oldest first.
type lifetimes []prefixEnd

// prefixEnd is a prefix with the end of its valid lifetime.
type prefixEnd struct {
	Prefix netip.Prefix `json:"prefix"`
	End    time.Time    `json:"end"`
}

// at returns the prefixes that are valid at a time, sorted.
func (l lifetimes) at(now time.Time) (valid []netip.Prefix) {
	for _, p := range l {
		if now.Before(p.End) {
			valid = append(valid, p.Prefix)
		}
	}
	slices.SortFunc(valid, netip.Prefix.Compare)
	return valid
}

// with returns the lifetimes after a message has arrived, and whether other prefixes are valid than before. If there are too
// many, those that were heard longest ago give way. Their lifetimes don't count, because a sender can choose endless ones.
func (l lifetimes) with(now time.Time, heard []validPrefix) (next lifetimes, changed bool) {
	next = slices.Clone(l)
	for _, p := range heard {
		next = slices.DeleteFunc(next, func(old prefixEnd) bool { return old.Prefix == p.Prefix })
		next = append(next, prefixEnd{p.Prefix, now.Add(p.lifetime)})
	}
	next = slices.DeleteFunc(next, func(p prefixEnd) bool { return !now.Before(p.End) })
	next = next[max(0, len(next)-maxPrefixes):]
	return next, !slices.Equal(l.at(now), next.at(now))
}

// prefixTable holds what routers have advertised on each segment, and what DHCPv6 servers have leased to each guest.
type prefixTable struct {
	// file keeps the advertised prefixes while the daemon is down. unsaved has room for one signal that it is out of date.
	file    string
	unsaved chan struct{}

	mu         sync.Mutex
	advertised map[string]lifetimes // by the segment's name
	leased     map[string]lifetimes // by the attachment's key
}

func newPrefixTable() *prefixTable {
	return &prefixTable{unsaved: make(chan struct{}, 1), advertised: map[string]lifetimes{}, leased: map[string]lifetimes{}}
}

// noteAdvertised records the prefixes of a router advertisement, and reports whether the segment's valid prefixes have changed.
func (t *prefixTable) noteAdvertised(on state.Segment, now time.Time, heard []validPrefix) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advertised[on.String()], changed = t.advertised[on.String()].with(now, heard)
	select {
	case t.unsaved <- struct{}{}:
	default:
	}
	return changed
}

// noteLeased is like noteAdvertised for a DHCPv6 reply to one attachment.
func (t *prefixTable) noteLeased(key string, now time.Time, heard []validPrefix) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leased[key], changed = t.leased[key].with(now, heard)
	return changed
}

func (t *prefixTable) forgetAttachment(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.leased, key)
}

// coverageOf returns the prefixes that are valid for an attachment now.
func (t *prefixTable) coverageOf(a state.Attachment) coverage {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	return coverage{advertised: t.advertised[a.Segment().String()].at(now), leased: t.leased[a.Key()].at(now)}
}

// load reads the prefixes that an earlier daemon has saved in a file, to which keepSaved writes from then on.
func (t *prefixTable) load(file string) error {
	t.file = file
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var saved map[string]lifetimes
	if err := json.Unmarshal(data, &saved); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.advertised, saved)
	return nil
}

// keepSaved writes the advertised prefixes to the file after each change, until ctx ends.
func (t *prefixTable) keepSaved(ctx context.Context, log *slog.Logger) {
	var failure error
	for ctx.Err() == nil {
		select {
		case <-t.unsaved:
		case <-ctx.Done():
			if len(t.unsaved) == 0 {
				return
			}
		}
		err := t.save()
		if err != nil && failure == nil {
			log.Warn("can't save the IPv6 prefixes that routers advertise; keeping them in memory", "err", err)
		}
		failure = err
		_ = backoff.Sleep(ctx, savePause)
	}
}

func (t *prefixTable) save() error {
	t.mu.Lock()
	advertised := maps.Clone(t.advertised) // The values are never modified.
	t.mu.Unlock()
	data, err := json.Marshal(advertised)
	if err != nil {
		return err
	}
	return store.WriteFile(t.file, data)
}

// coverage is what the network has said about the addresses that an attachment may have.
type coverage struct{ advertised, leased []netip.Prefix }

// split divides the addresses that a workload has set into those that may be published, and the others. Otherwise it could choose
// any source address, and so pass any policy's ipBlock. accepted are the addresses that it was allowed before, which it keeps.
func (c coverage) split(a state.Attachment, accepted []netip.Addr, found []netip.Prefix) (covered []netip.Prefix, withheld []netip.Addr) {
	if a.HasRole(podnet.RoleIPv6Router) || a.MayChooseAddress() {
		return found, nil // An administrator lets it advertise any prefix, or choose any address.
	}
	prefixes := slices.Concat(c.advertised, c.leased, a.GrantedIPv6Subnets(), a.Static.Privileges().RoutedPrefixes)
	if len(c.advertised) == 0 { // The routers may have been silent since the guest has migrated here, or since the upgrade.
		prefixes = append(prefixes, state.IPv6SubnetsOf(accepted...)...)
	}
	for _, p := range found {
		addr := p.Addr()
		isInPrefix := slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(addr) })
		if isInPrefix || addr.IsLinkLocalUnicast() || slices.Contains(accepted, addr) {
			covered = append(covered, p)
		} else {
			withheld = append(withheld, addr)
		}
	}
	return covered, withheld
}
