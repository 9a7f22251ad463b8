// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// No DHCP message says whether an address is reserved. Only a DECLINE makes every server lease another address from its pool, but it
// also makes some withhold a reserved one. So a new client waits if the holder is about to lose the address, but never for good.

const (
	// longestLeaseWait is how much of a refused holder's lease a new client waits for.
	longestLeaseWait = 5 * time.Minute
	// DecisionTime is how long a holder's node gets to end an address. It needs up to two minutes to find that a server is back.
	DecisionTime = 3 * time.Minute
	// longestDaemonWait is how long a new client waits for a holder's daemon that is down.
	longestDaemonWait = time.Hour
)

// GuestHolder is a guest or station that has an address which a server has leased to another client.
type GuestHolder struct {
	// Entry has its lease.
	podnet.Entry
	// Problems are those that its node has recorded.
	Problems []entryproblem.Problem
	// HasServerJustReturned says that the server was silent for the new client's node less than DecisionTime ago. The holder's node
	// has probably met the same outage, and could decide nothing during it.
	HasServerJustReturned bool
}

// IsAboutToYield reports whether a new client should wait for the holder's node to end the address. server has leased it to that
// client. waited returns how long it has waited already, and is called only if that matters.
func (h GuestHolder) IsAboutToYield(now time.Time, server netip.Addr, waited func() time.Duration) bool {
	stands := standing.OfEntry(now, h.Entry)
	left := standing.KnownEnd(h.Entry).Sub(now)
	switch r := h.DHCP.Renewal; {
	case h.reports(podevent.NICUnplugged): // The new client gets the address as soon as it uses it.
		return waited() <= DecisionTime
	case h.DHCP.Expires.IsZero():
		return false
	case stands == standing.Rejected, watcher.Ending(r.Ending).IsByServer(), h.DHCP.Answer != nil && r.Refusal.Server.IsValid():
		return left <= longestLeaseWait && -left <= longestDaemonWait
	case stands == standing.Overdue && h.reports(podevent.DHCPLeaseOverdue):
		// Its node keeps the address until the lease's server answers.
		return h.DHCP.Server == server && (!h.isCutOff() && waited() <= DecisionTime || h.HasServerJustReturned)
	}
	return (stands == standing.Void || left <= 0) && -left <= longestDaemonWait
}

// isCutOff reports whether the holder's node can't ask the server. The node finds the server's return sooner than the gateway's.
func (h GuestHolder) isCutOff() bool {
	hasReachedServer := func(p entryproblem.Problem) bool { return p.DHCP.ServerTest == entryproblem.ServerAnswers }
	return h.reports(podevent.SiteUnreachable) && !slices.ContainsFunc(h.Problems, hasReachedServer)
}

func (h GuestHolder) reports(reason string) bool {
	return slices.ContainsFunc(h.Problems, func(p entryproblem.Problem) bool { return p.Reason == reason })
}

// Waits records when the node began to wait for a holder. The records are on disk and belong to no attachment, so that neither
// another ADD nor a restart begins a wait anew.
type Waits struct {
	mu    sync.Mutex
	began *store.Store[time.Time]
	log   *slog.Logger
}

// OpenWaits reads the records of a directory.
func OpenWaits(dir string, log *slog.Logger) (*Waits, error) {
	began, err := store.Open[time.Time](dir, log)
	return &Waits{began: began, log: log}, err
}

// Elapsed returns the time since the first call with a key.
func (w *Waits) Elapsed(key string) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A wait that begins in the future is from before a change of the clock.
	if began, ok := w.began.Get(key); ok && time.Since(began) >= 0 {
		return time.Since(began)
	}
	for old, began := range w.began.All() {
		if time.Since(began) > declineMemory {
			_ = w.began.Delete(old) // A file that remains is deleted after the next restart.
		}
	}
	if _, err := w.began.Keep(key, time.Now()); err != nil {
		w.log.Warn("can't record the wait for an address that another pod has; a restart would begin it anew", "key", key, "err", err)
	}
	return 0
}
