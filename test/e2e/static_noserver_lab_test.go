// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNetworkWithoutServer uses a network with ipam.ipv4 static. The lab's DHCP server runs all the same, to show
// that nothing asks it. The guest's address is learned by the controller, and must reach Multus' network-status.
func TestNetworkWithoutServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2},
		ControllerArgs: []string{"--static-ranges", lanRanges},
		NodeArgs:       []string{"--update-network-status"},
	})
	serverLog := w.Lab.DHCP.Log()
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Static})

	plain := w.podWithStaticAddresses("default", "plain", 0, "", "")
	w.assertCallFails(0, w.prepareAdd(plain, w.lan), types.ErrInvalidNetworkConfig, "ipam.ipv4 is static", selection.StaticAnnotation)

	// Like an imported VM, this one has a MAC address of its own, which the ADD compares with the gateway's.
	machine := w.machineOnLAN("imported")
	machine.NIC("nic1").MAC = "00:50:56:00:00:01"
	v := w.prepareSandbox(machine, w.putLauncher(machine, 0), 0)
	if result := w.callCNI(0, v.call); len(result.IPs) > 0 {
		t.Fatalf("the VM's ADD gives %v, want no address", result.IPs)
	}
	entry, _ := w.entry(v.pod, "default/lan")
	v.mac = entry.MAC
	w.waitForReport(0, w.traceArgs(v.pod, 0), "the network has none", "no accepted static address")
	w.waitForReport(0, []string{"status", w.sourceFlag}, " pending ")

	db := w.podWithStaticAddresses("default", "db", 0, "10.1.192.20", "")
	w.assertAddGives(0, w.prepareAdd(db, w.lan), w.hostPrefix(20))
	w.waitForReport(0, w.traceArgs(db, 0), "none is asked", "10.1.192.20/24 is static")

	w.writeNetworkStatus(v)
	g := w.addGuest(v)
	for _, addr := range []netip.Prefix{w.hostPrefix(81), w.hostPrefix(82)} {
		silence := w.startStaticAddress(g, addr)
		w.waitForVMAddress(v, podnet.StateBound, addr)
		silence()
		w.waitForGuestReachable(g, addr)
		w.waitForNetworkStatus(v, addr)
		w.must(w.StopNode(0, syscall.SIGKILL))
		w.must(w.StartNode(t.Context(), 0))
		v.addr = addr
	}
	w.waitForReport(0, w.traceArgs(v.pod, 0), v.addr.String()+" is configured in the guest")

	v = migrate(g, v, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.waitForVMAddress(v, podnet.StateBound, w.hostPrefix(82))
	w.waitForGuestReachable(g, w.hostPrefix(82))
	if asked := strings.TrimPrefix(w.Lab.DHCP.Log(), serverLog); strings.Contains(asked, "DHCPDISCOVER") || strings.Contains(asked, "DHCPREQUEST") {
		t.Errorf("the DHCP server was asked:\n%s", asked)
	}
}

// networkStatusOf returns a value of network-status for a VM's pod. ips is that field of its NIC, or empty.
func networkStatusOf(v *vm, ips string) string {
	return fmt.Sprintf(`[{"interface": "eth0", "ips": ["10.244.0.5"]},{"name":"default/lan","interface":%q,%s"mac":%q}]`, v.call.IfName, ips, v.mac)
}

// writeNetworkStatus writes network-status as Multus does after an ADD that has no address.
func (w *world) writeNetworkStatus(v *vm) {
	w.t.Helper()
	w.must(w.ChangePod(v.pod.Namespace, v.pod.Name, func(pod *corev1.Pod) {
		pod.Annotations[networkstatus.Annotation] = networkStatusOf(v, "")
	}))
}

// waitForNetworkStatus waits until a VM's NIC has an address in network-status, and the rest is as it was.
func (w *world) waitForNetworkStatus(v *vm, addr netip.Prefix) {
	w.t.Helper()
	want := networkStatusOf(v, fmt.Sprintf(`"ips":[%q],`, addr.Addr()))
	w.eventually(func() string {
		pod, err := w.GetPod(v.pod.Namespace, v.pod.Name)
		w.must(err)
		if got := pod.Annotations[networkstatus.Annotation]; got != want {
			return fmt.Sprintf("network-status is %s, want %s", got, want)
		}
		return ""
	})
}
