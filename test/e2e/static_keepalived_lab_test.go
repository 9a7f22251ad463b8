// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// vrrpOptions returns a site with static ranges and a router that announces IPv6.
func vrrpOptions(nodes int) site.Options {
	return site.Options{Lab: lab.Options{Nodes: nodes, DNSMasqArgs: routerAdvertisementArgs}, ControllerArgs: []string{"--static-ranges", lanRanges}}
}

// vrrpRouter is a guest with keepalived.
type vrrpRouter struct {
	*launcherPod
	guest      *lab.Guest
	keepalived *lab.Keepalived
	config     string
	mac        net.HardwareAddr
	own        netip.Prefix
}

// vrrpClient is a station that uses the virtual IPs.
type vrrpClient struct {
	name, device string
	command      func(ctx context.Context, name string, args ...string) *exec.Cmd
}

// vrrpGroup is two guests that share virtual IPs, and their clients.
type vrrpGroup struct {
	*world
	master, backup *vrrpRouter
	virtual        []netip.Addr
	clients        []vrrpClient
	// priority is the highest that a router has had.
	priority int
	// virtualMAC is nil if the master uses its own MAC address for the virtual IPs.
	virtualMAC net.HardwareAddr
}

// masterMAC returns the MAC address at which clients reach the virtual IPs.
func (g *vrrpGroup) masterMAC() net.HardwareAddr {
	if g.virtualMAC != nil {
		return g.virtualMAC
	}
	return g.master.mac
}

// bootGroup applies an example. It starts the guests, but not their keepalived. The clients are the physical network's
// router, and a pod beside the first guest.
func bootGroup(e vrrpExample, a, b worldNode) *vrrpGroup {
	a.t.Helper()
	a.apply(e.policy)
	g := &vrrpGroup{world: a.world, virtual: e.virtual, priority: 100}
	g.master, g.backup = a.bootRouter(e.machines[0], e.config), b.bootRouter(e.machines[1], e.config)
	call := a.prepareAdd(a.podWithStaticAddresses("default", "client", a.node, "", ""), a.lan)
	a.callCNI(a.node, call)
	inPod := func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return a.Lab.InNetns(ctx, call.ContainerID, name, args...)
	}
	g.clients = []vrrpClient{{"the router", a.Lab.Phys.Bridge, a.Lab.InPhys}, {"the pod", call.IfName, inPod}}
	return g
}

func (h worldNode) bootRouter(m *kubevirt.Machine, config string) *vrrpRouter {
	h.t.Helper()
	l := h.launch(m, m.Start(h.name()))
	nic := l.nics["nic1"]
	guest := h.startGuest(nic)
	h.waitForDHCPEvent(guest, nic.addr, "bound", 1)
	h.waitForReachable(nic.addr.Addr().String())
	return &vrrpRouter{launcherPod: l, guest: guest, keepalived: h.Lab.Keepalived(guest.Netns), config: config, mac: nic.mac, own: nic.addr}
}

func (r *vrrpRouter) withPriority(priority int) string {
	return strings.ReplaceAll(r.config, "priority 100", fmt.Sprint("priority ", priority))
}

// start starts keepalived in both guests.
func (g *vrrpGroup) start() {
	g.t.Helper()
	g.priority++
	g.startKeepalived(g.master.keepalived, g.master.withPriority(g.priority))
	g.startKeepalived(g.backup.keepalived, g.backup.config)
	g.waitForHolders(g.master)
}

// waitForHolders waits until these routers have the virtual IPs, and no other has.
func (g *vrrpGroup) waitForHolders(holders ...*vrrpRouter) {
	g.t.Helper()
	g.eventually(func() string {
		for _, r := range []*vrrpRouter{g.master, g.backup} {
			for _, addr := range g.virtual {
				holds, err := r.keepalived.Holds(g.t.Context(), addr)
				if err != nil || holds != slices.Contains(holders, r) {
					return fmt.Sprintf("%s has %s: %t, error %v", r.machine.Name, addr, holds, err)
				}
			}
		}
		return ""
	})
}

// waitForClientCommand runs a command on each client for each virtual IP, until it succeeds and prints want.
func (g *vrrpGroup) waitForClientCommand(want string, command func(addr, device string) string) {
	g.t.Helper()
	for _, c := range g.clients {
		for _, addr := range g.virtual {
			args := strings.Fields(command(addr.String(), c.device))
			g.eventually(func() string {
				out, err := c.command(g.t.Context(), args[0], args[1:]...).CombinedOutput()
				if err != nil || !strings.Contains(string(out), want) {
					return fmt.Sprintf("%v on %s: error %v, want %q in %q", args, c.name, err, want, out)
				}
				return ""
			})
		}
	}
}

func (g *vrrpGroup) waitForAnswers() {
	g.t.Helper()
	g.waitForClientCommand(" 1 received", func(addr, _ string) string { return "ping -c1 -w1 " + addr })
}

