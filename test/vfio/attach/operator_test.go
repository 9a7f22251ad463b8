// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build guest

package attach

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/vfio/card"
)

// oneHandoff is what a card.DriverWatcher sees of a hand-off.
var oneHandoff = []string{"unbind", "bind igbvf", "unbind", "bind vfio-pci"}

// watchDriver returns a function that checks the changes of a device's driver since it was last called.
func (n *node) watchDriver(device string) (mustHaveChanged func(want ...string)) {
	n.t.Helper()
	watcher, err := card.WatchDriver(device)
	n.must(err)
	n.t.Cleanup(func() { n.must(watcher.Close()) })
	return func(want ...string) {
		n.t.Helper()
		got, err := watcher.Changes()
		n.must(err)
		if !slices.Equal(got, want) {
			n.t.Errorf("changes of the driver of %s: %q, want %q", device, got, want)
		}
	}
}

// manageByOperator writes the file that the SR-IOV Network Operator has on a host whose physical function it
// manages. The file stays until the test ends.
func (n *node) manageByOperator() {
	n.t.Helper()
	pf, err := card.PFAddress()
	n.must(err)
	dir := filepath.Join(card.Proc, "1/root/etc/sriov-operator")
	n.must(os.MkdirAll(filepath.Join(dir, "pci"), 0o755))
	n.t.Cleanup(func() { n.must(os.RemoveAll(dir)) })
	applied := fmt.Sprintf(`{"pciAddress":%q,"numVfs":2,"vfGroups":[{"deviceType":"vfio-pci","vfRange":"0-1"}]}`, pf)
	n.must(os.WriteFile(filepath.Join(dir, "pci", pf), []byte(applied), 0o644))
}

// attachWith is like attach for a virtual machine, with further settings in the network's ipam object.
func (n *node) attachWith(name, vm, device string, settings map[string]any) (*corev1.Pod, site.Call) {
	n.t.Helper()
	pod, _ := n.attach(name, vm, device)
	ipam := map[string]any{"type": "dhcp"}
	maps.Copy(ipam, settings)
	network := n.LAN()
	network.Config["ipam"] = ipam
	network.Config["deviceID"] = device
	return pod, n.Attach("ADD", pod, network, name)
}

// add makes an ADD, and returns the only address of its result.
func (n *node) add(call site.Call) netip.Addr {
	n.t.Helper()
	result := n.cni(call)
	if len(result.IPs) != 1 {
		n.t.Fatalf("addresses of the result: %v", result.IPs)
	}
	addr, _ := netip.AddrFromSlice(result.IPs[0].Address.IP.To4())
	return addr
}

// mustTrace checks that the output of trace for a pod has a text.
func (n *node) mustTrace(pod *corev1.Pod, want string) {
	n.t.Helper()
	// The exit status doesn't matter: no guest runs, so a later check may fail.
	out, err := n.Lab.Nodes[0].Command(n.t.Context(), "/product/ovn-dhcp-ipam",
		"trace", "pod", "default/"+pod.Name, "-o", "json", "--objects", n.Objects, "--controller-socket", n.ControllerSocket(0)).CombinedOutput()
	unwrapped := strings.Join(strings.Fields(string(out)), " ")
	if !strings.Contains(unwrapped, want) {
		n.t.Errorf("trace (%v) doesn't say %q:\n%s", err, want, out)
	}
}

