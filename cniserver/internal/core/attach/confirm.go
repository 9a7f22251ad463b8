// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// A workload that has started unconfirmed has a problem in its entry, until its address is seen to work.

const (
	// The pause between two reads of the flows doubles from firstConfirmPause to longestConfirmPause.
	firstConfirmPause, longestConfirmPause = time.Second, 30 * time.Second
	// flowTimeout bounds one read.
	flowTimeout = 5 * time.Second
)

// flowReader is vswitch.Switch.FlowsOfAddress.
type flowReader func(context.Context, state.Attachment, netip.Addr) (vswitch.AddressFlows, error)

// withTimeout never lets one slow read use up the time of an ADD.
func (read flowReader) withTimeout(ctx context.Context, a state.Attachment, addr netip.Addr) (vswitch.AddressFlows, error) {
	timeout := flowTimeout
	if left, ok := framebudget.TimeLeft(ctx); ok {
		timeout = min(timeout, left/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return read(ctx, a, addr)
}

// confirmAddress looks again at an address that its ADD has not seen work. It sends no frame.
func (s *Attacher) confirmAddress(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !hasUnconfirmedAddress(a) {
		return reconcile.Done, nil
	}
	var now state.Unconfirmed
	hasAddr := func(p netip.Prefix) bool { return p.Addr() == a.Unconfirmed.Addr }
	if port := s.syncer.Ports.Of(a); port.IsLeaseUnknown() || slices.ContainsFunc(s.syncer.ExpectedEntry(a).AllAddrs(), hasAddr) {
		flows, err := s.ovn.readFlows.withTimeout(ctx, a, a.Unconfirmed.Addr)
		if err != nil {
			return reconcile.Done, err
		}
		now = stillUnconfirmed(a.Unconfirmed, flows, s.hooks.HasAnsweredSince(a, a.Unconfirmed.Since))
	}
	if now == a.Unconfirmed {
		return reconcile.Done, reconcile.ErrNotYet
	}
	defer s.onConfirmation(a.Key())
	return reconcile.Done, s.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, latest state.Attachment) error {
		if !hasUnconfirmedAddress(latest) || latest.Sequence != a.Sequence {
			return nil
		}
		latest.Unconfirmed = now
		_, _ = s.attachments.Keep(a.Key(), latest) // If the disk fails, SyncLater reports that and tries again.
		return nil
	})
}

func hasUnconfirmedAddress(a state.Attachment) bool {
	return a.IsLive() && a.Unconfirmed.Addr.IsValid()
}

// stillUnconfirmed returns the doubt that remains about an address, or the zero value. hasHopAnswered says that the next hop
// has answered the node's probes since the ADD.
func stillUnconfirmed(u state.Unconfirmed, flows vswitch.AddressFlows, hasHopAnswered bool) state.Unconfirmed {
	u.IsDropped = flows.Allowed == outcome.Failed
	if !u.IsDropped && (!u.NextHop.IsValid() || flows.HasReceived || hasHopAnswered) {
		return state.Unconfirmed{}
	}
	return u
}
