// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// newcomer is a workload that starts during the fault of a generated site.
type newcomer struct {
	oracle.Workload
	pod *corev1.Pod
	add site.Call
	// hasSandbox says that its last ADD has succeeded, and failure is otherwise that ADD's error, if there was one.
	hasSandbox bool
	failure    error
	// vm is nil for a pod, and guest also until the VM's ADD has succeeded.
	vm    *vm
	guest *lab.Guest
}

// createNewcomers creates the pods of the site's newcomers.
func (b *labBed) createNewcomers() {
	for _, w := range b.site.Newcomers {
		b.newcomers = append(b.newcomers, b.createNewcomer(w, w.NIC.MAC))
	}
}

func (b *labBed) createNewcomer(w oracle.Workload, mac net.HardwareAddr) *newcomer {
	n := &newcomer{Workload: w}
	if w.Kind == oracle.Guest {
		m := b.machineOnLAN(w.Name)
		m.NIC("nic1").MAC = mac.String()
		n.vm = b.prepareSandbox(m, b.putLauncher(m, w.Node), w.Node)
		n.vm.mac = mac
		n.pod = n.vm.pod
		n.add = n.vm.call
		b.answering[w.Name] = lab.GuestNetns(n.vm.netns, n.add.IfName)
	} else {
		n.pod = b.putSitePod(w)
		n.add = b.Attach("ADD", n.pod, b.lan, b.addNetns(w.Name))
		b.answering[w.Name] = w.Name
	}
	b.workloads[podNetwork{n.pod.Name, "default/lan"}] = w
	return n
}

// beginAdds calls the ADDs of all newcomers at once. boot waits for them, and boots the guests. After a failed ADD it
// calls the DEL, and backs off like the kubelet until retryAdds.
func (b *labBed) beginAdds() (boot func(clientArgs ...string)) {
	var adding sync.WaitGroup
	b.t.Cleanup(adding.Wait)
	for _, n := range b.newcomers {
		adding.Go(func() { _, n.failure = b.CNI(b.t.Context(), n.Node, n.add) })
	}
	return func(clientArgs ...string) {
		adding.Wait()
		for _, n := range b.newcomers {
			b.finishAdd(n, clientArgs...)
		}
	}
}

func (b *labBed) finishAdd(n *newcomer, clientArgs ...string) {
	b.t.Logf("the ADD of %s has returned %v", n.Name, n.failure)
	n.hasSandbox = n.failure == nil
	switch {
	case !n.hasSandbox:
		b.callDel(n)
	case n.vm != nil:
		n.guest = b.addGuest(n.vm)
		n.guest.ClientArgs = clientArgs
		b.must(n.guest.Start(b.t.Context()))
	}
}

func (b *labBed) callDel(n *newcomer) {
	del := n.add
	del.Command = "DEL"
	b.callCNI(n.Node, del)
}

// retryAdds repeats ADDs until each newcomer has a sandbox, and waits until it has the address that the site reserves for it.
func (b *labBed) retryAdds() {
	for _, n := range b.newcomers {
		poll.Eventually(b.t, func() error {
			if !n.hasSandbox {
				_, n.failure = b.CNI(b.t.Context(), n.Node, n.add)
				b.finishAdd(n)
			}
			return n.failure
		})
		b.routeNewcomer(n, n.NIC.Addr, n.Subnet.Router())
	}
}

// routeNewcomer waits until a newcomer has an address, and lets it reply through a router to the client beyond the gateway.
func (b *labBed) routeNewcomer(n *newcomer, addr, router netip.Addr) {
	netns := b.answering[n.Name]
	b.eventually(func() string {
		if has := b.addressIn(netns); has != addr {
			return fmt.Sprintf("%s has %v, want %s", n.Name, has, addr)
		}
		return ""
	})
	if n.Subnet.IsRouted() {
		b.runScript(netns, "ip route replace %s via %s", n.Subnet.Remote(), router)
	}
}

// routeStarted calls routeNewcomer for the newcomers whose ADDs have succeeded, with the address of a lease from the site's server.
func (b *labBed) routeStarted(addrOf func(*newcomer) netip.Addr) {
	for _, n := range b.newcomers {
		if n.hasSandbox {
			b.routeNewcomer(n, addrOf(n), n.Subnet.Router())
		}
	}
}

