// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// TestDHCPServersOfDefaultDeny checks to which DHCP servers each kind of entry lets an isolated port send.
func TestDHCPServersOfDefaultDeny(t *testing.T) {
	const (
		leased  = `"ip_addresses":["192.0.2.7/24"],`
		vm      = "vm.kubevirt.io/name: vm"
		anyHost = "any host"
	)
	for _, c := range []struct{ name, labels, fields, want string }{
		{"pod before its lease", "", `"dhcp":{"broadcast":true}`, ""},
		{"pod", "", leased + `"dhcp":{"state":"bound","server":"10.0.0.1"}`, "10.0.0.1"},
		{"pod that has lost its lease", "", `"dhcp":{"state":"lost"}`, ""},
		{"pod of the CNI dhcp plugin", "", leased + `"dhcp":{"state":"bound"}`, anyHost},
		{"guest", vm, leased + `"dhcp":{"state":"open","server":"10.0.0.1"}`, "10.0.0.1"},
		{"guest that has chosen its address", vm, leased + `"dhcp":{"state":"bound"}`, ""},
		{"guest that has lost its lease", vm, `"dhcp":{"state":"lost","renewal":{"lapsed_server":"10.0.0.2"}}`, "10.0.0.2"},
		{"guest that OVN answers", vm, leased + `"dhcp":{"state":"bound","server":"10.0.0.1","answer":{}}`, "10.0.0.1 169.254.67.67"},
		{"guest with a station", vm, `"dhcp":{"state":"lost"},"static":{"appliance":{"all":true},"grant":{"appliance":{"stations":1}}},` +
			`"stations":[{"mac":"0a:00:00:00:00:02","state":"open","server":"10.0.0.3"}]`, "10.0.0.3"},
		{"guest of ovnkube-node", vm, leased + `"role":"secondary"`, anyHost},
	} {
		m := source{}
		m.set(t, fixture.NAD)
		m.set(t, policyOn("net", "deny", "egress: []"))
		m.set(t, fmt.Sprintf(`
kind: Pod
metadata:
  namespace: ns
  name: p
  uid: uid-p
  labels: {%s}
  annotations:
    k8s.ovn.org/pod-networks: '{"ns/net":{"mac_address":"0a:00:00:00:00:01","ipam_mode":"dhcp",%s}}'
spec: {nodeName: n0}`, c.labels, c.fields))
		rows := load(m, DefaultPluginType, "").desiredRows(rowgroup.Deny("net", "ns", policy.Egress)).Rows
		if rows.PortGroups[0].Ports.Len() != 1 {
			t.Errorf("%s: the port is not isolated", c.name)
		}
		got := slices.Sorted(rows.AddressSets[0].Addresses.All())
		if len(rows.PortGroups) > 1 {
			got = append(got, anyHost)
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: the port may send to %q, want %q", c.name, got, c.want)
		}
	}
}
