//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// assertVMReported checks what annotation, OVN and Open vSwitch have for a virtual machine after its ADD.
func (w *world) assertVMReported(v *vm, node int) {
	w.t.Helper()
	e, _ := w.entry(v.pod, "default/lan")
	if len(e.Addrs) != 1 || e.Addrs[0] != v.addr || e.MAC.String() != v.mac.String() || e.IPAMMode != "dhcp" || e.Role != "secondary" ||
		len(e.Gateways) != 1 || e.Gateways[0] != w.Lab.Phys.Gateway || e.DHCP.State != "open" || !e.DHCP.Server.IsValid() || e.DHCP.Expires.IsZero() {
		w.t.Errorf("annotation entry %+v, DHCP %+v", e, e.DHCP)
	}
	port := "default.lan_default_" + v.pod.Name
	w.eventually(func() string {
		if got := w.nbctl("lsp-get-addresses", port); got != v.mac.String()+" "+v.addr.Addr().String() {
			return fmt.Sprintf("addresses of %s: %q", port, got)
		}
		return ""
	})
	if got := w.nbctl("lsp-get-port-security", port); got != openPortSecurity(v.mac) {
		w.t.Errorf("port security of %s: %q, want no address of its own", port, got)
	}
	if got := w.vsctl(node, "--bare", "--columns=external_ids", "find", "Interface", "external_ids:iface-id="+port); !strings.Contains(got, "ip_addresses="+v.addr.String()) {
		w.t.Errorf("external_ids of the OVS interface: %s", got)
	}
}

// TestVM follows a virtual machine from its pod's ADD to its next start. The guest's own DHCP client must get
// the address that the ADD found, and must keep the lease after the DEL.
func TestVM(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	before := w.snapshot(0)
	v := w.newVM("vm1", 0)
	if want := podnet.DeriveVMMAC("site", "default", "vm1", "default/lan"); v.mac.String() != want.String() {
		t.Errorf("MAC %s, want %s", v.mac, want)
	}
	w.assertVMReported(v, 0)
	if got := w.runIn(v.netns, "ip", "-o", "addr", "show", v.call.IfName); got != "" {
		t.Errorf("the pod's interface has an address: %s", got)
	}
	lease := w.lease(v.mac.String())
	if lease == nil || lease.Addr != v.addr.Addr() || lease.Hostname != "" || lease.ClientID != nil {
		t.Fatalf("lease %+v", lease)
	}
	if _, addr := resultAddresses(t, w.callCNI(0, v.call)); addr != v.addr {
		t.Errorf("a repeated ADD gives %s", addr)
	}

	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	w.must(g.Renew())
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	log := w.Lab.DHCP.Log()
	if strings.Contains(log, "DHCPNAK") || strings.Contains(log, "DHCPRELEASE") || strings.Contains(log, "DHCPDECLINE") {
		t.Errorf("the server's log:\n%s", log)
	}
	check := v.call
	check.Command = "CHECK"
	w.callCNI(0, check)

	// A pod on the other node gets its address from the same pool.
	pod, netns := w.newPod("web", 1)
	_, addr := resultAddresses(t, w.callCNI(1, w.Attach("ADD", pod, w.lan, netns)))
	if addr == v.addr {
		t.Errorf("pod and guest both have %s", addr)
	}
	w.waitForPing(netns, v.addr.Addr().String())
	w.waitForPing(g.Netns, addr.Addr().String())
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())

	// The guest is switched off, and its pod deleted. The guest must keep its lease.
	w.must(g.Stop(t.Context()))
	v.call.Command = "DEL"
	w.callCNI(0, v.call)
	w.must(w.Delete("pod", "default", v.pod.Name))
	before["NB ports"] = "default.lan_default_web lan_ovn_localnet_port"
	w.waitForCleanup(0, before)
	w.attachMember("default", "later", 0, nil) // the server has handled any earlier RELEASE then
	if log := w.Lab.DHCP.Log(); strings.Contains(log, "DHCPRELEASE") || w.lease(v.mac.String()) == nil {
		t.Errorf("the DEL of the pod gave the guest's lease back:\n%s", log)
	}

	// The virtual machine is started again, on the other node, in a pod of another name.
	again := w.startVM(v.machine, 1)
	if again.mac.String() != v.mac.String() || again.addr != v.addr {
		t.Errorf("started again it has %s and %s, before: %s and %s", again.mac, again.addr, v.mac, v.addr)
	}
	w.waitForDHCPEvent(w.startGuest(again), v.addr, "bound", 1)
}

