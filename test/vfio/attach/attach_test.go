// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build guest

package attach

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/vfio/card"
)

// TestAttach attaches pods with a virtual function through the real CNI plugin, node daemon and controller.
// The daemon has only the rights that its manifest grants: see test/vfio/container.
func TestAttach(t *testing.T) {
	n := newNode(t)
	t.Run("virtual machine", func(t *testing.T) { testVirtualMachine(n.forTest(t), "launcher", "vm1") })
	t.Run("daemon killed on loan", func(t *testing.T) { testKilledOnLoan(n.forTest(t)) })
	t.Run("daemon killed after loan", func(t *testing.T) { testCutOff(n.forTest(t), "launcher3", "vm3", "crash before do close record") })
	t.Run("failed after loan", func(t *testing.T) { testCutOff(n.forTest(t), "launcher4", "vm4", "error after do acquire lease") })
	t.Run("device of another's machine", func(t *testing.T) { testInUse(n.forTest(t)) })
	t.Run("migration target", func(t *testing.T) { testMigrationTarget(n.forTest(t)) })
	t.Run("static address", func(t *testing.T) { testStaticAddress(n.forTest(t)) })
	t.Run("pod with device of a virtual machine", func(t *testing.T) { testPodRefused(n.forTest(t)) })
	t.Run("pod with interface", func(t *testing.T) { testPod(n.forTest(t)) })
	t.Run("operator", func(t *testing.T) { testOperator(n.forTest(t)) })
	t.Run("operator, daemon killed", func(t *testing.T) { testOperatorCutOff(n.forTest(t)) })
	t.Run("operator, server down", func(t *testing.T) { testOperatorOutage(n.forTest(t)) })
	t.Run("network chooses", func(t *testing.T) { testOverride(n.forTest(t)) })
	t.Run("without observers", func(t *testing.T) { testWithoutObservers(n.forTest(t)) })
}

// testWithoutObservers repeats the hand-off for a virtual machine with all observers off, as the chart's minimal values have them.
func testWithoutObservers(n *node) {
	n.must(n.StopNode(0, syscall.SIGTERM))
	for _, name := range observer.All() {
		n.FurtherNodeArgs = append(n.FurtherNodeArgs, "--disable-observers="+string(name))
	}
	n.must(n.StartNode(n.t.Context(), 0))
	testVirtualMachine(n, "launcher-minimal", "vm-minimal")
}

// testVirtualMachine attaches a virtual machine's pod. The daemon has to find out the guest's
// address through the device, and leave the lease to the guest.
func testVirtualMachine(n *node, name, vm string) {
	device := n.vfs[0]
	n.mustBelongToVFIO(device)
	pod, call := n.attach(name, vm, device)
	mustHaveChanged := n.watchDriver(device)
	began := time.Now()
	result := n.cni(call)
	n.t.Logf("ADD with a hand-off of %s: %v", device, time.Since(began).Round(time.Millisecond))

	mustHaveChanged(oneHandoff...)
	n.mustBelongToVFIO(device)
	if metrics := n.run("busybox", "wget", "-qO-", "http://127.0.0.1:9411/metrics"); !strings.Contains(metrics, "\novn_dhcp_ipam_vfio_handoff_duration_seconds_count{result=\"success\"} 1\n") {
		n.t.Errorf("the metrics don't tell of the hand-off:\n%s", metrics)
	}
	mac := podnet.DeriveVMMAC("site", "default", vm, nadKey).String()
	if len(result.Interfaces) != 2 || result.Interfaces[1].Mac != mac || result.Interfaces[1].PciID != device || result.Interfaces[0].Name != card.Far {
		n.t.Errorf("interfaces of the result: %v", result.Interfaces)
	}
	if len(result.IPs) != 1 {
		n.t.Fatalf("addresses of the result: %v", result.IPs)
	}
	addr, _ := netip.AddrFromSlice(result.IPs[0].Address.IP.To4())
	leases := n.leases(mac)
	if len(leases) != 1 || leases[0].Addr != addr || leases[0].Hostname != "" {
		n.t.Errorf("leases of the server: %v, want one of %v for %s", leases, addr, vm)
	}
	if e := n.entry(pod); e.MAC.String() != mac || len(e.Addrs) != 1 || e.Addrs[0].Addr() != addr || e.IPAMMode != "dhcp" {
		n.t.Errorf("annotation: %+v, want %s and %v by DHCP", e, mac, addr)
	}
	n.mustHavePort(pod, mac, addr.String())
	for key, want := range map[string]string{
		"iface-id": podnet.PortName(nadKey, pod.Namespace, pod.Name), "vf-netdev-name": device, "vf-is-vfio": "true", "attached_mac": mac,
	} {
		if got := n.externalID(key); got != want {
			n.t.Errorf("external_ids:%s of %s: %q, want %q", key, card.Far, got, want)
		}
	}
	// The guest finds this MAC address on its device when it starts.
	if pf := n.pf(); !strings.Contains(pf, mac) {
		n.t.Errorf("no virtual function of %s has %s: %s", card.PF, mac, pf)
	}

	// While the guest runs, nothing may touch its device.
	use, err := card.Hold(device)
	n.must(err)
	if again := n.cni(call); again.IPs[0].Address.String() != result.IPs[0].Address.String() {
		n.t.Errorf("repeated ADD: %v, first %v", again.IPs, result.IPs)
	}
	check := call
	check.Command = "CHECK"
	n.cni(check)
	n.del(pod, call)
	n.must(use.Close())
	n.mustBelongToVFIO(device)
	if pf := n.pf(); strings.Contains(pf, mac) {
		n.t.Errorf("after DEL a virtual function of %s has the guest's %s: %s", card.PF, mac, pf)
	}
	if leases := n.leases(mac); len(leases) != 1 {
		n.t.Errorf("leases of the server after DEL: %v, want the guest's", leases)
	}
}

