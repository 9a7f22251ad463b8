// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestDiscoveryClient(t *testing.T) {
	provide := func(option string) *podnet.IPAM {
		return &podnet.IPAM{Provide: []podnet.ProvideOption{{Option: option, Value: "abc"}}}
	}
	for _, test := range []struct {
		name, mode string
		ipam       *podnet.IPAM
		want       []dhcp.Identity
	}{
		{"default", "", nil, []dhcp.Identity{{ClientID: []byte{}}, {HostName: "vm1"}}},
		{"none", podnet.GuestClientIDNone, nil, []dhcp.Identity{{ClientID: []byte{}}}},
		{"mac", podnet.GuestClientIDMAC, nil, []dhcp.Identity{{HostName: "vm1"}}},
		{"provided identifier", "", provide("dhcp-client-identifier"), []dhcp.Identity{{ClientID: []byte("abc"), HostName: "vm1"}}},
		{"provided name", "", provide("host-name"), []dhcp.Identity{{ClientID: []byte{}, HostName: "abc"}, {HostName: "abc"}}},
	} {
		cfg, err := clientConfigForGuestDiscovery(net.HardwareAddr{2, 0, 0, 0, 0, 7}, "vm1", test.ipam, test.mode)
		got := []dhcp.Identity{{ClientID: cfg.ClientID, HostName: cfg.HostName}}
		if cfg.Fallback != nil {
			got = append(got, *cfg.Fallback)
		}
		if diff := cmp.Diff(test.want, got); err != nil || diff != "" {
			t.Errorf("%s: error %v, identities (-want +got):\n%s", test.name, err, diff)
		}
	}
}