// startKea replaces dnsmasq with Kea, with the shortest leases that udhcpc accepts.
func (w *world) startKea() *lab.Kea {
	w.t.Helper()
	kea, err := w.Lab.StartKea(w.t.Context(), 30*time.Second)
	w.must(err)
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Log(kea.Log())
		}
		if err := kea.Stop(); err != nil {
			w.t.Error(err)
		}
	})
	return kea
}

// TestVMKea has a guest renew a lease of a few seconds from another DHCP server by itself. The node daemon,
// which is restarted meanwhile, must not renew it.
func TestVMKea(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	kea := w.startKea()
	v := w.newVM("vm1", 0)
	w.assertVMReported(v, 0)
	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	first := w.leaseEnd(v)
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	poll.Eventually(t, poll.True("the node to see the renewal", func() bool { return w.leaseEnd(v).After(first) }))
	w.must(w.StopNode(0, 15))
	w.must(w.StartNode(t.Context(), 0))
	w.waitForDHCPEvent(g, v.addr, "renew", 2)
	if got := kea.Transactions(); len(got) != 2 {
		t.Errorf("the lease was granted in transactions %v, want one of the ADD and one of the guest", got)
	}
	v.call.Command = "DEL"
	w.callCNI(0, v.call)
	if mac := kea.Holder(v.addr.Addr()); mac != v.mac.String() {
		t.Errorf("after DEL the address is leased to %q", mac)
	}
}

// TestVMGetsRequestedSettings checks that a virtual machine gets the MAC address of its network selection, and uses the
// host name and client identifier of the network's configuration.
func TestVMGetsRequestedSettings(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	m := w.machineOnLAN("vm1")
	m.NICs[0].MAC = "02:00:00:00:00:77"
	pod := w.putLauncher(m, 0)
	network := w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "provide": []any{
		map[string]any{"option": "host-name", "value": "by-network"}, map[string]any{"option": "dhcp-client-identifier", "value": "abc"},
	}}})
	mac, _ := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, network, w.addNetns("vm1"))))
	if mac.String() != "02:00:00:00:00:77" {
		t.Errorf("MAC %s", mac)
	}
	if l := w.lease(mac.String()); l == nil || l.Hostname != "by-network" || string(l.ClientID) != "abc" {
		t.Errorf("lease %+v", l)
	}
}

// TestVMMigrationTarget attaches the second pod of a running virtual machine. It must get the MAC address and
// the IP address of the first, without a message to the DHCP server.
func TestVMMigrationTarget(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	m := w.machineOnLAN("vm1")
	m.NICs[0].MAC = "02:00:00:00:00:77"
	source := w.putLauncher(m, 0)
	mac, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", source, w.lan, w.addNetns("source"))))
	w.attachMember("default", "earlier", 0, nil) // the server has handled all repeated messages then
	said := strings.Count(w.Lab.DHCP.Log(), mac.String())

	m.NICs[0].MAC = "" // so that only the source has it
	target := m.Target(source.Spec.NodeName, w.Lab.Nodes[1].Name)
	w.must(w.PutPod(target))
	call := w.Attach("ADD", target, w.lan, w.addNetns("target"))
	targetMAC, targetAddr := resultAddresses(t, w.callCNI(1, call))
	if targetMAC.String() != mac.String() || targetAddr != addr {
		t.Errorf("the target has %s and %s, the source %s and %s", targetMAC, targetAddr, mac, addr)
	}
	if e, _ := w.entry(target, "default/lan"); len(e.Addrs) != 1 || e.Addrs[0] != addr || e.DHCP.State != "open" || !e.DHCP.Server.IsValid() {
		t.Errorf("annotation entry %+v", e)
	}
	sourcePort, targetPort := "default.lan_default_"+source.Name, "default.lan_default_"+target.Name
	w.waitForPortAddresses(sourcePort, "unknown")
	w.waitForPortAddresses(targetPort, "unknown")
	if got, want := w.nbctl("lsp-get-port-security", targetPort), w.nbctl("lsp-get-port-security", sourcePort); got != want {
		t.Errorf("port security of the target's port is %q, that of the source's %q", got, want)
	}
	// The migration fails: the target is deleted, and the source keeps its address.
	call.Command = "DEL"
	w.callCNI(1, call)
	w.must(w.Delete("pod", target.Namespace, target.Name))
	w.waitForPortAddresses(sourcePort, mac.String()+" "+addr.Addr().String())
	w.attachMember("default", "later", 1, nil) // the server has handled any earlier message then
	if log := w.Lab.DHCP.Log(); strings.Count(log, mac.String()) != said || w.lease(mac.String()) == nil {
		t.Errorf("the DHCP server has heard of the migration:\n%s", log)
	}
}

