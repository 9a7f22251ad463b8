// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// New starts a site for a test, and stops it when the test ends. If the site can't be started, the test fails at once.
// If the test has failed, the daemons' logs are kept, and its output says where.
func New(t testing.TB, o Options) *Site {
	t.Helper()
	testenv.TakeSlot(t)
	s, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The daemons end before their logs are kept, since a crash or a data race only fails the test then.
		if err := s.stopDaemons(); err != nil {
			t.Error(err)
		}
		testenv.KeepLogs(t, s.Lab.Dir)
		if err := s.Lab.Stop(); err != nil {
			t.Error(err)
		}
	})
	return s
}
