// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// The pause between two searches for a gateway grows from firstRecheck to longestRecheck.
const firstRecheck, longestRecheck = 5 * time.Second, 30 * time.Second

// RecheckMACs detaches pods that have the MAC address of the gateway or of a server. An ADD can miss that when it can't
// find these hosts, as during an outage of the DHCP server. RecheckMACs runs until ctx ends, and sends nothing unless
// an attachment's MAC address is still unchecked.
func (s *Attacher) RecheckMACs(ctx context.Context) error {
	searches := 0 // consecutive rounds that found unchecked MAC addresses
	for {
		if err := backoff.Sleep(ctx, backoff.Delay(firstRecheck, longestRecheck, searches)); err != nil {
			return err
		}
		unchecked := map[state.Segment][]state.Attachment{}
		s.attachments.Survey(func(a state.Attachment) {
			if a.State == state.Live && a.MACUnchecked {
				unchecked[a.Segment()] = append(unchecked[a.Segment()], a)
			}
		})
		for on, attachments := range unchecked {
			err := s.attachments.Panics.Try("check", "the MAC addresses on "+on.Label(), func() error {
				return s.recheckMACsOnSegment(ctx, on, attachments)
			})
			if err != nil && ctx.Err() == nil {
				s.log.Warn("can't check the MAC addresses that pods have asked for; will retry", "err", err)
			}
		}
		searches++
		if len(unchecked) == 0 {
			searches = 0
		}
	}
}

func (s *Attacher) recheckMACsOnSegment(ctx context.Context, on state.Segment, unchecked []state.Attachment) error {
	searchCtx, cancel := context.WithTimeout(ctx, longestRecheck)
	defer cancel()
	results, err := s.macChecker.Recheck(searchCtx, on, unchecked)
	for key, result := range results {
		apply := func(ctx context.Context, a state.Attachment) error { return s.applyMACCheckResult(ctx, a, result) }
		err = errors.Join(err, s.attachments.WithLock(ctx, key, delTimeout, apply))
	}
	return err
}

// applyMACCheckResult detaches a pod that has another host's MAC address, or records that its MAC address has been checked.
func (s *Attacher) applyMACCheckResult(ctx context.Context, a state.Attachment, result leases.MACResult) error {
	if a.State != state.Live || !a.MACUnchecked {
		return nil
	}
	if result.UsedBy != "" {
		s.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.MACAddressInUse, fmt.Sprintf(
			"MAC address %s is in use on network %s by %s, which could not be found when the pod started: interface %s is removed",
			result.MAC, a.Network, result.UsedBy, a.IfName))
		return s.undo(ctx, a, s.steps(nil))
	}
	if !result.Final {
		return nil
	}
	a.MACUnchecked = false
	return s.attachments.Put(a.Key(), a)
}
