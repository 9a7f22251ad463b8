//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSitePortLimitBesideGateway checks that the daemon counts at least what OVN-Kubernetes' gateway routers add to a
// broadcast. The routers and flows follow its pkg/ovn/gateway.go and pkg/node/bridgeconfig/bridgeflows.go.
func TestSitePortLimitBesideGateway(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.OlderOVN)
	t.Parallel()
	f := newFloodLab(t, floodSetup{guests: true})
	_, perPort := f.extrapolate()
	const count = `segment_ports{physical_network="physnet"}`
	for n, network := range []string{"", podnet.Prefix("blue")} {
		resubmits, ports := f.resubmits(), f.gauge(count)
		patch := f.addGatewayRouter(network)
		if network == "" {
			f.runOnNode(0, "ovs-ofctl", "add-flow", "br-ex", fmt.Sprintf("priority=12,arp,arp_op=1,arp_tpa=%s,actions=output:%s,NORMAL", f.Lab.Phys.Host(8), patch))
		}
		added := f.resubmits()
		for i := range added {
			added[i] -= resubmits[i]
		}
		cost, counted := slices.Max(added), f.gauge(count)-ports
		t.Logf("router %d takes up to %d resubmits, and counts as %d ports", n+1, cost, counted)
		if cost == 0 || counted*perPort < cost {
			t.Errorf("router %d counts as %d resubmits, but the frames take %v more", n+1, counted*perPort, added)
		}
	}
}

// addGatewayRouter adds a router with the address that the ARP requests of frames ask for, and returns the number of its
// patch port. prefix is empty for the cluster's network.
func (f *floodLab) addGatewayRouter(prefix string) string {
	node := f.Lab.Nodes[0]
	name := prefix + node.Name
	const mac = "02:00:00:00:00:08"
	f.nbctl(strings.Fields(fmt.Sprintf(`--wait=hv lr-add GR_%[1]s
		-- set Logical_Router GR_%[1]s options:chassis=%[2]s options:always_learn_from_arp_request=false options:dynamic_neigh_routers=true
		-- lrp-add GR_%[1]s rtoe-GR_%[1]s %[3]s %[4]s -- ls-add ext_%[1]s
		-- lsp-add ext_%[1]s etor-GR_%[1]s -- lsp-set-type etor-GR_%[1]s router -- lsp-set-addresses etor-GR_%[1]s %[3]s
		-- lsp-set-options etor-GR_%[1]s router-port=rtoe-GR_%[1]s
		-- lsp-add ext_%[1]s br-ex_%[1]s -- lsp-set-type br-ex_%[1]s localnet -- lsp-set-addresses br-ex_%[1]s unknown
		-- lsp-set-options br-ex_%[1]s network_name=physnet`, name, node.Chassis, mac, f.hostPrefix(8)))...)
	patch := "patch-br-ex_" + name + "-to-br-int"
	f.vsctl(0, "wait-until", "Interface", patch, "ofport>0")
	f.waitForFlows()
	return f.vsctl(0, "get", "Interface", patch, "ofport")
}
