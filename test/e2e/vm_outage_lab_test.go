// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// newOutageWorld has two nodes, and a network with these settings in ipam.
func newOutageWorld(t *testing.T, ipam map[string]any) *world {
	t.Helper()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, LeaseTime: time.Hour}})
	ipam["type"] = "dhcp"
	w.lan = w.lanWith(map[string]any{"ipam": ipam})
	w.must(w.PutNetwork(w.lan))
	return w
}

// addWithoutAddress makes the ADD of a machine's pod, which must succeed without an address.
func (w *world) addWithoutAddress(v *vm) {
	w.t.Helper()
	if r := w.callCNI(v.node, v.call); len(r.IPs) != 0 {
		w.t.Fatalf("the ADD reports %v, want no address", r.IPs)
	}
	e, _ := w.entry(v.pod, "default/lan")
	v.mac = e.MAC
}

// TestAnsweredVMStartsWhileServerIsDown starts a machine on its stored lease, on another node. Once a station has
// the address, the machine starts without one, and gets a lease when the server is back.
func TestAnsweredVMStartsWhileServerIsDown(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newOutageWorld(t, map[string]any{"answer": "ovn", "release": "never", "startWithoutLease": true})
	first := w.newVM("vm1", 0)
	before, _ := w.entry(first.pod, "default/lan")
	w.stopVMAndServerWithoutController(first, w.startGuest(first))

	second := w.startVM(first.machine, 1)
	w.waitForPodEvent(second.pod, "StartedOnStoredLease", first.addr.Addr().String())
	g := w.startGuest(second)
	w.waitForDHCPEvent(g, first.addr, "bound", 1)
	w.waitForGuestReachable(g, first.addr)
	if now, _ := w.entry(second.pod, "default/lan"); now.DHCP.Expires.IsZero() || now.DHCP.Expires.After(before.DHCP.Expires) {
		t.Errorf("the lease ends at %v, but the server has given it until %v", now.DHCP.Expires, before.DHCP.Expires)
	}
	w.must(g.Stop(t.Context()))
	worldNode{w, 1}.deleteLauncher(second, corev1.PodSucceeded)

	w.changePhysAddr("add", first.addr)
	third := w.prepareSandbox(first.machine, w.putLauncher(first.machine, 0), 0)
	w.addWithoutAddress(third)
	w.waitForPodEvent(third.pod, "StartedWithoutLease", "the address is in use by")
	w.waitForReport(0, []string{"status", w.sourceFlag}, "pending", "StartedWithoutLease")
	w.changePhysAddr("del", first.addr)
	w.must(w.Lab.DHCP.Start(t.Context()))
	g = w.startGuest(third)
	w.waitForDHCPEvent(g, first.addr, "bound", 1)
	w.waitForGuestReachable(g, first.addr)
}

// TestVMStartsWhileServerIsDown has a guest that remembers its lease.
func TestVMStartsWhileServerIsDown(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newOutageWorld(t, map[string]any{})
	first := w.newVM("vm1", 0)
	g := w.addGuest(first)
	first.addr = w.restartDHCPClient(g, 1, duidArgs(1)...)
	w.waitForVMAddress(first, podnet.StateBound, first.addr)
	w.stopVMAndServerWithoutController(first, g)

	second := w.startVM(first.machine, 1)
	w.waitForPodEvent(second.pod, "StartedOnStoredLease", first.addr.Addr().String())
	w.waitForVMAddress(second, podnet.StateOpen, first.addr)
	w.waitForReport(1, w.traceArgs(second.pod, 1), "started on this stored lease", "nothing has failed")
	g = w.addGuest(second)
	defer w.startStaticAddress(g, first.addr)()
	w.waitForVMAddress(second, podnet.StateBound, first.addr)
	w.waitForGuestReachable(g, first.addr)
}

// TestVMStartsWithoutLease also gives the pod a forged stored lease, as a tenant could without the admission policy.
func TestVMStartsWithoutLease(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newOutageWorld(t, map[string]any{"startWithoutLease": true})
	w.must(w.Lab.DHCP.Stop())
	m, forged := w.machineOnLAN("vm1"), w.hostPrefix(77)
	m.Annotations = map[string]string{w.Annotation(): fmt.Sprintf(
		`{"default/lan":{"mac_address":%q,"ipam_mode":"dhcp","dhcp":{"former":%q,"stored_lease":{"address":%q}}}}`,
		podnet.DeriveVMMAC("site", "default", "vm1", "default/lan"), forged.Addr(), forged)}
	v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	w.addWithoutAddress(v)
	w.waitForPodEvent(v.pod, "StartedWithoutLease", "open and guarded")
	g := w.addGuest(v)
	w.startStaticAddress(g, forged)()
	w.waitForFlows(0)
	if err := w.checkNoPingReply(g.Netns, w.Lab.Phys.Gateway.String()); err != nil {
		t.Errorf("the guest must not be able to use %s without a lease: %v", forged, err)
	}

	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.must(w.Lab.DHCP.Start(t.Context()))
	addr := w.restartDHCPClient(g, 1)
	w.waitForVMAddress(v, podnet.StateBound, addr)
	w.waitForGuestReachable(g, addr)
}

// TestGatewayMACTakenInOutage starts a machine with the gateway's MAC address while no lease names the gateway.
// It must lose its port when the server is back.
func TestGatewayMACTakenInOutage(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newOutageWorld(t, map[string]any{"startWithoutLease": true})
	before := w.snapshot(0)
	w.must(w.Lab.DHCP.Stop())
	gateway := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{})
	m := w.machineOnLAN("vm1")
	m.NICs[0].MAC = gateway.conn.LocalAddr().String()
	v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	w.addWithoutAddress(v)
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.waitForPodEvent(v.pod, "MACAddressInUse", "by the gateway, "+w.Lab.Phys.Gateway.String())
	w.waitForCleanup(0, before)
	pod, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
}

// TestRestartedVMAsksForFormerAddress has a server that has forgotten the machine, and would choose another address.
func TestRestartedVMAsksForFormerAddress(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-sequential-ip", "--dhcp-hostsfile=" + hosts}}})
	former := w.hostPrefix(150)
	w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n", podnet.DeriveVMMAC("site", "default", "vm1", "default/lan"), former.Addr()), 0o644))
	w.must(w.Lab.DHCP.Stop())
	w.must(w.Lab.DHCP.Start(t.Context()))
	first := w.newVM("vm1", 0)
	g := w.startGuest(first)
	w.waitForVMAddress(first, podnet.StateBound, former)
	w.stopVMAndServerWithoutController(first, g)
	w.must(os.Remove(hosts))
	w.must(w.Lab.DHCP.ForgetLeases())
	w.must(w.Lab.DHCP.Start(t.Context()))
	if second := w.startVM(first.machine, 0); second.addr != former {
		t.Errorf("the restarted machine has %s, want %s", second.addr, former)
	}
}
