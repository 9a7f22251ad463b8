// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

func TestPanicWhileIndexingLeavesNoHalfOfPod(t *testing.T) {
	st, objects := New(Options{PluginType: DefaultPluginType}), source{}
	objects.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
	objects.storeIn(st)
	objects.set(t, fixture.Pod("p1", mac2, "192.0.2.2/24"))
	byIP := st.in.Ports.ByIP
	func() {
		defer func() {
			if recover() == nil {
				t.Fatal("no panic")
			}
		}()
		st.in.Ports.ByIP = derivation.Index[rowgroup.Key]{} // it panics when it is used, which is after the index of MAC addresses
		objects.storeIn(st)
	}()
	st.in.Ports.ByIP = byIP
	if st.in.Ports.ByMAC.Has(mac2) || !st.in.Ports.ByMAC.Has(mac1) {
		t.Error("the index of MAC addresses doesn't match the previous version of the pod")
	}
	st.SetPod(object.Pod("ns/p1"), nil)
	if left := slices.Concat(slices.Collect(st.in.Ports.ByMAC.Peek(mac1)), slices.Collect(st.in.Ports.ByPod.Peek("ns/p1"))); len(left) > 0 {
		t.Errorf("the indexes still have %v after the pod is gone", left)
	}
}