// testKilledOnLoan kills the daemon while it uses the device's interface and has received an
// offer. The next daemon has to give the device back to vfio-pci.
func testKilledOnLoan(n *node) {
	device := n.vfs[0]
	n.restart("crash offer selected")
	pod, call := n.attach("launcher2", "vm2", device)
	if _, err := n.CNI(n.t.Context(), 0, call); err == nil {
		n.t.Fatal("the daemon was not killed")
	}
	if driver := card.Driver(device); driver != "igbvf" {
		n.t.Errorf("the killed daemon left the device to %q", driver)
	}
	n.restart("")
	n.mustBelongToVFIO(device)
	if open, err := filepath.Glob(filepath.Join(n.StateDir(0), "handoffs", "*")); err != nil || len(open) > 0 {
		n.t.Errorf("open hand-offs: %v, %v", open, err)
	}
	n.cni(call)
	n.mustBelongToVFIO(device)
	n.del(pod, call)
}

// testCutOff ends an ADD when the device is back at vfio-pci with the virtual machine's MAC
// address. Everything has to be undone. That includes the lease, since no guest knows of it.
func testCutOff(n *node, name, vm, fault string) {
	device := n.vfs[0]
	n.restart(fault)
	pod, call := n.attach(name, vm, device)
	_, err := n.CNI(n.t.Context(), 0, call)
	if err == nil {
		n.t.Fatal("the ADD was not cut off")
	}
	n.t.Log(err)
	mac := podnet.DeriveVMMAC("site", "default", vm, nadKey).String()
	if log := n.Lab.DHCP.Log(); !strings.Contains(log, "DHCPACK(") || !strings.Contains(log[strings.LastIndex(log, "DHCPACK("):], mac) {
		n.t.Errorf("the server has acknowledged nothing to %s:\n%s", mac, log)
	}
	if strings.HasPrefix(fault, "crash") {
		if pf := n.pf(); !strings.Contains(pf, mac) {
			n.t.Errorf("no virtual function was left with %s: %s", mac, pf)
		}
		n.restart("")
	}
	n.nothingLeft(pod, mac, device)
	n.cni(call)
	n.mustBelongToVFIO(device)
	n.del(pod, call)
}

// testInUse attaches a device that a process of another user has open. The ADD has to fail and change nothing.
func testInUse(n *node) {
	device := n.vfs[0]
	use, err := card.Hold(device)
	n.must(err)
	before := n.pf()
	pod, call := n.attach("launcher5", "vm5", device)
	// The manifest needs both. Without one, the daemon must not take the device for unused.
	for _, capability := range []string{"SYS_PTRACE", "DAC_READ_SEARCH"} {
		n.restart("", "WITHOUT_CAPABILITY="+capability)
		_, err = n.CNI(n.t.Context(), 0, call)
		if err == nil || !strings.Contains(err.Error(), "vfio.enabled") {
			n.t.Errorf("ADD without %s: %v, want an error with the remedy", capability, err)
		}
	}
	n.restart("")
	_, err = n.CNI(n.t.Context(), 0, call)
	var refusal *types.Error
	if !errors.As(err, &refusal) || !strings.Contains(refusal.Error(), "open in process") || !strings.Contains(refusal.Error(), "(busybox)") {
		n.t.Errorf("ADD: %v", err)
	}
	if after := n.pf(); after != before {
		n.t.Errorf("virtual functions before: %s; after: %s", before, after)
	}
	n.must(use.Close())
	n.nothingLeft(pod, podnet.DeriveVMMAC("site", "default", "vm5", nadKey).String(), device)
	n.cni(call)
	n.del(pod, call)
}

