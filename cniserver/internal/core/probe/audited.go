// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"maps"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// These questions are about the addresses of ports in audit mode. There may be hundreds, and their traffic passes anyway, so
// they are paced as measurements.

const (
	// leisurelyAtOnce lets one question send while others wait for replies.
	leisurelyAtOnce = 3
	// auditValidity leaves an administrator time to read the proposed grants.
	auditValidity = 10 * time.Minute
)

type auditedAddress struct {
	nic  string
	addr netip.Addr
}

// AskForAudit asks whether another host has an address, for a user who may then grant it.
func (p *Prober) AskForAudit(ctx context.Context, a state.Attachment, addr netip.Addr) Presence {
	found := p.AskNetwork(framebudget.Paced(ctx), NetworkQuestion{NIC: a, Addr: addr})
	asked := auditedAddress{a.Key(), addr}
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.foundFree, func(other auditedAddress, at time.Time) bool { return other == asked || time.Since(at) > auditValidity })
	if found.Answer == No {
		p.foundFree[asked] = time.Now()
	}
	return found
}

// takeAudit reports whether AskForAudit has recently found an address free. Each result serves only one question.
func (p *Prober) takeAudit(asked auditedAddress) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer delete(p.foundFree, asked)
	return time.Since(p.foundFree[asked]) <= auditValidity
}

// AskAtLeisure is AskNetwork for the adoption of such an address. An audit only shortens the question, because a host may have
// been switched on since. Few of these questions run at once, and one that has become urgent meanwhile holds up no other.
func (p *Prober) AskAtLeisure(ctx context.Context, q NetworkQuestion, isUrgent func() bool) Presence {
	if err := p.unhurried.Acquire(ctx, 1); err != nil {
		return presenceOf(nil, err)
	}
	q.wasFree = p.takeAudit(auditedAddress{q.NIC.Key(), q.Addr})
	if isUrgent() {
		p.unhurried.Release(1)
		return p.AskNetwork(ctx, q)
	}
	defer p.unhurried.Release(1)
	return p.AskNetwork(framebudget.Background(framebudget.Paced(ctx)), q)
}

// AwaitReplyTurn counts a workload's reply to a question from its node. In audit mode, the reply also leaves the node, and all
// guests of an import are asked within seconds, so it needs a turn under the cap on frames.
func AwaitReplyTurn(ctx context.Context, a state.Attachment) error {
	if !a.IsAudited() {
		return nil
	}
	return framebudget.WaitForCap(a.WithFrameBudget(ctx))
}

// HasBacklog reports whether a further call of AskAtLeisure would have to wait.
func (p *Prober) HasBacklog() bool {
	if !p.unhurried.TryAcquire(1) {
		return true
	}
	p.unhurried.Release(1)
	return false
}
