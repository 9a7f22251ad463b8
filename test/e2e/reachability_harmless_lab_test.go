// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestProbesLeaveAddressOnOtherMAC has a guest in audit mode with its leased address on a device with another MAC address. Its
// node has an Open vSwitch bond, through which the switch reflects broadcasts.
func TestProbesLeaveAddressOnOtherMAC(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.bondUplink(0)
	w.setPortSecurity("lan", "default", "Audit")
	vm := w.newVM("vm1", 0)
	guest := w.bootStaticGuest(vm)
	w.waitForGuestReachable(guest, vm.addr)
	w.waitForAuditedPorts(vm.pod, 1)
	w.waitForVerdict(status.Reachable, vm.pod.Name)

	w.runIP(w.Lab.NetnsPath(guest.Netns), "address flush dev eth0")
	host := w.startNestedHost(guest, stationMAC(1), vm.addr)
	w.waitForPing(host.netns, w.Lab.Phys.Gateway.String())
	wire := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{})
	behindNIC := w.openStationIn(w.Lab.NetnsPath(guest.Netns), "eth0", nil, netip.Addr{})

	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.waitForReport(0, w.traceArgs(vm.pod, 0), "nobody else claims it")

	probes := 0
	deadline := time.Now().Add(2 * time.Second)
	for frame := w.receive(wire, deadline); frame != nil; frame = w.receive(wire, deadline) {
		p, _ := ether.ParseARP(frame)
		if p.Target != w.Lab.Phys.Gateway {
			continue
		}
		probes++
		if p.Sender == vm.addr.Addr() && bytes.Equal(p.SenderMAC, vm.mac) {
			t.Error("the node has pointed the gateway at the NIC's MAC address")
		}
	}
	if probes == 0 {
		t.Error("the node hasn't asked the gateway")
	}
	deadline = time.Now().Add(time.Second)
	for frame := w.receive(behindNIC, deadline); frame != nil; frame = w.receive(behindNIC, deadline) {
		if p, _ := ether.ParseARP(frame); p.Sender.IsUnspecified() && bytes.HasPrefix(frame, broadcast) && p.Target == w.Lab.Phys.Gateway {
			t.Errorf("a probe from %s has come back through the bond, and reached the guest", p.SenderMAC)
		}
	}
	w.waitForPing(physicalNetwork, vm.addr.Addr().String())
}

// TestRenewalLeavesAddressOnOtherMAC has a pod in audit mode that has handed its address to a nested host.
func TestRenewalLeavesAddressOnOtherMAC(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRenewalArgs}, NodeArgs: metricsArgs})
	w.setPortSecurity("lan", "default", "Audit")
	pod, netns := w.newPod("web", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	w.waitForAuditedPorts(pod, 1)
	w.waitForRenewals(2)

	nested := w.addNetns("nested")
	w.runIP(w.Lab.NetnsPath(netns), "link add eth0 link net1 address %s netns %s type macvlan", stationMAC(1), w.Lab.NetnsPath(nested))
	w.runIP(w.Lab.NetnsPath(nested), "address add %s dev eth0", addr)
	w.runIP(w.Lab.NetnsPath(nested), "link set eth0 up")
	w.runIP(w.Lab.NetnsPath(netns), "link set net1 arp off")
	w.waitForPing(nested, w.Lab.Phys.Gateway.String())
	stopPings := w.startLosslessPings(nested, w.Lab.Phys.Gateway)
	w.waitForRenewals(2)
	stopPings()
}

// bondUplink gives a node a second cable, and joins both in an active-backup bond of Open vSwitch.
func (w *world) bondUplink(node int) {
	w.t.Helper()
	netns := w.Lab.Nodes[node].Netns()
	w.runIP(w.Lab.PhysNetns(), "link add standby%d up master %s type veth peer name phys1 netns %s", node, w.Lab.Phys.Bridge, netns)
	w.runIP(netns, "link set phys1 up")
	w.vsctl(node, "del-port", "phys0")
	w.vsctl(node, "add-bond", "br-ex", "bond0", "phys0", "phys1", "other_config:bond-primary=phys0")
}
