// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"testing"

	cniversion "github.com/containernetworking/cni/pkg/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
)

// FuzzPluginResult checks that a lease from the CNI dhcp plugin has an IPv4 address, whatever the plugin's result is.
func FuzzPluginResult(f *testing.F) {
	f.Add("1.0.0", `{"cniVersion":"1.0.0","ips":[{"address":"10.9.0.2/24","gateway":"10.9.0.1"}],"routes":[{"dst":"0.0.0.0/0"}],"dns":{"nameservers":["x"]}}`)
	f.Add("0.4.0", `{"cniVersion":"0.4.0","ips":[null]}`)
	f.Add("0.2.0", `{"cniVersion":"0.2.0","ip4":{"ip":"10.9.0.2/24"}}`)
	f.Fuzz(func(t *testing.T, version, result string) {
		r, err := cniversion.NewResult(version, []byte(result))
		if err != nil {
			return
		}
		if all, err := cniresult.ToLatest(r); err == nil {
			if lease, err := leaseFromCNIResult(all); err == nil && (!lease.Addr.IsValid() || !lease.Addr.Addr().Is4()) {
				t.Errorf("lease %+v", lease)
			}
		}
	})
}