// askAsGuest returns the address that a guest gets on the device, with the MAC address that it finds there.
func (n *node) askAsGuest(device string, mac net.HardwareAddr) netip.Addr {
	n.t.Helper()
	n.must(card.Bind(device, "igbvf"))
	defer func() { n.must(card.Bind(device, "vfio-pci")) }()
	name := n.run("busybox", "ls", "/sys/bus/pci/devices/"+device+"/net")
	n.run("ip", "link", "set", name, "up")
	link, err := dhcp.OpenLink(card.Netns, name)
	n.must(err)
	if link.HardwareAddr().String() != mac.String() {
		n.t.Errorf("the guest finds the MAC address %s, want %s", link.HardwareAddr(), mac)
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	lease, err := dhcp.Acquire(ctx, link, dhcp.Config{HardwareAddr: mac, HostName: "guest"})
	n.must(errors.Join(err, link.Close()))
	return lease.Addr.Addr()
}

// testOperator starts a virtual machine on a physical function that the SR-IOV Network Operator manages. The device
// must never leave vfio-pci, and the ADD must still report the address that the guest gets.
func testOperator(n *node) {
	device := n.vfs[0]
	n.manageByOperator()
	n.must(card.Pin(device, "")) // as the operator leaves it
	mustHaveChanged := n.watchDriver(device)
	pod, call := n.attach("launcher8", "vm8", device)
	addr := n.add(call)
	mustHaveChanged()
	n.mustBelongToVFIO(device)
	mac := podnet.DeriveVMMAC("site", "default", "vm8", nadKey)
	if leases := n.leases(mac.String()); len(leases) != 1 || leases[0].Addr != addr || leases[0].Hostname != "" {
		n.t.Errorf("leases of the server: %v, want one of %v without a host name", leases, addr)
	}
	n.mustHavePort(pod, mac.String(), addr.String())
	n.mustTrace(pod, "the SR-IOV Network Operator manages")

	if got := n.askAsGuest(device, mac); got != addr {
		n.t.Errorf("the guest gets %s, but the ADD has reported %s", got, addr)
	}
	mustHaveChanged(oneHandoff...) // by askAsGuest
	n.del(pod, call)

	// The switches have now learned the guest's MAC address at the device, and the device has that address too.
	// The replies must reach the node all the same. The network can't insist on a hand-off.
	n.run("ip", "link", "set", card.PF, "vf", "0", "mac", mac.String())
	pod, call = n.attachWith("launcher8-again", "vm8", device, map[string]any{"borrowVF": "always"})
	if again := n.add(call); again != addr {
		n.t.Errorf("the second start reports %s, but the guest has %s", again, addr)
	}
	n.eventually(func() string {
		events, err := os.ReadFile(filepath.Join(n.Objects, "events", "pod.default."+pod.Name+".events.json"))
		if err != nil || !strings.Contains(string(events), "VFNotBorrowed") {
			return fmt.Sprintf("no Event says that ipam.borrowVF was overruled: %s (%v)", events, err)
		}
		return ""
	})
	n.del(pod, call)
	mustHaveChanged()
}

// testOperatorCutOff kills the daemon at the end of an ADD on such a function. The next daemon has to undo the ADD
// and release its lease without borrowing the device.
func testOperatorCutOff(n *node) {
	n.manageByOperator()
	mustHaveChanged := n.watchDriver(n.vfs[0])
	testCutOff(n, "launcher9", "vm9", "crash before do close record")
	mustHaveChanged()
}

// testOperatorOutage starts a virtual machine on such a function while the DHCP server is down.
func testOperatorOutage(n *node) {
	device := n.vfs[0]
	n.manageByOperator()
	mustHaveChanged := n.watchDriver(device)
	n.must(n.Lab.DHCP.Stop())
	defer func() { n.must(n.Lab.DHCP.Start(n.t.Context())) }()
	pod, call := n.attachWith("launcher10", "vm10", device, map[string]any{"startWithoutLease": true})
	result := n.cni(call)
	if pf := n.pf(); len(result.IPs) != 0 || !strings.Contains(pf, result.Interfaces[1].Mac) {
		n.t.Errorf("want no address, and the guest's MAC address on the device; result: %v; virtual functions: %s", result, pf)
	}
	n.del(pod, call)
	mustHaveChanged()
}

// testOverride has the network choose the other way, with and without the operator.
func testOverride(n *node) {
	device := n.vfs[0]
	mustHaveChanged := n.watchDriver(device)
	pod, call := n.attachWith("launcher11", "vm11", device, map[string]any{"borrowVF": "never"})
	n.add(call)
	n.del(pod, call)
	mustHaveChanged()

	n.manageByOperator()
	n.restart("", "WITH_FLAG=--allow-borrowing-managed-vfs")
	pod, call = n.attachWith("launcher12", "vm12", device, map[string]any{"borrowVF": "always"})
	n.add(call)
	n.del(pod, call)
	mustHaveChanged(oneHandoff...)
}
