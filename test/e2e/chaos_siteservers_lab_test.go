// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// These are the network namespaces of a router with a DHCP server, and of a client beside the cluster.
const (
	secondRouter = "second-router"
	siteLaptop   = "laptop"
)

// startSecondServer connects the n-th host of a subnet, with a dnsmasq that names it as the gateway. It also connects the laptop.
func (b *labBed) startSecondServer(subnet oracle.Subnet, n byte, addrOf func(oracle.Workload) netip.Addr) *lab.DHCPServer {
	b.addHost(siteLaptop, b.site.Victim.Subnet, oracle.LaptopHost)
	b.addHost(secondRouter, subnet, n)
	pool := fmt.Sprintf("--dhcp-range=%s,%s,12h", subnet.Host(oracle.FirstSpareHost+20).Addr, subnet.Host(oracle.FirstSpareHost+40).Addr)
	args := []string{pool}
	for _, w := range b.site.Newcomers {
		args = append(args, fmt.Sprintf("--dhcp-host=%s,%s", w.NIC.MAC, addrOf(w)))
	}
	server, err := b.Lab.StartDnsmasqIn(b.t.Context(), secondRouter, "eth0", args...)
	b.must(err)
	return server
}

// askAsLaptop gets a lease from any server. The replies are broadcasts, so the nodes hear them.
func (b *labBed) askAsLaptop() {
	b.runIn(siteLaptop, "busybox", "udhcpc", "-fqnB", "-t", "10", "-i", "eth0", "-s", "/bin/true")
}

// startNewcomersAt starts the newcomers, and waits until they have the second server's leases.
func (b *labBed) startNewcomersAt(router netip.Addr, addrOf func(oracle.Workload) netip.Addr) {
	b.createNewcomers()
	b.beginAdds()()
	for _, n := range b.newcomers {
		b.must(n.failure)
		b.routeNewcomer(n, addrOf(n.Workload), router)
	}
}

// replaceServer moves the site to a new router that has a DHCP server, and forwards to the old gateway. Nobody loses traffic.
// The move ends when the old server is switched off.
func (b *labBed) replaceServer() (finish func()) {
	subnet := b.site.Victim.Subnet
	reserved := func(w oracle.Workload) netip.Addr { return w.NIC.Addr }
	b.startSecondServer(subnet, oracle.SecondServerHost, reserved)
	const script = "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0; ip route add %s via %s"
	b.runScript(secondRouter, script, subnet.Remote(), subnet.Router())
	b.askAsLaptop()
	b.startNewcomersAt(subnet.Host(oracle.SecondServerHost).Addr, reserved)
	return func() { b.must(b.server.Stop()) }
}

// bringHomeRouterBack plugs a home router in for the second time, when the node daemon has been restarted and so has never
// heard the site's server alone. The router forwards nothing. The repair removes it, and has the newcomers ask again.
func (b *labBed) bringHomeRouterBack(subnet oracle.Subnet) (undo func()) {
	leased := func(w oracle.Workload) netip.Addr {
		i := slices.IndexFunc(b.site.Newcomers, func(n oracle.Workload) bool { return n.Name == w.Name })
		return subnet.Host(oracle.FirstSpareHost + 1 + byte(i)).Addr
	}
	server := b.startSecondServer(subnet, oracle.HomeRouterHost, leased)
	unplug := func() {
		b.must(server.Stop())
		b.runScript(secondRouter, "ip link set eth0 down")
	}
	b.askAsLaptop()
	unplug()
	b.must(b.StopNode(b.node, syscall.SIGTERM))
	b.must(b.StartNode(b.t.Context(), b.node))
	b.runScript(secondRouter, "ip link set eth0 up")
	b.must(server.Start(b.t.Context()))
	poll.Eventually(b.t, func() error {
		return runCommand(b.Lab.Nodes[b.node].Command(b.t.Context(), "busybox", "wget", "-qO-", "http://"+metricsAddress+"/readyz"))
	})
	b.askAsLaptop()
	b.startNewcomersAt(subnet.Host(oracle.HomeRouterHost).Addr, leased)
	return func() {
		unplug()
		for _, n := range b.newcomers {
			b.askAgain(n)
		}
		b.retryAdds()
	}
}
