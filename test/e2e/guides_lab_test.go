//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestGuides follows the tutorials and the guides that need no grant, in one lab, and checks the output that they show.
func TestGuides(t *testing.T) {
	t.Parallel()
	const reservation = "--dhcp-host=02:00:00:00:00:50,10.1.192.50"
	o := site.Options{
		NodeArgs:       []string{representor},
		ControllerArgs: []string{"--leader-elect=false"},
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: append([]string{reservation}, routerAdvertisementArgs...)},
	}
	addAPI(t, &o)
	w := newNICIn(t, o).w
	w.followTutorials()
	w.followNetworkGuide()
	w.followPodGuides()
	w.followQoSGuide()
	machine := w.followVMGuides()
	w.followIPv6Guide()
	w.followOutageGuide(machine)
}

// TestQuickstartHealth checks the quickstart's last output, which needs the daemons' pods.
func TestQuickstartHealth(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	w.serveExec(0)
	w.createDaemonPod("ovn-dhcp-ipam", "node", true, true)
	w.createDaemonPod("ovn-dhcp-ipam", "controller", true, true)
	w.startGuidePod(w.podOfKubectlRun("web", "lan"), w.lan)
	w.waitForManual(manual.Output{
		Page:    "docs/getting-started/quickstart.md",
		Command: "kubectl ovn-dhcp health --wait --timeout 5m",
		Await:   []string{"State: healthy", "Workloads: 1"},
		Only:    []string{"^State:", "^Daemons:", "^Workloads:", "^NETWORK ", "^lan "},
	})
}

func (w *world) followTutorials() {
	const firstDay = "docs/getting-started/first-day.md"
	w.startGuidePod(w.podOfKubectlRun("web", "lan"), w.lan)
	w.waitForManual(manual.Output{Page: "docs/getting-started/quickstart.md", Command: "kubectl ovn-dhcp status", Await: []string{"bound"}})
	w.waitForManual(manual.Output{
		Page:    firstDay,
		Command: "kubectl ovn-dhcp trace pod/web",
		Await:   []string{"all in order"},
		Only:    []string{"ok +(DHCP server|lease|address|port security|policies) ", "^all in order"},
	}, w.socketArgs(0)...)

	mistyped := w.putFurtherNAD("default", "mistyped", map[string]any{"name": "mistyped", "vlanID": 4001})
	call := w.prepareAdd(w.podOfKubectlRun("stuck", "mistyped"), mistyped)
	add := w.post(call)
	w.waitForManual(manual.Output{
		Page:    firstDay,
		Command: "kubectl ovn-dhcp trace pod/stuck",
		Await:   []string{"wrong VLAN?"},
		Only:    []string{"^OUTAGE", "^  what to do:"},
	}, w.socketArgs(0)...)
	w.must(add.Close())
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "stuck"))
	w.must(w.Delete("nad", "default", "mistyped"))
}

func (w *world) followNetworkGuide() {
	mappings := manual.Output{Page: "docs/guides/networks.md", Command: "ovs-vsctl get Open_vSwitch . external_ids:ovn-bridge-mappings"}
	manual.Shows(w.t, mappings, func() string { return w.vsctl(0, strings.Fields(mappings.Command)[1:]...) })
	const vlan = 31 // A lab's further VLANs end at 255.
	_, _, err := w.Lab.AddSiteVLAN(w.t.Context(), vlan)
	w.must(err)
	cameras := w.guideNetwork("networks.md")
	cameras.Config["vlanID"] = vlan
	w.must(w.PutNetwork(cameras))
	w.startGuidePod(w.podOfKubectlRun("camera", "cameras"), cameras)
	w.waitForStatusWith("camera", "10.2.31.")
}

