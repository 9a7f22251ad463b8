//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestVMHostname has two machines with one spec.hostname, and so with the same label vm.kubevirt.io/name.
func TestVMHostname(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDMAC})
	var started []*vm
	for _, name := range []string{"blue", "green"} {
		m := w.machineOnLAN(name)
		m.Hostname = "shop"
		v := w.startVM(m, 0)
		if l := w.lease(v.mac.String()); l == nil || l.Hostname != "shop" {
			t.Errorf("lease of %s = %+v, want host name shop", name, l)
		}
		started = append(started, v)
	}
	if started[0].addr == started[1].addr {
		t.Fatalf("both machines have %s", started[0].addr)
	}
	for _, v := range started {
		w.bootGuestOnline(v)
	}
}

// TestMTUTooLarge has the server raise its MTU above the network's, for a running guest and for later ADDs.
func TestMTUTooLarge(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	options := filepath.Join(t.TempDir(), "options")
	if err := os.WriteFile(options, []byte("option:mtu,1500\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-optsfile=" + options}}})
	running := w.newVM("running", 0)
	g := w.addGuest(running)
	w.restartDHCPClient(g, 1, "-O", "mtu")
	w.waitForVMAddress(running, podnet.StateBound, running.addr)
	w.assertNoEvent(running.pod, "DHCPMTUTooLarge")

	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(options, []byte("option:mtu,9000\n"), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.must(g.Renew())
	w.waitForPodEvent(w.newVM("later", 0).pod, "DHCPMTUTooLarge", "MTU 9000, but the port's MTU is 1500")
	w.waitForPodEvent(w.attachMember("default", "web", 0, nil).pod, "DHCPMTUTooLarge", "stays at 1500")
	w.waitForPodEvent(running.pod, "DHCPMTUTooLarge", "loses larger packets")
}

// TestVMSelections has the real Multus attach a machine with three NICs on one NAD: the default network, one with
// a binding plugin that adds an element, and one with a MAC address.
func TestVMSelections(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	w.must(w.PutNetwork(site.Network{Namespace: "default", Name: "binding", Config: map[string]any{"name": "binding", "type": "loopback"}}))
	multus, err := w.installMultus()
	w.must(err)
	m := kubevirt.New("default", "vm1", "default/lan", "lan", "lan")
	m.NIC("nic1").Default = true
	m.NIC("nic2").PluginNAD = "binding"
	m.NIC("nic3").MAC = "02-00-00-00-00-7A"
	v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	sandbox := kube.Sandbox{Pod: v.pod, ContainerID: v.netns, Netns: v.call.Netns}
	_, err = multus.Add(t.Context(), sandbox)
	w.must(err)
	for i, nic := range m.NICs {
		e, _ := w.entry(v.pod, podnet.NADKey("default/lan", i))
		v.mac, v.addr = e.MAC, e.Leased()
		v.call.IfName = m.Interface(nic.Name)
		w.bootGuestOnline(v)
	}
	if got, want := v.mac.String(), "02:00:00:00:00:7a"; got != want {
		t.Errorf("MAC address of nic3 = %s, want %s", got, want)
	}
	w.must(multus.Del(t.Context(), sandbox))
	if left := w.records("attachments"); len(left) > 0 {
		t.Errorf("records after DEL: %v", left)
	}
}

// TestVMDefaultNetwork migrates a guest on Multus' default network. There nobody tells the plugin a macAddress,
// so Events have to explain why a guest with one is cut off.
func TestVMDefaultNetwork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	m := w.machineOnLAN("vm1")
	m.NIC("nic1").Default = true
	v := w.startVM(m, 0)
	w.waitForPodEvent(v.pod, "GuestMACAssumed", v.mac.String())
	g := w.bootGuestOnline(v)
	v = migrate(g, v, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.waitForSinglePort(v)
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())

	w.must(g.Stop(t.Context()))
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "address", "02:00:00:00:00:77")
	w.must(g.Start(t.Context()))
	w.waitForPodEvent(v.pod, watcher.ReasonForeignMAC, "02:00:00:00:00:77")
}

// TestVMWaitsForDisk starts a machine after the pod for its waiting disk. That pod is deleted without grace, so its
// DEL can come when the guest runs already.
func TestVMWaitsForDisk(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	for name, ipam := range map[string]map[string]any{"server": {"type": "dhcp"}, "ovn": {"type": "dhcp", "answer": podnet.AnswerOVN}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, site.Options{Lab: lab.Options{LeaseTime: time.Hour}})
			w.lan = w.lanWith(map[string]any{"ipam": ipam})
			w.must(w.PutNetwork(w.lan))
			m := w.machineOnLAN("vm1")
			pod := m.WaitForDisk(w.Lab.Nodes[0].Name)
			w.must(w.PutPod(pod))
			first := w.addNIC(w.prepareSandbox(m, pod, 0), "nic1", w.lan)
			w.must(w.Delete("pod", pod.Namespace, pod.Name))

			v := w.startVM(m, 0)
			g := w.bootGuestOnline(v)
			first.call.Command = "DEL"
			w.callCNI(0, first.call)
			w.attachMember("default", "later", 0, nil) // the server has handled any RELEASE then
			if l := w.lease(v.mac.String()); l == nil || l.Addr != v.addr.Addr() || v.addr != first.addr {
				t.Errorf("lease = %+v, address = %s, want the first pod's %s", l, v.addr, first.addr)
			}
			w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
		})
	}
}

// TestVMNotConnected has running pods whose binding leaves the interface alone, as masquerade, passt, macvtap and
// sriov do. The Event must come even where nobody listens at the port.
func TestVMNotConnected(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnOff})
	w.must(w.PutNetwork(w.lan))
	pending := w.newVM("pending", 0)
	bridged := w.newVM("bridged", 0)
	w.addGuest(bridged)
	unplugged := w.newVM("unplugged", 0)
	w.must(w.addGuest(unplugged).Unplug(t.Context()))
	secondary := w.newVM("passt", 0)
	masquerade := w.putLauncher(kubevirt.New("default", "masquerade"), 0)
	w.callCNI(0, w.AttachAs("ADD", masquerade, w.lan, w.addNetns("masquerade"), "eth0"))
	for _, pod := range []*corev1.Pod{bridged.pod, unplugged.pod, secondary.pod, masquerade} {
		w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodRunning }))
	}
	w.waitForPodEvent(secondary.pod, "GuestNotConnected", secondary.call.IfName)
	w.waitForPodEvent(masquerade, "GuestNotConnected", "eth0")
	for _, v := range []*vm{pending, bridged, unplugged} {
		w.assertNoEvent(v.pod, "GuestNotConnected")
	}
}
