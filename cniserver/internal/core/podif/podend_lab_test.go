// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"errors"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// TestUnpluggedNIC changes a pod's interface as KubeVirt does when it connects a NIC, and when it unplugs it.
func TestUnpluggedNIC(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.VM = "vm"
	a.HostIfName = "other"
	if err := CheckGuestAttached(a); err != nil {
		t.Errorf("without a binding: %v", err)
	}

	cnitest.RunIP(t, "link add bridge0 type bridge")
	cnitest.RunIP(t, "link set net1 down")
	cnitest.RunIP(t, "link set net1 name net1-nic master bridge0")
	if err := CheckGuestAttached(a); !errors.Is(err, ErrNoGuest) || errors.Is(err, ErrUnplugged) {
		t.Errorf("before the guest has started: %v", err)
	}

	cnitest.RunIP(t, "link del bridge0")
	if err := CheckGuestAttached(a); !errors.Is(err, ErrUnplugged) {
		t.Errorf("without the bridge: %v", err)
	}
}