func (w *world) followPodGuides() {
	w.startGuidePod(w.guidePod("fixed-address.md"), w.lan)
	w.waitForStatusWith("postgres", "02:00:00:00:00:50 10.1.192.50/24 bound")

	twice := w.guidePod("pod-interfaces.md")
	netns, _ := w.startGuidePod(twice, w.lan)
	w.callCNI(0, w.AttachAs("ADD", twice, w.lan, netns, "net2"))
	w.waitForStatusWith("twice", "default/lan/1")

	fast := w.guideNetwork("sr-iov.md")
	w.must(w.PutNetwork(fast))
	fast.Config["deviceID"] = vfAddress // Multus adds this.
	w.startGuidePod(w.guidePod("sr-iov.md"), fast)
	w.waitForStatusWith("stream", "default/fast", "bound", " address ")
}

func (w *world) followQoSGuide() {
	label := []byte(`{"metadata": {"labels": {"tenant": "blue"}}}`)
	_, err := kubeWorld{w, w.controlPlane}.nads().Patch(w.t.Context(), "lan", types.MergePatchType, label, metav1.PatchOptions{})
	w.must(err)
	w.apply(w.guideObject("qos.md", "NetworkQoS"))
	admin := newAPIUser(w.t, w.controlPlane, "qos-admin", "system:masters")
	poll.Eventually(w.t, func() error {
		return admin.try(w.t, "", "wait", "networkqoses/backups", "--for=jsonpath={.status.conditions[0].status}=True", "--timeout=0")
	})
}

// followVMGuides starts and migrates a virtual machine, and returns it stopped.
func (w *world) followVMGuides() *kubevirt.Machine {
	from := worldNode{w, 0}
	to := worldNode{w, 1}
	machine := w.machineOf(w.guideObject("virtual-machines.md", "VirtualMachine"))
	launch := func(pod *corev1.Pod, suffix string) *vm {
		pod.Name = "virt-launcher-db-" + suffix // status sorts by name, so that must not be random.
		w.must(w.PutPod(pod))
		v := w.prepareSandbox(machine, pod, w.nodeOf(pod))
		v.mac, v.addr = resultAddresses(w.t, w.callCNI(v.node, v.call))
		return v
	}
	source := launch(machine.Start(from.name()), "4kq7d")
	guest := w.bootGuestOnline(source)
	w.waitForStatusWith("vm/db", "bound")

	target := launch(machine.Target(from.name(), to.name()), "9cj5x")
	w.waitForGuideStatus("live-migration.md", "vm/db", "standby")
	migration, err := guest.PrepareMigration(w.t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)
	announced, err := migration.Move()
	w.must(err)
	<-announced
	to.markMigrationCompleted(target)
	from.deleteLauncher(source, corev1.PodSucceeded)
	w.waitForGuestReachable(guest, source.addr)
	w.waitForStatusWith(target.pod.Name, "address -")
	w.must(guest.Stop(w.t.Context()))
	to.deleteLauncher(target, corev1.PodSucceeded)
	return machine
}

func (w *world) followIPv6Guide() {
	w.enableIPv6(nil)
	w.startGuidePod(w.podOfKubectlRun("dual", "lan"), w.lan)
	w.waitForStatusWith("dual", ",2001:db8:1:")
}

func (w *world) followOutageGuide(machine *kubevirt.Machine) {
	w.must(json.Unmarshal([]byte("{"+w.guideText("dhcp-outages.md", "`(\"ipam\": .*)`")+"}"), &w.lan.Config))
	w.must(w.PutNetwork(w.lan))
	before := w.startVM(machine, 0)
	w.waitForStoredLease(before)
	w.must(w.Lab.DHCP.Stop())
	worldNode{w, 0}.deleteLauncher(before, corev1.PodSucceeded)
	w.waitForGuestReachable(w.bootGuestOnline(w.startVM(machine, 0)), before.addr)
	w.waitForStatusWith("vm/db", "StartedOnStoredLease")
}

func (w *world) podOfKubectlRun(name, nad string) *corev1.Pod {
	pod := w.Pod("default", name, 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: nad}
	return pod
}
