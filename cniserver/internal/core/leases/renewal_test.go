// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// TestProlongedLease checks that nothing is written if a short lease only lasts longer.
// There is no Open vSwitch, API or interface here that could be written to.
func TestProlongedLease(t *testing.T) {
	records := cnitest.NewStore(t)
	if err := records.Put("web", state.Attachment{State: state.Live, OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:07"}}); err != nil {
		t.Fatal(err)
	}
	old := cnitest.Lease("192.0.2.10")
	old.Expires = old.Acquired.Add(2 * time.Minute)
	now := old
	now.Acquired, now.Expires = old.Acquired.Add(time.Minute), old.Expires.Add(time.Minute)
	if err := (&Updater{attachments: records}).OnChange(t.Context(), "web", old, now); err != nil {
		t.Error(err)
	}
}
