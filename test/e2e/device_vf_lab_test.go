//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestVF gives a pod the interface of a virtual function. A DEL must return it to the node.
func TestVF(t *testing.T) {
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := n.addCall(pod, netns)
	r := w.callCNI(0, call)
	mac, addr := resultAddresses(t, r)
	if r.Interfaces[0].Name != "rep0" || r.Interfaces[1].PciID != vfAddress {
		t.Errorf("interfaces %v", r.Interfaces)
	}
	if got := w.runIn(netns, "ip", "-o", "link", "show", "net1"); !strings.Contains(got, mac.String()) || !strings.Contains(got, "mtu 1500 ") {
		t.Errorf("the pod's interface: %s", got)
	}
	if got := w.runIn(netns, "ip", "-o", "-4", "addr", "show", "net1"); !strings.Contains(got, addr.String()) {
		t.Errorf("the pod's address: %s, want %s", got, addr)
	}
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
	for key, want := range map[string]string{"vf-netdev-name": "vf0", "iface-id": "default.lan_default_web", "attached_mac": mac.String(), "ip_addresses": addr.String()} {
		if got := strings.Trim(w.vsctl(0, "get", "Interface", "rep0", "external_ids:"+key), "\""); got != want {
			t.Errorf("external_ids:%s of the representor: %q, want %q", key, got, want)
		}
	}
	for end, rules := range map[string]string{
		"representor": n.runOnNode("nft", "list", "chain", "netdev", "ovn-dhcp-ipam", "rep0"),
		"interface":   w.runIn(netns, "nft", "list", "chain", "netdev", "ovn-dhcp-ipam", "net1"),
	} {
		if !strings.Contains(rules, "drop") {
			t.Errorf("the %s has no rules: %s", end, rules)
		}
	}
	if _, again := resultAddresses(t, w.callCNI(0, call)); again != addr {
		t.Errorf("a repeated ADD gives %s", again)
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
	w.must(w.Delete("pod", "default", "web"))
	w.waitForCleanup(0, before)
	n.assertBackOnNode()

	// An ADD that fails must return the device, too, so that the next ADD can have it.
	w.must(w.Lab.DHCP.Stop())
	w.must(w.StopNode(0, 15))
	failing, failingNetns := w.newPod("failing", 0)
	w.NodeEnv = []string{faultVariable + "=error after do plug"}
	w.must(w.StartNode(t.Context(), 0))
	w.assertCallFails(0, n.addCall(failing, failingNetns), 999, "after do plug")
	n.assertBackOnNode()
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.callCNI(0, n.addCall(failing, failingNetns))
}

// TestVFKeepsMTUOnNode checks that the interface has the network's MTU only while it is in the pod. The SR-IOV
// Network Operator drains a node on which it sees a virtual function with another MTU than its policy's.
func TestVFKeepsMTUOnNode(t *testing.T) {
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	node, err := netns.GetFromPath(w.Lab.Nodes[0].Netns())
	w.must(err)
	defer node.Close()
	updates := make(chan netlink.LinkUpdate, 1000)
	w.must(netlink.LinkSubscribeAt(node, updates, t.Context().Done()))

	pod, sandbox := w.putLauncher(w.machineOnLAN("vm1"), 0), w.addNetns("vm1")
	call := n.addCall(pod, sandbox)
	w.callCNI(0, call)
	if got := w.runIn(sandbox, "ip", "-o", "link", "show", call.IfName); !strings.Contains(got, "mtu 1500 ") {
		t.Errorf("the pod's interface: %s", got)
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	n.assertBackOnNode()

	// The interface has another name while it moves, which also begins with "vf". It gets its own back last.
	moved := false
	for update := range updates {
		link := update.Attrs()
		if !strings.HasPrefix(link.Name, "vf") {
			continue
		}
		if link.MTU != 1400 {
			t.Errorf("interface %s had the MTU %d on the node", link.Name, link.MTU)
		}
		if moved && link.Name == "vf0" {
			return
		}
		moved = moved || link.Name != "vf0"
	}
	t.Error("the node's link updates ended before the interface was back")
}

// TestVFByDeviceInfo has the device plugin's information name the representor.
func TestVFByDeviceInfo(t *testing.T) {
	t.Parallel()
	n := newNIC(t)
	w := n.w
	pod, netns := w.newPod("web", 0)
	w.assertCallFails(0, n.addCall(pod, netns), 7, "deviceID", vfAddress, "representor") // sysfs doesn't name it
	info := "/var/run/k8s.cni.cncf.io/devinfo/cni/" + netns + ".json"
	network := w.lanWith(map[string]any{"deviceID": vfAddress, "runtimeConfig": map[string]any{"CNIDeviceInfoFile": info}})
	call := w.Attach("ADD", pod, network, netns)
	w.assertCallFails(0, call, 7, "representor") // the file may be missing
	w.must(os.MkdirAll(filepath.Dir(info), 0o700))
	w.must(os.WriteFile(info, []byte(`{"type":"pci","version":"1.1.0","pci":{"pci-address":"`+vfAddress+`","representor-device":"rep0"}}`), 0o644))
	if got := w.callCNI(0, call).Interfaces[0].Name; got != "rep0" {
		t.Errorf("host interface %s", got)
	}
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}

// TestVFOfNewerPod gives the device to a second pod before the DEL of the first. That must fail while the first
// pod runs, and succeed when it has completed. The late DEL must not take the device away.
func TestVFOfNewerPod(t *testing.T) {
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	var calls []site.Call
	for i := range 2 {
		pod, netns := w.newPod(fmt.Sprintf("web%d", i), 0)
		calls = append(calls, n.addCall(pod, netns))
	}
	w.callCNI(0, calls[0])
	w.assertCallFails(0, calls[1], 7, "deviceID", vfAddress, "in use by pod default/web0")
	w.assertPing(calls[0].ContainerID, w.Lab.Phys.Gateway.String())
	ended, err := w.GetPod("default", "web0")
	w.must(err)
	ended.Status.Phase = corev1.PodSucceeded
	w.must(w.PutPod(ended))
	w.callCNI(0, calls[1])
	if got := w.runIn(calls[0].ContainerID, "ip", "-o", "link"); strings.Contains(got, "net1") {
		t.Errorf("the first pod still has the device: %s", got)
	}
	ping := func() { w.assertPing(calls[1].ContainerID, w.Lab.Phys.Gateway.String()) }
	ping()
	calls[0].Command, calls[1].Command = "DEL", "DEL"
	w.callCNI(0, calls[0])
	w.callCNI(0, calls[0])
	ping()
	w.callCNI(0, calls[1])
	n.assertBackOnNode()
	w.callCNI(0, calls[0])
	n.assertBackOnNode()
}

// TestVFOfVM gives the interface to a virtual machine's pod. The interface must have no address.
func TestVFOfVM(t *testing.T) {
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	pod, netns := w.putLauncher(w.machineOnLAN("vm1"), 0), w.addNetns("vm1")
	call := n.addCall(pod, netns)
	mac, addr := resultAddresses(t, w.callCNI(0, call))
	if got := w.runIn(netns, "ip", "-o", "addr", "show", call.IfName); got != "" {
		t.Errorf("the pod's interface has an address: %s", got)
	}
	if l := w.lease(mac.String()); l == nil || l.Addr != addr.Addr() {
		t.Errorf("lease %+v, want %s", l, addr)
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	w.assertLeaseKept(pod)
	n.assertBackOnNode()
}

// TestVFInUse has a virtual machine's pod ask for a device that another process has open, or for which the
// daemon can't see that. The ADD must fail before it changes anything.
func TestVFInUse(t *testing.T) {
	t.Parallel()
	proc := t.TempDir()
	n := newNIC(t, representor, "--proc", proc)
	w := n.w
	before := w.snapshot(0)
	w.must(os.Remove(n.path(vfAddress, "driver")))
	w.must(os.Symlink("../../drivers/vfio-pci", n.path(vfAddress, "driver")))
	for _, dir := range []string{"1/ns", "4711/fd"} {
		w.must(os.MkdirAll(filepath.Join(proc, dir), 0o755))
	}
	w.must(os.Symlink("/dev/vfio/7", filepath.Join(proc, "4711/fd/3")))
	pids := filepath.Join(proc, "1/ns/pid")
	// The machine's first pod, and one that it migrates to.
	m, node := w.machineOnLAN("vm1"), w.Lab.Nodes[0].Name
	for i, pod := range []*corev1.Pod{m.Start(node), m.Target(node, node)} {
		w.must(w.PutPod(pod))
		call := n.addCall(pod, w.addNetns(pod.Name))
		w.must(os.Symlink("pid:[4026531836]", pids))
		w.assertCallFails(0, call, 7, "deviceID", vfAddress, "open in process 4711")
		w.must(os.Remove(pids))
		w.must(os.Symlink("pid:[4026532177]", pids))
		w.assertCallFails(0, call, 7, "deviceID", vfAddress, "can't see which process has it open")
		w.must(os.Remove(pids))
		if _, ok := w.entry(pod, "default/lan"); ok {
			t.Errorf("%s has an entry in its annotation", pod.Name)
		}
		w.waitForCleanup(0, before)
		if i == 0 {
			networks, err := podnet.Networks{}.With("default/lan", podnet.Entry{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}})
			w.must(err)
			pod.Annotations[w.Annotation()] = networks.String()
			w.must(w.PutPod(pod))
			delete(before, "NB ports") // the controller makes a port from the annotation
		}
	}
}

// TestVFRejected checks that an ADD fails for devices that can't be given to a pod.
func TestVFRejected(t *testing.T) {
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	driver := n.path(vfAddress, "driver")
	for _, test := range []struct {
		name   string
		change func()
		want   []string
	}{
		{"passed to a guest that there is not", func() {
			w.must(os.Remove(driver))
			w.must(os.Symlink("../../drivers/vfio-pci", driver))
		}, []string{"vfio-pci", "virtual machines"}},
		{"no driver", func() { w.must(os.Remove(driver)) }, []string{"no driver"}},
		{"no representor", func() {
			w.must(os.Symlink("../../drivers/iavf", driver))
			n.runOnNode("ip", "link", "set", "rep0", "name", "other")
		}, []string{"representor", "rep0"}},
		{"no virtual function", func() { w.must(os.Remove(n.path(vfAddress, "physfn"))) }, []string{"not a virtual function"}},
		{"no device", func() { w.must(os.RemoveAll(n.path(vfAddress))) }, []string{"no such file"}},
	} {
		test.change()
		t.Run(test.name, func(t *testing.T) {
			in := *w
			in.t = t
			in.assertCallFails(0, n.addCall(pod, netns), 7, append(test.want, "deviceID", vfAddress)...)
		})
	}
	n.runOnNode("ip", "link", "set", "other", "name", "rep0")
	w.waitForCleanup(0, before)
}
