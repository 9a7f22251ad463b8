// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"sync/atomic"

	"github.com/vishvananda/netlink/nl"
)

// unknownGeneration says that only a reading of the chains can tell whether they have changed.
const unknownGeneration = 0

// ownWrites counts the daemon's transactions in a network namespace. The kernel has one generation for all rules there, so
// without this count each change of one port would have the chains of all others read again.
type ownWrites struct {
	running   atomic.Int32
	committed atomic.Uint32
}

// count calls write, which reports whether it has surely committed a transaction. One that is not counted only causes a reading.
func (w *ownWrites) count(write func() (hasCommitted bool)) {
	w.running.Add(1)
	defer w.running.Add(-1)
	if write() {
		w.committed.Add(1)
	}
}

// generation returns a number that changes with each transaction that was not counted.
func (w *ownWrites) generation(socket *nl.NetlinkSocket) (uint32, error) {
	committed := w.committed.Load()
	all, err := readGeneration(socket)
	if err != nil || w.running.Load() > 0 || w.committed.Load() != committed {
		return unknownGeneration, err
	}
	return all - committed, nil
}
