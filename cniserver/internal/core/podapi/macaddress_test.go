// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPodsWithMAC checks which pods are searched for an attachment's MAC address: all that can have it.
func TestPodsWithMAC(t *testing.T) {
	elsewhere := cnitest.Launcher("elsewhere", 0, "")
	elsewhere.Namespace = "other"
	macs := NewReader(cnitest.Pods{cnitest.Launcher("pod", 0, ""), cnitest.Launcher("pod2", 0, ""), elsewhere}, podnet.Annotation, "cluster")
	pod := podnet.DeriveMAC("cluster", "ns", "pod", "ns/lan").String()
	vm := podnet.DeriveVMMAC("cluster", "ns", "vm1", "ns/lan").String()
	for _, test := range []struct {
		name    string
		vm, mac string
		want    int
	}{
		{"of the pod", "", pod, 1},
		{"of the virtual machine", "vm1", vm, 2},
		{"of another virtual machine", "vm2", vm, 3},
		{"asked for", "", "02:00:00:00:00:09", 3},
		{"asked for by a virtual machine", "vm1", "02:00:00:00:00:09", 3},
	} {
		pods, err := macs.MACCandidates(t.Context(), state.Attachment{Namespace: "ns", Pod: "pod", OnNetwork: state.OnNetwork{NADKey: "ns/lan", MAC: test.mac}, Endpoint: state.Endpoint{VM: test.vm}})
		if err != nil || len(pods) != test.want {
			t.Errorf("%s: %d pods, want %d; error %v", test.name, len(pods), test.want, err)
		}
	}
}

// TestPodsWithMACOfRunningGuest checks that only a guest's namespace is searched while the guest has the MAC address.
func TestPodsWithMACOfRunningGuest(t *testing.T) {
	elsewhere := cnitest.Launcher("elsewhere", 0, "")
	elsewhere.Namespace = "other"
	macs := NewReader(cnitest.Pods{cnitest.Launcher("pod", 0, ""), elsewhere}, podnet.Annotation, "cluster")
	a := state.Attachment{State: state.Live, Namespace: "ns", Pod: "pod", OnNetwork: state.OnNetwork{NADKey: "ns/lan", MAC: "02:00:00:00:00:09"}, Endpoint: state.Endpoint{VM: "vm1"}}
	if pods, err := macs.MACCandidates(t.Context(), a); err != nil || len(pods) != 1 {
		t.Errorf("%d pods, want 1; error %v", len(pods), err)
	}
}