func reservedAddr(n *newcomer) netip.Addr { return n.NIC.Addr }

// askAgain makes a newcomer start over with DHCP: a guest reboots, and a pod gets a new sandbox from retryAdds.
func (b *labBed) askAgain(n *newcomer) {
	switch {
	case !n.hasSandbox:
	case n.guest == nil:
		b.callDel(n)
		n.hasSandbox = false
	default:
		b.must(n.guest.Stop(b.t.Context()))
		n.guest.ClientArgs = nil
		b.must(n.guest.Start(b.t.Context()))
	}
}

func (b *labBed) pauseController() (undo func()) {
	b.must(b.SignalController(0, syscall.SIGSTOP))
	resume := sync.OnceFunc(func() { b.must(b.SignalController(0, syscall.SIGCONT)) })
	b.t.Cleanup(resume)
	return resume
}

func (b *labBed) killNorthd() (undo func()) {
	start, err := b.Lab.Kill("central/ovn-northd")
	b.must(err)
	return func() { b.must(start()) }
}

// interruptStarts calls stop when the newcomers have their ports, but no leases yet.
func (b *labBed) interruptStarts(stop func() (undo func())) (undo func()) {
	passDHCP := b.filterAtSwitch("prerouting", "udp dport 67")
	b.createNewcomers()
	boot := b.beginAdds()
	b.eventually(func() string {
		installed := b.runOnNode(b.node, "ovs-vsctl", "--columns=external_ids", "find", "Interface", "external_ids:ovn-installed=true")
		for _, n := range b.newcomers {
			if port := podnet.PortName("default/lan", "default", n.pod.Name); !strings.Contains(installed, port) {
				return "OVN has not installed " + port
			}
		}
		return ""
	})
	resume := stop()
	passDHCP()
	boot()
	b.routeStarted(reservedAddr)
	return func() {
		resume()
		b.retryAdds()
	}
}

func (b *labBed) startWithoutNorthd() (undo func()) {
	restart := b.killNorthd()
	b.createNewcomers()
	b.beginAdds()()
	return func() {
		restart()
		b.retryAdds()
	}
}

// clonedClientID is an identifier with a DUID (RFC 4361), such as systemd derives from the machine-id.
const clonedClientID = "ff:00:00:00:01:00:02:00:00:ab:11:01"

var clonedClientArgs = []string{"-C", "-x", "0x3d:" + strings.ReplaceAll(clonedClientID, ":", "")}

// cloneClientID boots a guest that the server takes for the victim. The repair gives it an identifier of its own.
func (b *labBed) cloneClientID() (undo func()) {
	b.createNewcomers()
	b.beginAdds()(clonedClientArgs...)
	b.routeStarted(func(*newcomer) netip.Addr { return b.site.Victim.NIC.Addr })
	return func() {
		b.askAgain(b.newcomers[0])
		b.retryAdds()
	}
}

// cloneMAC starts two replicas with the first one's MAC address at once. The repair replaces the second one.
func (b *labBed) cloneMAC() (undo func()) {
	first := b.site.Newcomers[0]
	for _, w := range b.site.Newcomers {
		b.newcomers = append(b.newcomers, b.createNewcomer(w, first.NIC.MAC))
	}
	b.beginAdds()()
	hasLease := func(n *newcomer) bool { return b.addressIn(b.answering[n.Name]).IsValid() }
	poll.Eventually(b.t, poll.True("a replica to get a lease", func() bool { return slices.ContainsFunc(b.newcomers, hasLease) }))
	for _, n := range b.newcomers {
		if n.guest != nil && n.Subnet.IsRouted() { // The other replica may get the lease later, or never.
			b.runScript(n.guest.Netns, "ip route replace %s via %s dev eth0 onlink", n.Subnet.Remote(), n.Subnet.Router())
		}
	}
	return func() {
		second := b.newcomers[1]
		if second.guest != nil {
			b.must(second.guest.Stop(b.t.Context()))
		}
		worldNode{b.world, second.Node}.deleteLauncher(second.vm, corev1.PodSucceeded)
		delete(b.workloads, podNetwork{second.pod.Name, "default/lan"})
		b.newcomers[1] = b.createNewcomer(second.Workload, second.NIC.MAC)
		b.retryAdds()
	}
}
