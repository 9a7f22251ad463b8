// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
)

// Live returns an error if the server itself is stuck until ctx ends, so that only a restart helps. It tests the loops that start the
// renewals of leases, and the locks that all CNI calls and repairs need. None of these waits for the API server, Open vSwitch, OVN,
// the disk or the site. It returns nil before and after Run.
func (s *Server) Live(ctx context.Context) error {
	if err := errors.Join(s.keeper.Ping(ctx), s.keeper6.Ping(ctx)); err != nil {
		return err
	}
	passed := make(chan struct{})
	go func() { // It stays behind only in a daemon that is about to be restarted.
		defer close(passed)
		s.attachments.Len()
		s.reconciler.Ping()
	}()
	select {
	case <-passed:
		return nil
	case <-ctx.Done():
		return errors.New("the work on attachments is stuck")
	}
}
