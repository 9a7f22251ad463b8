// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestSummaryOfExtendedPort checks that further MAC addresses are not taken for the attachment's own, although they sort first.
func TestSummaryOfExtendedPort(t *testing.T) {
	const mac = "0a:00:00:00:00:01"
	key := rowgroup.Port("ns/lan", "ns", "pod")
	for _, security := range []string{"10.1.0.5", nbrows.AnyAddress} {
		out := derived.Outcome{Rows: nbdb.Rows{Ports: []nbdb.Port{{
			Addresses:    []string{mac + " 10.1.0.5"},
			PortSecurity: []string{mac + " " + security},
			ExternalIDs:  map[string]string{nbrows.PluginKey: plugintype.OVNKubernetes},
		}}}}
		want := nbrows.Summarize(key, out.Rows)
		if want.Open {
			want.GrantedSources = " 10.8.0.0/16"
		}
		further := []string{"00:00:5e:00:01:33 10.1.0.30", "02:00:00:00:00:02 " + nbrows.AnyAddress}
		portExtension{addresses: []string{"unknown", "02:00:00:00:00:02"}, security: further}.addTo(&out, mac)
		portExtension{sources: []netip.Prefix{netip.MustParsePrefix("10.8.0.0/16")}}.addTo(&out, mac)

		if got := nbrows.Summarize(key, out.Rows); got != want || got.MAC != mac {
			t.Errorf("got the summary %+v, want %+v", got, want)
		}
		if got := out.Rows.Ports[0].PortSecurity; !slices.Equal(got, append(further, mac+" "+security+" 10.8.0.0/16")) {
			t.Errorf("got port_security %q", got)
		}
	}
}
