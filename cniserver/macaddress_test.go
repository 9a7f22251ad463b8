// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPodsWithMAC checks which pods are searched for an attachment's MAC address: all that can have it.
func TestPodsWithMAC(t *testing.T) {
	elsewhere := launcher("elsewhere", 0, "")
	elsewhere.Namespace = "other"
	macs := macAddresses{clusterID: "cluster", pods: podList{pods: []*corev1.Pod{launcher("pod", 0, ""), launcher("pod2", 0, ""), elsewhere}}}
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
		pods, err := macs.podsWith(t.Context(), attachment{Namespace: "ns", Pod: "pod", onNetwork: onNetwork{NADKey: "ns/lan", MAC: test.mac}, endpoint: endpoint{VM: test.vm}})
		if err != nil || len(pods) != test.want {
			t.Errorf("%s: %d pods, want %d; error %v", test.name, len(pods), test.want, err)
		}
	}
}
