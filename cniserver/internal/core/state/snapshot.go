// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// SnapshotSaver returns a function that stores the Snapshot of an attachment. It takes the attachment's lock.
func (s *Store) SnapshotSaver(ctx context.Context, key string) func(*ifconfig.Snapshot) error {
	return func(snapshot *ifconfig.Snapshot) error {
		return s.WithLock(ctx, key, WorkTimeout, func(_ context.Context, a Attachment) error {
			a.Snapshot = snapshot
			_, _ = s.Keep(key, a) // if the disk fails, SyncLater reports that and tries again
			return nil
		})
	}
}
