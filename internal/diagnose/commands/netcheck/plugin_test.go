// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

func TestNodeWithMisplacedPluginIsNotOK(t *testing.T) {
	network := newNetwork(t, `"topology": "localnet", "ipam": {"type": "dhcp"}`)
	nodes := healthyNodes(network, 2)
	nodes[1].MisplacedPlugin = &assess.MisplacedPlugin{Dir: "/opt/cni/bin", RightDir: "/srv/cni", Evidence: "Multus has another"}
	report := Diagnose(network, nodes)
	text := report.Text(false, 200)
	if report.Nodes[0].Verdict != assess.OK || report.Nodes[1].Verdict != assess.Warning || !strings.Contains(text, "paths.cniBin to /srv/cni") {
		t.Errorf("want a warning about node2 alone:\n%s", text)
	}
}