// failOver moves the virtual IPs to the backup. Either the master stops, or the backup gets the higher priority.
// The master then yields only if it hears the backup's VRRP.
func (g *vrrpGroup) failOver(stop bool) {
	g.t.Helper()
	// Nobody checks a stale neighbor that isn't used. So only the new master's announcement can change it.
	g.waitForClientCommand("", func(addr, device string) string {
		return fmt.Sprintf("ip neigh replace %s dev %s lladdr %s nud stale", addr, device, g.masterMAC())
	})
	g.master, g.backup = g.backup, g.master
	g.priority++
	if stop {
		g.must(g.backup.keepalived.Stop())
		g.waitForHolders(g.master)
		g.startKeepalived(g.backup.keepalived, g.backup.withPriority(1))
	} else {
		g.must(g.master.keepalived.Reload(g.master.withPriority(g.priority)))
	}
	g.waitForHolders(g.master)
	g.waitForClientCommand(g.masterMAC().String(), func(addr, _ string) string { return "ip neigh show " + addr })
	g.waitForAnswers()
}

// testFailovers checks a number of failovers, which must not disturb the guests' own addresses.
func (g *vrrpGroup) testFailovers(times int) {
	g.t.Helper()
	g.start()
	g.waitForAnswers()
	pings := map[*vrrpRouter]*lab.Pings{}
	for _, r := range []*vrrpRouter{g.master, g.backup} {
		pings[r] = g.startSmallPings("", r.own.Addr())
		g.waitForPingReplies("to "+r.machine.Name, pings[r], 1)
	}
	for i := range times {
		g.failOver(i%3 == 2)
	}
	for r, p := range pings {
		if lost := g.waitForPingReplies("to "+r.machine.Name, p, 10); lost > 0 {
			g.t.Errorf("%d pings to the own address of %s were lost", lost, r.machine.Name)
		}
		g.must(p.Stop())
		e, _ := g.entry(r.pod, "default/lan")
		isVirtual := func(p netip.Prefix) bool { return slices.Contains(g.virtual, p.Addr()) }
		if e.Leased() != r.own || slices.ContainsFunc(e.Addrs, isVirtual) {
			g.t.Errorf("the own addresses of %s have become %v", r.machine.Name, e.Addrs)
		}
		for _, reason := range []string{
			watcher.ReasonClaimDropped, watcher.ReasonForeignMAC, watcher.ReasonVirtualMAC, watcher.ReasonAddressRefused,
			"AddressRefused", "IPv6AddressDuplicate",
		} {
			g.assertNoEvent(r.pod, reason)
		}
	}
}

// TestKeepalived runs the example: keepalived in two guests on two nodes, under a policy.
func TestKeepalived(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Fabric)
	t.Parallel()
	w := newWorld(t, vrrpOptions(2))
	w.enableIPv6(nil)
	e := w.vrrpExample()
	g := bootGroup(e, worldNode{w, 0}, worldNode{w, 1})
	g.testFailovers(10)
	w.waitForReport(0, []string{"status", w.sourceFlag}, "+10.1.192.30", "+2001:db8:1::30")
	g.useVirtualMAC()
	w.testPodsWithVirtualMAC(e.config)
}

// useVirtualMAC gives the master a virtual MAC address. The backup then doesn't hear it, and takes over.
func (g *vrrpGroup) useVirtualMAC() {
	g.t.Helper()
	g.must(g.master.keepalived.Stop())
	g.startKeepalived(g.master.keepalived, withSettings(g.master.withPriority(200), "use_vmac"))
	g.waitForPodEvent(g.master.pod, watcher.ReasonVirtualMAC, "00:00:5e:00:01:33, a virtual MAC address of VRRP: remove use_vmac")
	g.waitForHolders(g.master, g.backup)
	g.assertNoEvent(g.backup.pod, watcher.ReasonVirtualMAC)
}

// withSettings adds lines to each vrrp_instance of a keepalived.conf.
func withSettings(config string, lines ...string) string {
	return strings.ReplaceAll(config, "version 3\n", "version 3\n"+strings.Join(lines, "\n")+"\n")
}

// testPodsWithVirtualMAC checks that plain pods get the Event too, also from a later node daemon than that of their
// ADD.
func (w *world) testPodsWithVirtualMAC(config string) {
	w.t.Helper()
	config = strings.NewReplacer("eth0", "net1", "virtual_router_id 51", "virtual_router_id 52", ".30/", ".31/", "::30/", "::31/").Replace(config)
	sandboxes := map[*corev1.Pod]string{}
	for node := range 2 {
		pod := w.podWithStaticAddresses("default", fmt.Sprint("plain", node), node, "", "10.1.192.31 2001:db8:1::31")
		call := w.prepareAdd(pod, w.lan)
		w.callCNI(node, call)
		sandboxes[pod] = call.ContainerID
	}
	w.must(w.StopNode(1, syscall.SIGKILL))
	w.must(w.StartNode(w.t.Context(), 1))
	for _, netns := range sandboxes {
		w.startKeepalived(w.Lab.Keepalived(netns), withSettings(config, "use_vmac"))
	}
	for pod := range sandboxes {
		w.waitForPodEvent(pod, watcher.ReasonVirtualMAC, "00:00:5e:00:01:34")
	}
}
