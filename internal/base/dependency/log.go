// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"context"
	"log/slog"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// logInterval is how often Log looks at the list, in which time alone can make a dependency fail.
const logInterval = 5 * time.Second

// Log logs when a dependency begins and ceases to make the daemon unready, until ctx ends.
func (l *List) Log(ctx context.Context, log *slog.Logger) {
	wasFailing := map[Name]bool{}
	for backoff.Sleep(ctx, logInterval) == nil {
		for _, s := range l.States() {
			switch {
			case s.Failing && !wasFailing[s.Name]:
				log.Warn("a dependency fails, so the daemon is not ready", "dependency", s.Name, "since", s.Since, "err", s.LastError)
			case !s.Failing && wasFailing[s.Name]:
				log.Info("a dependency no longer fails", "dependency", s.Name)
			}
			wasFailing[s.Name] = s.Failing
		}
	}
}
