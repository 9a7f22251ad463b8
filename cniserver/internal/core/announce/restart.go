// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// The schedules are only in memory. Port security drops an announcement for as long as the controller is down, and the node
// daemon may restart in that time, as in an upgrade. So a pod's record lists the addresses that have been announced, and the next
// daemon announces the others. A VM has no such list, because it may migrate or give up its address while no daemon watches it.

// inherit finishes the announcements that an earlier daemon has made, which are all if the record has no list. An ordinary
// restart therefore sends nothing.
func (n *Announcer) inherit(a state.Attachment) {
	for _, announcement := range n.pendingAfterAdd(a) {
		if a.Announced == nil || slices.Contains(a.Announced, announcement.Addr()) {
			n.record(a.Key(), announcement.finished())
		}
	}
}

// Announced returns the value for the field Announced of an attachment's record.
func (n *Announcer) Announced(a state.Attachment) []netip.Addr {
	if a.IsVM() {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.schedules[a.Key()].announced()
}

// announced returns the sorted addresses that need no first frame any more. The result is never nil.
func (s schedule) announced() []netip.Addr {
	addrs := []netip.Addr{}
	for _, a := range s {
		if a.isRepetition() || a.isFinished() {
			addrs = append(addrs, a.Addr())
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func (n *Announcer) isRecordStale(a state.Attachment) bool {
	if !a.IsLive() || a.IsVM() {
		return false
	}
	return a.Announced == nil || !slices.Equal(a.Announced, n.Announced(a))
}

func (n *Announcer) updateRecord(_ context.Context, a state.Attachment) error {
	if !n.isRecordStale(a) {
		return nil
	}
	a.Announced = n.Announced(a)
	_, _ = n.attachments.Keep(a.Key(), a) // If the disk fails, SyncLater reports that and tries again.
	return nil
}
