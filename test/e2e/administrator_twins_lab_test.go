//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// These are the kinds of twins besides the guests with a DHCP client.
const (
	// staticTwin is a guest that sets the address which is reserved for it when it boots.
	staticTwin = "static"
	// podTwin is a pod here, and runs udhcpc on the bridge.
	podTwin = "pod"
	// neighborTwin is a further pod, whose reservation and lease are never singled out for a change or deletion.
	neighborTwin = "neighbor"
)

var twinKinds = []string{lab.Networkd, lab.NetworkManager, lab.Dhclient, lab.Dhcpcd, lab.Udhcpc, staticTwin, podTwin, neighborTwin}

// twins are the same workload on the bridge and on our network. The gateways probe both all the time. While the one on the
// bridge answers, these are differences:
//
//   - Ours has an address, and doesn't answer for more than five seconds. If the port of another of our hosts may still have that
//     address, ours may wait for it until the end of the step.
//   - Ours was without its address for more than five seconds, and the one on the bridge never was.
//   - At the end of a step, ours gets no address, or has changed its address more often or to another pool or reservation.
//     The clients' timers are random, so each has catchUpRounds to do what its twin has done.
//   - Its ADD fails.
type twins struct {
	*adminRun
	kind             string
	onBridge, onOurs *twin
	// pod is our present pod. machine, launcher and guest are nil if that has no VM.
	pod      *corev1.Pod
	machine  *kubevirt.Machine
	launcher *vm
	guest    *lab.Guest
	verdict  twinVerdict
}

func (r *adminRun) newTwins(kind string, number byte) *twins {
	p := &twins{adminRun: r, kind: kind}
	name := strings.ToLower(kind)
	mac := net.HardwareAddr{2, 0, 0, 0, 1, number}
	p.onBridge = r.bridge.addTwin(kind, mac)
	p.onOurs = r.ours.addTwin(kind, mac)
	if kind == podTwin || kind == neighborTwin {
		p.pod = r.Pod("default", name, 0, "uid-"+name)
		p.pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name": "lan", "mac": "%s"}]`, mac)}
		p.installClient(p.onBridge, lab.Udhcpc, "")
		return p
	}
	p.machine = r.machineOnLAN(name)
	p.machine.NICs[0].MAC = mac.String()
	if kind != staticTwin {
		p.installClient(p.onBridge, kind, guestVendorClass)
		p.installClient(p.onOurs, kind, guestVendorClass)
	}
	return p
}

func (p *twins) installClient(h *twin, kind, vendorClass string) {
	client, err := p.Lab.NewDHCPClient(kind, strings.ToLower(p.kind))
	p.must(err)
	client.VendorClass = vendorClass
	h.client = client
	p.timeline.Printf("%s on %s has %s, and logs to %s", p.kind, h.side.name, h.mac, filepath.Base(filepath.Dir(client.Log())))
}

func (p *twins) start() {
	p.bootAt(p.bridge.gatewayNetns, p.onBridge)
	p.startOnOurs()
}

// bootAt boots a twin on a new port of the bridge in the network namespace at a path.
func (p *twins) bootAt(netnsPath string, h *twin) {
	host := p.newLinuxHost()
	p.runIP(netnsPath, "link add %s up master %s type veth peer name eth0 address %s netns %s", host.netns, p.Lab.Phys.Bridge, h.mac, host.path)
	p.runIn(host.netns, "ethtool", "-K", "eth0", "tx", p.Lab.TxOffload())
	h.boot(host.netns)
}

// bootGuest puts a silent bridge between the guest and the lab's card. That card loses its carrier in a migration, unlike a VM's NIC,
// and most clients would then ask for their address anew.
func (p *twins) bootGuest() {
	p.launcher.mac = p.onOurs.mac
	p.guest = p.addGuest(p.launcher)
	card := &linuxHost{w: p.world, path: p.Lab.NetnsPath(p.guest.Netns)}
	card.setSysctl("ipv6/conf/all/disable_ipv6", "1")
	p.runIP(card.path, `link add %s up arp off type bridge mcast_snooping 0
		link set eth0 address 02:00:00:00:02:00 up master %[1]s`, p.Lab.Phys.Bridge)
	p.bootAt(card.path, p.onOurs)
}

// startOnOurs uses the first node, so a VM that has migrated restarts on another node than it last ran on.
func (p *twins) startOnOurs() {
	if p.machine == nil {
		p.startPod()
		return
	}
	p.pod = p.putLauncher(p.machine, 0)
	p.launcher = p.prepareSandbox(p.machine, p.pod, 0)
	if p.tryADD(0, p.launcher.call) {
		p.bootGuest()
	}
}

func (p *twins) startPod() {
	p.must(p.PutPod(p.pod))
	call := p.Attach("ADD", p.pod, p.lan, p.addNetns(p.kind))
	call.Args += ";MAC=" + p.onOurs.mac.String()
	if p.tryADD(0, call) {
		p.onOurs.boot(p.kind)
	}
}

// tryADD repeats a failed ADD once, as the kubelet would, because a busy machine can exceed its timeouts.
func (p *twins) tryADD(node int, add site.Call) bool {
	del := add
	del.Command = "DEL"
	for range 2 {
		began := time.Now()
		_, err := p.CNI(p.t.Context(), node, add)
		p.timeline.Printf("the ADD of %s took %v", p.kind, time.Since(began).Round(time.Second))
		if err == nil {
			return true
		}
		p.t.Logf("the ADD of %s has failed: %v", p.kind, err)
		p.callCNI(node, del)
	}
	p.conclude(failedADD)
	return false
}

// waitForBridge keeps a broken lab from passing as one without differences.
func (p *twins) waitForBridge() {
	if !p.onBridge.isServed() {
		return
	}
	poll.Within(p.t, 2*waitTimeout, poll.True("an answer of "+p.kind+" on the bridge", func() bool {
		return p.result() != "" || p.onBridge.lastSeen().hasAnswered
	}))
}

// migrate leaves the twin on the bridge where it is, since neither it nor its server would notice a move.
func (p *twins) migrate() {
	if p.machine == nil {
		return
	}
	from := worldNode{p.world, 0}
	to := worldNode{p.world, 1}
	p.pod = p.machine.Target(from.name(), to.name())
	p.must(p.PutPod(p.pod))
	target := p.prepareSandbox(p.machine, p.pod, to.node)
	if !p.tryADD(to.node, target.call) {
		return
	}
	migration, err := p.guest.PrepareMigration(p.t.Context(), p.Lab, target.netns, target.call.IfName)
	p.must(err)
	links := kubevirt.LinksOf(target.call.IfName)
	p.waitForLink(target.call.Netns, links.Port)
	p.waitForLink(target.call.Netns, links.Bridge)
	announced, err := migration.Move()
	p.must(err)
	<-announced
	to.markMigrationCompleted(target)
	from.deleteLauncher(p.launcher, corev1.PodSucceeded)
	p.launcher = target
}

// restart switches a VM off and on. One for which the server has no address any more keeps running.
func (p *twins) restart() {
	if p.machine == nil || !p.onOurs.isServed() {
		return
	}
	p.onBridge.switchOff()
	p.onOurs.switchOff()
	worldNode{p.world, p.launcher.node}.deleteLauncher(p.launcher, corev1.PodSucceeded)
	p.start()
}