// testMigrationTarget attaches the pod that a virtual machine migrates to. The daemon must not ask a DHCP server,
// but it has to prepare the device for the machine. CHECK has to notice if the device is not pinned to vfio-pci.
func testMigrationTarget(n *node) {
	device := n.vfs[0]
	defer n.watchDriver(device)() // the driver must not change
	machine := kubevirt.New("default", "vm6", nadKey)
	source := machine.Start(n.Lab.Nodes[0].Name)
	source.Annotations[podnet.Annotation] = `{"` + nadKey + `":{"mac_address":"02:00:00:00:00:06","ip_addresses":["10.99.0.6/24"],"ipam_mode":"dhcp"}}`
	n.must(n.PutPod(source))
	pod := machine.Target("another-node", n.Lab.Nodes[0].Name)
	call := n.attachPod(pod, "launcher6-target", device)
	n.must(card.Pin(device, ""))
	result := n.cni(call)
	if result.Interfaces[1].Mac != "02:00:00:00:00:06" || len(result.IPs) != 1 || result.IPs[0].Address.String() != "10.99.0.6/24" {
		n.t.Errorf("the result is not the source's: %v", result)
	}
	if pf := n.pf(); !strings.Contains(pf, "02:00:00:00:00:06") {
		n.t.Errorf("no virtual function has the machine's MAC address: %s", pf)
	}
	n.mustBelongToVFIO(device)
	check := call
	check.Command = "CHECK"
	n.cni(check)
	n.must(card.Pin(device, ""))
	if _, err := n.CNI(n.t.Context(), 0, check); err == nil || !strings.Contains(err.Error(), "driver_override") {
		n.t.Errorf("CHECK of a device that is not pinned: %v", err)
	}
	n.must(card.Pin(device, "vfio-pci"))
	n.del(pod, call)
	n.must(n.Delete("pod", source.Namespace, source.Name))
}

// testStaticAddress attaches a virtual machine with a static address. The daemon probes from the bridge, and
// prepares the device without borrowing it.
func testStaticAddress(n *node) {
	device := n.vfs[0]
	defer n.watchDriver(device)() // the driver must not change
	machine := kubevirt.New("default", "vm7", nadKey)
	machine.Annotations = map[string]string{"ovn-dhcp-ipam/static-addresses": `{"lan": "10.1.192.20"}`}
	pod := machine.Start(n.Lab.Nodes[0].Name)
	call := n.attachPod(pod, "launcher7", device)
	result := n.cni(call)
	mac := result.Interfaces[1].Mac
	if len(result.IPs) != 1 || result.IPs[0].Address.String() != "10.1.192.20/24" || strings.Contains(n.Lab.DHCP.Log(), mac) {
		n.t.Errorf("addresses of the result: %v; the DHCP server's log:\n%s", result.IPs, n.Lab.DHCP.Log())
	}
	if pf := n.pf(); !strings.Contains(pf, mac) {
		n.t.Errorf("no virtual function has the machine's MAC address: %s", pf)
	}
	n.mustBelongToVFIO(device)
	n.del(pod, call)
}

// testPodRefused gives a plain pod a device for virtual machines. The ADD has to fail and change nothing.
func testPodRefused(n *node) {
	device := n.vfs[0]
	_, call := n.attach("plain", "", device)
	_, err := n.CNI(n.t.Context(), 0, call)
	var refusal *types.Error
	if !errors.As(err, &refusal) || !strings.Contains(refusal.Error(), "for virtual machines") {
		n.t.Errorf("ADD: %v", err)
	}
	n.mustBelongToVFIO(device)
}

// testPod attaches a plain pod. The virtual function's interface has to move into the pod, and back at the DEL.
func testPod(n *node) {
	device := n.vfs[1]
	n.must(card.Bind(device, "igbvf"))
	pod, call := n.attach("web", "", device)
	result := n.cni(call)
	if len(result.IPs) != 1 {
		n.t.Fatalf("addresses of the result: %v", result.IPs)
	}
	addr := result.IPs[0].Address
	in := func(args ...string) string {
		out, err := n.Lab.InNetns(n.t.Context(), "web", args[0], args[1:]...).CombinedOutput()
		if err != nil {
			n.t.Fatalf("%s in the pod: %v: %s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	if show := in("ip", "addr", "show", "net1"); !strings.Contains(show, addr.String()) {
		n.t.Errorf("net1 of the pod has not %v: %s", &addr, show)
	}
	in("ping", "-c", "3", "-W", "5", n.Lab.Phys.Gateway.String())
	mac, err := net.ParseMAC(result.Interfaces[1].Mac)
	n.must(err)
	n.mustHavePort(pod, mac.String(), addr.IP.String())
	n.del(pod, call)
	n.eventually(func() string {
		if leases := n.leases(mac.String()); len(leases) > 0 {
			return fmt.Sprintf("leases of the server after DEL: %v", leases)
		}
		return ""
	})
	if links, err := n.Lab.Nodes[0].Links(); err != nil || !strings.Contains(strings.Join(links, " "), "eth") {
		n.t.Errorf("the interface is not back on the node: %v, %v", links, err)
	}
	n.must(card.Bind(device, "vfio-pci"))
}
