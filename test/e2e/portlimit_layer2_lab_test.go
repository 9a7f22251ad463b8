//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSitePortLimitOnOverlay counts the resubmits on the gateway node of a layer2 network with guests, a policy and QoS.
// The ports that the daemon admits, and its node port, must be within the budget.
func TestSitePortLimitOnOverlay(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}, NodeArgs: metricsArgs})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll, "allowDHCPServer": true})
	w.must(w.PutNetwork(w.lan))
	f := &floodLab{world: w, ports: 2, setup: floodSetup{
		guests: true, policy: "{podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{}], egress: [{}]}",
	}}
	f.sender = f.attachMember("default", "sender", withUplink, nil)
	f.receiver = f.attachMember("default", "receiver", withUplink, nil)
	f.attachMember("default", "remote", withoutUplink, nil)
	f.outside = f.openStationIn(f.Lab.PhysNetns(), f.Lab.Phys.Bridge, net.HardwareAddr{2, 0, 0, 0, 0, 9}, f.Lab.Phys.Host(9))
	f.plug("lan", 3)
	f.applyQoS("", "{dscp: 46, bandwidth: {rate: 1000000}}")
	f.waitForRow("QoS")
	f.applyPolicy("lan")
	f.waitForRow("ACL", "action=allow-related")
	f.waitForFlows()
	f.resubmits() // the first frames take another way than all later ones
	f.waitForFlows()

	possible, perPort := f.extrapolate()
	extra := f.gauge(`segment_ports{physical_network="topology:layer2"}`) - f.ports
	admitted := f.gauge(`segment_port_limit{enforced="true"}`) - extra
	t.Logf("the daemon admits %d ports", admitted)
	if extra <= 0 || admitted <= 0 || admitted+1 > possible {
		t.Errorf("the daemon counts %d ports for the router, and admits %d of %d", extra, admitted, possible)
	}

	const uplinkCost = 5 // in ports
	frames, counts := f.frames(), f.resubmits()
	for i, frame := range frames {
		if frame.from == f.outside && counts[i] > uplinkCost*perPort {
			t.Errorf("the %s takes %d resubmits on the uplink, want at most those of %d ports", frame.name, counts[i], uplinkCost)
		}
	}

	// No server answers on the uplink's VLAN, so this port counts for as long as its ADD waits.
	vlan := w.LAN()
	vlan.Name, vlan.Config["name"] = "vlan", "vlan"
	w.must(w.PutNetwork(vlan))
	pod, netns := w.newPod("beside", withUplink)
	var adding sync.WaitGroup
	t.Cleanup(adding.Wait)
	adding.Go(func() { _, _ = w.CNI(t.Context(), withUplink, w.Attach("ADD", pod, vlan, netns)) })
	w.eventually(func() string {
		if got := f.gauge(`segment_ports{physical_network="physnet"}`); got != 1+uplinkCost {
			return fmt.Sprintf("one port beside the uplink counts as %d", got)
		}
		return ""
	})
}