// TestVMFailedAdd makes an ADD fail after the server has granted the lease, which must be
// released. The next ADD must succeed.
func TestVMFailedAdd(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	w.restartWithFault("error before do publish address")
	pod, netns := w.putLauncher(w.machineOnLAN("vm1"), 0), w.addNetns("vm1")
	call := w.Attach("ADD", pod, w.lan, netns)
	w.assertCallFails(0, call, 999, "publish address")
	w.waitForCleanup(0, before)
	w.waitForNoLease(pod)
	if log := w.Lab.DHCP.Log(); !strings.Contains(log, "DHCPACK") || !strings.Contains(log, "DHCPRELEASE") {
		t.Errorf("the server's log:\n%s", log)
	}
	mac, addr := resultAddresses(t, w.callCNI(0, call))
	if l := w.lease(mac.String()); l == nil || l.Addr != addr.Addr() {
		t.Errorf("lease %+v", l)
	}
}

// TestVMSandboxGone deletes the network namespace of a virtual machine's pod without a DEL. The daemon must
// undo the ADD, but not release the lease, which is the guest's. Another machine's port must stay.
func TestVMSandboxGone(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	stays := w.newVM("vm1", 0)
	before := w.snapshot(0)
	gone := w.newVM("vm2", 0)
	w.must(w.StopNode(0, 15))
	w.must(w.Lab.DelNetns(gone.netns))
	w.eventually(func() string { // the kernel deletes them a bit later
		if links := w.snapshot(0)["links"]; links != before["links"] {
			return "the node still has interfaces " + links
		}
		return ""
	})
	w.must(w.StartNode(t.Context(), 0))
	w.waitForCleanup(0, before)
	if _, ok := w.entry(gone.pod, "default/lan"); ok {
		t.Error("its pod still has an entry in its annotation")
	}
	if w.lease(gone.mac.String()) == nil {
		t.Error("the guest's lease was given back")
	}
	w.assertVMReported(stays, 0)
}

// TestVMWithInvalidHostName has virtual machines whose names are no valid host names. The DHCP server must be told the
// valid first part of a name.
func TestVMWithInvalidHostName(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDMAC})
	for name, want := range map[string]string{strings.Repeat("a", 70): strings.Repeat("a", 63), "db.example": "db"} {
		pod := w.putLauncher(w.machineOnLAN(name), 0)
		mac, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, w.addNetns(pod.Name))))
		if l := w.lease(mac.String()); l == nil || l.Addr != addr.Addr() || l.Hostname != want {
			t.Errorf("%q: lease %+v, want one for host %q", name, l, want)
		}
	}
}

// TestVMInQEMU has an emulated machine as the guest, with a kernel of its own, on a tap behind a
// bridge in the pod's network namespace.
func TestVMInQEMU(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.System)
	t.Parallel()
	w := newWorld(t, site.Options{})
	kea := w.startKea()
	v := w.newVM("vm1", 0)
	g, err := w.Lab.AddMachine(t.Context(), v.netns, v.call.IfName, v.mac, "guest")
	w.must(err)
	began := time.Now()
	w.must(g.Start(t.Context()))
	t.Cleanup(func() {
		if t.Failed() {
			log, err := os.ReadFile(g.Log())
			t.Logf("%s\n%v", log, err)
		}
	})
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	t.Logf("the machine has its address %v after its start", time.Since(began).Round(time.Millisecond))
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	pod, netns := w.newPod("web", 0)
	if _, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))); addr == v.addr {
		t.Errorf("pod and guest both have %s", addr)
	}
	w.waitForPing(netns, v.addr.Addr().String())
	if mac := kea.Holder(v.addr.Addr()); mac != v.mac.String() {
		t.Errorf("the address is leased to %q", mac)
	}
}

// TestVMWithExternalDHCP leaves the leases of pods to the CNI dhcp plugin's daemon, which doesn't run.
// A virtual machine must not need it.
func TestVMWithExternalDHCP(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--dhcp", kube.Tool(t, "dhcp")}})
	v := w.newVM("vm1", 0)
	w.assertVMReported(v, 0)
	v.call.Command = "DEL"
	w.callCNI(0, v.call)
	w.waitForNoLease(v.pod)
}
