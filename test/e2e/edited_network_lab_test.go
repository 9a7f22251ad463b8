//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestRenumberedVLANOfTrunk gives a VLAN another ID under a guest whose lease the node renews.
func TestRenumberedVLANOfTrunk(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	on := w.addSiteVLAN(10, quickRenewalArgs...)
	on.network.Config["ipam"] = podnet.IPAM{Type: podnet.IPAMTypeDHCP, Answer: podnet.AnswerOVN}
	w.must(w.PutNetwork(on.network))
	v := w.startVM(w.machineWithTrunk("router", "vlan10"), 0)
	g := w.bootGuestOnline(v)
	addr := w.leaseOnVLAN(g, v, on).String()

	w.renumberVLAN(on, 11)
	w.waitForPing(on.netns, addr)
	acks := func() int { return strings.Count(on.server.Log(), fmt.Sprintf("DHCPACK(%s) %s ", on.device(), addr)) }
	before := acks()
	poll.Eventually(t, poll.True("a renewal on the new VLAN", func() bool { return acks() > before }))

	for i := range 2 { // The second source has inherited the tag.
		v = migrate(g, v, worldNode{w, i}, worldNode{w, 1 - i}, fmt.Sprint("target", i))
		w.waitForPing(on.netns, addr)
	}
}

// renumberVLAN changes the ID of a VLAN in the site and in its NAD. The gateway's device keeps its name.
func (w *world) renumberVLAN(on siteVLAN, id int) {
	w.t.Helper()
	w.must(on.server.Stop())
	device, err := w.Lab.AddVLAN(w.t.Context(), on.netns, "eth0", id)
	w.must(err)
	const script = `ip link del $0; ip link set $1 down; ip link set $1 name $0 up; ip address add $2/24 dev $0`
	w.runIn(on.netns, "sh", "-ec", script, on.device(), device, on.gateway.String())
	w.must(on.server.Start(w.t.Context()))
	on.network.Config["vlanID"] = id
	w.must(w.PutNetwork(on.network))
}

// TestAuditGuardFollowsEditedVLAN makes the edit while the node daemon is down.
func TestAuditGuardFollowsEditedVLAN(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	on := w.addSiteVLAN(10)
	w.lan = on.network
	w.setPortSecurity("vlan10", "default", "Audit")
	pod := w.Pod("default", "web", 0, "uid-web")
	call := w.prepareAdd(pod, on.network)
	_, addr := resultAddresses(t, w.callCNI(0, call))
	guards := func(vlan string) func() error {
		return poll.True("the guard of the nodes on "+vlan, func() bool {
			return strings.Contains(w.runOnNode(0, "nft", "list", "ruleset"), "@nodes-on-"+vlan)
		})
	}
	poll.Eventually(t, guards("physnet-10"))

	w.must(w.StopNode(0, syscall.SIGTERM))
	w.renumberVLAN(on, 11)
	w.must(w.StartNode(t.Context(), 0))
	poll.Eventually(t, guards("physnet-11"))
	w.waitForPing(on.netns, addr.Addr().String())
	w.waitForReport(0, w.traceArgs(pod, 0), "vlan10 on physical network physnet, VLAN 11")
}

func TestProbesFollowEditedNextHop(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 1, 1)
	w.attachLeasedPod("web", 0)
	w.waitForVerdict(status.Reachable, "web")

	nextHop := w.hostPrefix(2)
	w.changePhysAddr("add", nextHop)
	probes := worldNode{w.world, 0}.countAtSwitch("probes", "icmp type echo-request ip daddr "+nextHop.Addr().String())
	w.must(w.PutNetwork(w.relayWith("nextHop", nextHop.Addr().String())))
	poll.Eventually(t, poll.True("a probe of the new next hop", func() bool { return probes() > 0 }))
	w.waitForVerdict(status.Reachable, "web")
}
