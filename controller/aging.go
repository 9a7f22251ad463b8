// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// ageMACBindings returns the expired bindings of a MAC address, and wakes the loop when the next one
// expires. Every pod on a learner's network has bindings, so each MAC address gets a timer: recalls are
// searched in every round.
func (l *loop) ageMACBindings(now time.Time, h observedMAC, bindings []sbdb.MACBinding) []sbdb.MACBinding {
	if timer, ok := l.learning.expiries[h]; ok {
		timer.Stop()
		delete(l.learning.expiries, h)
	}
	expired, next := learning.ExpiredMACBindings(now, bindings)
	if next.IsZero() {
		return expired
	}
	pending := l.pending // the timer may outlive the loop
	l.learning.expiries[h] = time.AfterFunc(next.Sub(now), func() { pending.addObserved(h.routerPort, h.mac) })
	return expired
}
