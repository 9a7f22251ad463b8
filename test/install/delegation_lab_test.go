//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import "testing"

// TestDelegationValues checks each way to ask for the CNI dhcp plugin, also over the values of a released chart.
func TestDelegationValues(t *testing.T) {
	t.Parallel()
	const (
		daemon   = "dhcp --socket=/var/run/cni/dhcp.sock"
		noDaemon = "no object"
	)
	charts := []string{"chart", releasedValuesChart(t)}
	for _, c := range []struct{ values, lastArg, mount, daemonArgs string }{
		{"node.args={--dhcp=internal}", "--dhcp=internal", "", noDaemon},
		{"node.args={--dhcp=external}", "--dhcp=external", "/opt/cni/bin", noDaemon},
		{"node.args={--dhcp=/srv/cni/dhcp},paths.cniBin=/srv/cni/", "--dhcp=/srv/cni/dhcp", "/srv/cni", noDaemon},
		{"dhcpPlugin.enabled=true,overlay=interconnect,paths.cniBin=/srv/cni", "--dhcp=external", "/opt/cni/bin", daemon},
		{"dhcpPlugin.enabled=true,dhcpPlugin.daemon=false", "--dhcp=external", "/opt/cni/bin", noDaemon},
		{"dhcpPlugin.daemon=true,dhcpPlugin.args={--probe},node.args={--max-ports=9}", "--max-ports=9", "/opt/cni/bin", daemon + " --probe"},
	} {
		for _, chart := range charts {
			rendered := render(t, chart, "--set "+c.values)
			node := rendered["DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-node"]
			got := c
			got.lastArg = field(t, node, "..containers[0].args[-1]")
			got.mount = field(t, node, `..containers[0].volumeMounts[?(@.name=="cni-bin")].mountPath`)
			got.daemonArgs = field(t, rendered["DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-dhcp"], "..args[*]")
			if got != c {
				t.Errorf("%s:\n got %+v\nwant %+v", chart, got, c)
			}
		}
	}
}
