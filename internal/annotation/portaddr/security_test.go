// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNICSecurity(t *testing.T) {
	const vm, pod = true, false
	listed := []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
	allowed := []netip.Addr{listed[0].Addr()}
	in := func(state string) podnet.DHCPStatus { return podnet.DHCPStatus{State: state} }
	answered := func(state string) podnet.DHCPStatus { return podnet.DHCPStatus{State: state, Answer: &podnet.Answer{}} }
	for _, test := range []struct {
		name    string
		isVM    bool
		status  podnet.DHCPStatus
		listed  []netip.Prefix
		allowed []netip.Addr
		want    Security
	}{
		{"a guest with a confirmed address", vm, in(podnet.StateBound), listed, allowed, Pinned},
		{"a guest with an unconfirmed address", vm, in(podnet.StateOpen), listed, allowed, Open},
		{"a guest whose address is rejected", vm, in(podnet.StateBound), listed, nil, Open},
		{"a guest that has lost its lease", vm, in(podnet.StateLost), nil, nil, Open},
		{"OVN answers a guest with a lease", vm, answered(podnet.StateBound), listed, allowed, Pinned},
		{"OVN answers a guest whose address is rejected", vm, answered(podnet.StateBound), listed, nil, DHCPOnly},
		{"OVN answers a guest without a lease", vm, answered(podnet.StateLost), nil, nil, DHCPOnly},
		{"OVN answers a guest whose entry is open", vm, answered(podnet.StateOpen), nil, nil, DHCPOnly},
		{"a pod with a lease", pod, in(podnet.StateBound), listed, allowed, Pinned},
		{"a pod whose address is rejected", pod, in(podnet.StateBound), listed, nil, DHCPOnly},
		{"a pod that has lost its lease", pod, in(podnet.StateLost), nil, nil, DHCPOnly},
		{"a pod that asks for broadcast replies", pod, podnet.DHCPStatus{Broadcast: true}, nil, nil, DHCPOnly},
		{"the dhcp plugin asks for a pod", pod, in(podnet.StateOpen), nil, nil, Open},
		{"ovnkube-node asks for a pod", pod, podnet.DHCPStatus{Former: allowed[0]}, nil, nil, Open},
		{"ovnkube-node has reported a rejected address", pod, in(""), listed, nil, DHCPOnly},
	} {
		if got := NICSecurity(test.isVM, test.status, test.listed, test.allowed); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}
