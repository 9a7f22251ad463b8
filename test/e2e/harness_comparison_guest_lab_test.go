// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"net"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

func (l *playedWorkload) startMachine(node int) {
	macs := l.startLauncher(l.machine.Start(l.Lab.Nodes[node].Name))
	l.host = l.newLinuxHost()
	l.cards = nil
	for i, nic := range l.nics {
		l.plugCard(nic, macs[i])
	}
}

// startLauncher creates and attaches a pod of the VM, and returns the MAC addresses of its NICs.
func (l *playedWorkload) startLauncher(pod *corev1.Pod) (macs []net.HardwareAddr) {
	l.network.createPod(l.world, pod)
	l.sandbox = &podSandbox{linuxHost: l.newLinuxHost(), pod: pod}
	for _, nic := range l.nics {
		macs = append(macs, l.attachInterface(l.machine.Interface(string(nic))))
	}
	l.network.changePod(l.world, pod, kubevirt.MarkScheduled)
	return macs
}

// plugCard gives the guest a NIC. The lab makes a network namespace for each NIC, but this guest has all in one.
func (l *playedWorkload) plugCard(nic behavior.Address, mac net.HardwareAddr) {
	device := string(nic)
	card, err := l.Lab.AddGuest(l.t.Context(), l.sandbox.netns, l.machine.Interface(device), mac, l.name)
	l.must(err)
	l.cards = append(l.cards, card)
	l.runIP(l.Lab.NetnsPath(card.Netns), "link set eth0 netns %s name %s", l.host.path, device)
	l.host.useDevice(nic, device)
	if l.plan.Audited && l.plan.Policy != behavior.NoPolicy && nic == behavior.SecondNIC {
		// Under its own policy, a guest must get the requests for an address without a grant on the NIC from which it replies.
		l.host.setSysctl("ipv4/conf/"+device+"/arp_ignore", "1")
	}
	l.configureCard(nic)
}

func (l *playedWorkload) configureCard(nic behavior.Address) {
	l.runIP(l.host.path, "link set %s up", nic)
	l.waitForCable(nic)
	switch {
	case !l.plan.Kind.Leases():
		l.host.addAddress(string(nic), l.plan.staticAddr(l.role))
		l.host.announce(string(nic), l.plan.staticAddr(l.role).Addr()) // Otherwise no switch would find it on another node.
	case l.plan.Pauses == l.role:
		l.host.lease(string(nic), shortLease, l.clientArgs()...)
	default:
		l.host.lease(string(nic), longLease, l.clientArgs()...)
	}
}

// clientArgs gives a guest and its clone the same DHCP client identifier, on all their NICs.
func (l *playedWorkload) clientArgs() []string {
	if l.plan.Kind != behavior.LeasedGuests {
		return nil
	}
	return duidArgs(l.plan.slot)
}

// waitForCable waits for each link between a NIC and its node's switch, so that a single announcement isn't lost on the way.
func (l *playedWorkload) waitForCable(nic behavior.Address) {
	ifname := l.machine.Interface(string(nic))
	l.waitForLink(l.host.path, string(nic))
	l.waitForLink(l.sandbox.path, kubevirt.LinksOf(ifname).Tap)
	l.waitForPodLink(ifname)
}

func (l *playedWorkload) waitForPodLink(ifname string) {
	l.waitForLink(l.sandbox.path, kubevirt.LinksOf(ifname).Port)
	l.network.waitForPort(l.world, l.sandbox, ifname)
}

// migrate moves the guest to a new pod, and returns the MAC addresses of that pod's NICs.
func (l *playedWorkload) migrate(node int) []net.HardwareAddr {
	l.source = l.sandbox
	macs := l.startLauncher(l.machine.Target(l.source.pod.Spec.NodeName, l.Lab.Nodes[node].Name))
	var announcements []<-chan struct{}
	for i, card := range l.cards {
		migration, err := card.PrepareMigration(l.t.Context(), l.Lab, l.sandbox.netns, l.sandbox.interfaces[i])
		l.must(err)
		l.waitForPodLink(l.sandbox.interfaces[i])
		l.waitForLink(l.sandbox.path, kubevirt.LinksOf(l.sandbox.interfaces[i]).Bridge)
		announced, err := migration.Move()
		l.must(err)
		announcements = append(announcements, announced)
	}
	for _, announced := range announcements {
		<-announced
	}
	// QEMU doesn't know the MAC address of a macvlan device, so the guest has to announce it.
	if addr, err := l.host.addressOn(sharedDevice); err == nil {
		l.waitForCable(behavior.FirstNIC)
		l.waitForLink(l.host.path, sharedDevice)
		l.host.announce(sharedDevice, addr)
	}
	return macs
}

func (l *playedWorkload) completeMigration() {
	l.network.changePod(l.world, l.sandbox.pod, func(pod *corev1.Pod) {
		kubevirt.MarkTargetReady(pod)
		kubevirt.MarkRunning(pod)
	})
	l.network.changePod(l.world, l.source.pod, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
	l.removeSandbox(l.source)
}

// pause disables the bridge's ports for the guest. They keep their carrier, as the taps of a paused QEMU do.
func (l *playedWorkload) pause() {
	l.host.signalClients(syscall.SIGSTOP)
	for _, ifname := range l.sandbox.interfaces {
		l.runIP(l.sandbox.path, "link set %s type bridge_slave state 0", kubevirt.LinksOf(ifname).Tap)
	}
	l.pausedAt = time.Now()
}

// resume leaves the guest's DHCP clients stopped, since their timers would have stood still.
func (l *playedWorkload) resume() {
	time.Sleep(time.Until(l.pausedAt.Add(shortLease + time.Second))) // The pause has to outlast the lease.
	for _, ifname := range l.sandbox.interfaces {
		l.runIP(l.sandbox.path, "link set %s type bridge_slave state 3", kubevirt.LinksOf(ifname).Tap)
	}
}
