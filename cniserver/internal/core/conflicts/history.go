// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// declineMemory is how long a DECLINE counts. Kea withholds the address for as long by default.
	declineMemory = 24 * time.Hour
	// maxDeclinesOfGuest limits the DECLINEs for all addresses that a VM gets after one ADD.
	maxDeclinesOfGuest = 256
)

// History has the node's DECLINEs for each client since an ADD last got it a lease. A server that has reserved the declined
// address may offer that client nothing more, and only this history then shows why. The zero value is ready for use.
type History struct {
	mu       sync.Mutex
	byClient map[decliningClient]declines
}

type decliningClient struct {
	on             state.Segment
	namespace, mac string
}

type declines struct {
	leases []dhcp.Lease
	// last is when the latest was sent. conflict is its cause, or nil if the client has had another lease since.
	last     time.Time
	conflict *Error
}

func decliningClientOf(a state.Attachment) decliningClient {
	return decliningClient{a.Segment(), a.Namespace, a.MAC}
}

// with calls use with a client's history, which it may change.
func (h *History) with(a state.Attachment, use func(*declines)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byClient == nil {
		h.byClient = map[decliningClient]declines{}
	}
	maps.DeleteFunc(h.byClient, func(_ decliningClient, d declines) bool { return time.Since(d.last) > declineMemory })
	d := h.byClient[decliningClientOf(a)]
	use(&d)
	h.byClient[decliningClientOf(a)] = d
}

// Add records that the node has declined a lease.
func (h *History) Add(a state.Attachment, lease dhcp.Lease, conflict *Error) {
	h.with(a, func(d *declines) { *d = declines{append(d.leases, lease), time.Now(), conflict} })
}

func (h *History) hasConflict(a state.Attachment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byClient[decliningClientOf(a)].conflict != nil
}

// Allows reports whether a lease may be declined: each grant once, and each address maxDeclines times.
func (h *History) Allows(a state.Attachment, lease dhcp.Lease) bool {
	var earlier []dhcp.Lease
	h.with(a, func(d *declines) { earlier = d.leases })
	times := 0
	for _, declined := range earlier {
		if declined.Addr != lease.Addr {
			continue
		}
		if declined.Acquired.Equal(lease.Acquired) {
			return false
		}
		times++
	}
	return times < maxDeclines && len(earlier) < maxDeclinesOfGuest
}

// Explain takes the result of an ADD's DHCP exchange. If that got no lease after a DECLINE, the conflict replaces all guesses.
func (h *History) Explain(a *state.Add, err error) error {
	h.with(a.Attachment, func(d *declines) {
		if err == nil && !a.Offline {
			*d = declines{}
		}
		if _, isSilent := errors.AsType[*dhcp.SilenceError](err); isSilent && d.conflict != nil {
			err = fmt.Errorf("%w; %w: %v", leases.WithoutConclusion(err), errNoLeaseAfterDecline, d.conflict)
		}
	})
	return err
}

// Remedy: Stop the other host that uses the offered address, and delete the declined lease on the DHCP server.
var errNoLeaseAfterDecline = errors.New("no lease was granted since the node declined the last one")

// IsProblem reports whether a problem of an entry is one that Problems returns.
func IsProblem(p entryproblem.Problem) bool { return p.Reason == podevent.AddressInUse }

// Problems returns the conflict that has left a VM without a lease, if there is one. recorded has the problems in its entry now.
// expected returns the entry as the node will write it, and wallClock converts the times of a lease to those of an entry.
func (h *History) Problems(a state.Attachment, recorded []entryproblem.Problem, expected func(state.Attachment) podnet.Entry, wallClock func(time.Time) time.Time) (problems []entryproblem.Problem) {
	i := slices.IndexFunc(recorded, IsProblem)
	if i < 0 && !h.hasConflict(a) {
		return nil
	}
	e := expected(a)
	addr := e.Leased().Addr()
	hasAddress := addr.IsValid() || e.DHCP.State == podnet.StateBound
	if i >= 0 && !hasAddress {
		return []entryproblem.Problem{recorded[i]} // The history doesn't outlast a restart or migration.
	}
	h.with(a, func(d *declines) {
		switch {
		case d.conflict == nil:
		case addr == d.conflict.Addr && !e.DHCP.Expires.After(wallClock(d.leases[len(d.leases)-1].Expires).Add(time.Second)):
			// The port still has the declined lease, and the controller reports the conflict.
		case hasAddress:
			d.conflict = nil
		default:
			problems = append(problems, entryproblem.Problem{
				Reason: podevent.AddressInUse, Message: fmt.Sprintf("%v: %v", errNoLeaseAfterDecline, d.conflict),
				DHCP: entryproblem.DHCPHistory{Since: d.last.UTC().Truncate(time.Second)},
			})
		}
	})
	return problems
}
