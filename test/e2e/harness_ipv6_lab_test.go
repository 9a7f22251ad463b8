//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// routerAdvertisementArgs makes the site's router announce the prefixes of its interface's addresses.
var routerAdvertisementArgs = []string{"--enable-ra", "--dhcp-range=::,constructor:br0,ra-only,64,10m", "--ra-param=br0,4,1800"}

// dualPod is a pod on a network with IPv6.
type dualPod struct {
	*member
	call  site.Call
	netns string
	node  int
}

// startDualPod creates a pod with this network selection, and makes its ADD.
func (w *world) startDualPod(name string, node int, selection string) *dualPod {
	w.t.Helper()
	pod := w.Pod("default", name, node, "uid-"+name)
	pod.Labels = map[string]string{"app": name}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: selection}
	return w.attachDualPod(pod)
}

// attachDualPod creates a pod, and makes its ADD.
func (w *world) attachDualPod(pod *corev1.Pod) *dualPod {
	w.t.Helper()
	name, node := pod.Name, w.nodeOf(pod)
	w.must(w.PutPod(pod))
	netns := w.addNetns("sandbox-" + name)
	call := w.Attach("ADD", pod, w.lan, netns)
	r := w.callCNI(node, call)
	if len(r.IPs) != 1 {
		w.t.Errorf("%s: result of the ADD: %v", name, r.IPs)
	}
	mac, addr := resultAddresses(w.t, r)
	return &dualPod{&member{w.openStation(netns, "net1", mac, addr.Addr()), pod}, call, netns, node}
}

// addrIn returns the address that the pod makes for itself in a prefix, by SLAAC.
func (p *dualPod) addrIn(prefix string) netip.Prefix {
	return netip.PrefixFrom(podnet.FromMAC(netip.MustParsePrefix(prefix), p.mac), 64)
}

// waitForPodIPv6 waits until the annotation, OVN and Open vSwitch have the pod's leased IPv4 address, and its SLAAC
// addresses in these prefixes.
func (w *world) waitForPodIPv6(p *dualPod, prefixes ...string) {
	w.t.Helper()
	port := podnet.PortName("default/lan", "default", p.pod.Name)
	w.eventually(func() string {
		e, _ := w.entry(p.pod, "default/lan")
		leased := e.Leased()
		want, addrs, all := []netip.Prefix{leased}, p.mac.String()+" "+leased.Addr().String(), leased.String()
		for _, prefix := range prefixes {
			own := p.addrIn(prefix)
			want, addrs, all = append(want, own), addrs+" "+own.Addr().String(), all+","+own.String()
		}
		security := addrs + " " + podnet.LinkLocal(p.mac).String()
		host := w.vsctl(p.node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+port)
		return cmp.Diff([]string{fmt.Sprint(want), addrs, security, all}, []string{
			fmt.Sprint(e.Addrs), w.nbctl("lsp-get-addresses", port), w.nbctl("lsp-get-port-security", port),
			strings.Trim(w.vsctl(p.node, "get", "Interface", host, "external_ids:ip_addresses"), `"`),
		})
	})
}

// waitForLease6 waits until the annotation and OVN have exactly one DHCPv6 address of the pod, which is in prefix, and
// returns it. made says whether the pod also has a SLAAC address in that prefix.
func (w *world) waitForLease6(p *dualPod, prefix netip.Prefix, made bool) (leased netip.Addr) {
	w.t.Helper()
	w.eventually(func() string {
		e, _ := w.entry(p.pod, "default/lan")
		port := w.nbctl("lsp-get-port-security", podnet.PortName("default/lan", "default", p.pod.Name))
		all := slices.DeleteFunc(e.IPv6(), func(a netip.Prefix) bool { return a.Bits() != 128 })
		if len(all) == 1 {
			leased = all[0].Addr()
		}
		if len(all) != 1 || !prefix.Contains(leased) || slices.Contains(e.Addrs, p.addrIn(prefix.String())) != made || !strings.Contains(port, leased.String()) {
			return fmt.Sprintf("%s has %v, and its port %s", p.pod.Name, e.Addrs, port)
		}
		return ""
	})
	return leased
}

// dualGuest is a guest on a network with IPv6. Its IPv6 addresses don't derive from its MAC address (RFC 7217),
// as in Windows and most Linux distributions.
type dualGuest struct {
	*lab.Guest
	vm *vm
}

// startDualGuest starts a VM and its guest, and waits until the guest has its IPv4 lease.
func (w *world) startDualGuest(name string, node int) *dualGuest {
	w.t.Helper()
	return w.bootDualGuest(w.newVM(name, node), name)
}

// bootDualGuest starts the guest of a VM, and waits until it has its IPv4 lease.
func (w *world) bootDualGuest(v *vm, name string) *dualGuest {
	w.t.Helper()
	g, err := w.Lab.AddGuest(w.t.Context(), v.netns, v.call.IfName, v.mac, name)
	w.must(err)
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "addrgenmode", "random")
	w.must(g.Start(w.t.Context()))
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	return &dualGuest{g, v}
}

// guestAddrs6 returns the IPv6 addresses that the guest's kernel uses, the link-local one last.
func (w *world) guestAddrs6(g *dualGuest) (addrs []netip.Prefix) {
	w.t.Helper()
	for line := range strings.Lines(w.runIn(g.Netns, "ip", "-6", "-o", "addr", "show", "dev", "eth0", "-tentative", "-dadfailed")) {
		addrs = append(addrs, netip.MustParsePrefix(strings.Fields(line)[3]))
	}
	slices.SortFunc(addrs, netip.Prefix.Compare)
	return addrs
}

// waitForGuestIPv6 waits until the annotation, OVN and Open vSwitch have the guest's own addresses. global is
// how many of these are not link-local.
func (w *world) waitForGuestIPv6(g *dualGuest, global int) {
	w.t.Helper()
	w.eventually(func() string {
		own := w.guestAddrs6(g)
		if len(own) != global+1 {
			return fmt.Sprintf("the guest has %v", own)
		}
		e, _ := w.entry(g.vm.pod, "default/lan")
		addrs := g.vm.mac.String() + " " + g.vm.addr.Addr().String()
		for _, a := range own {
			addrs += " " + a.Addr().String()
		}
		host := w.vsctl(g.vm.node, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+g.vm.port())
		noted := strings.Split(strings.Trim(w.vsctl(g.vm.node, "get", "Interface", host, "external_ids:ip_addresses"), `"`), ",")
		security := addrs + " " + podnet.LinkLocal(g.vm.mac).String()
		return cmp.Diff([]string{fmt.Sprint(slices.Concat([]netip.Prefix{g.vm.addr}, own)), addrs, security, fmt.Sprint(slices.Concat([]netip.Prefix{g.vm.addr}, own))},
			[]string{fmt.Sprint(e.Addrs), w.nbctl("lsp-get-addresses", g.vm.port()), w.nbctl("lsp-get-port-security", g.vm.port()), fmt.Sprint(noted)})
	})
}

// ipv6OnlyIPAM returns the ipam object of a network without IPv4.
func ipv6OnlyIPAM(mode string) map[string]any {
	return map[string]any{"type": "dhcp", "ipv4": podnet.IPv4Off, "ipv6": mode}
}

// bothFamilies returns the IPv4 and the IPv6 address of a host.
func (w *world) bothFamilies(host byte) []netip.Prefix {
	return []netip.Prefix{w.hostPrefix(host), netip.MustParsePrefix(fmt.Sprintf("2001:db8:1::%d/64", host))}
}

// acquireGuestLease6 has the guest get an address from the DHCPv6 server, and use it.
func (w *world) acquireGuestLease6(g *dualGuest, router netip.Addr) {
	w.t.Helper()
	w.waitForGuestIPv6(g, 1)
	dir := w.t.TempDir()
	script := filepath.Join(dir, "script")
	w.must(os.WriteFile(script, []byte("#!/bin/sh\n[ $reason != BOUND6 ] || ip addr add $new_ip6_address/64 dev $interface\n"), 0o755))
	client := w.Lab.InNetns(w.t.Context(), g.Netns, "ld.so", "/usr/sbin/dhclient", "-6", "-d", "-cf", "/dev/null", "-lf", filepath.Join(dir, "leases"), "-pf", filepath.Join(dir, "pid"), "-sf", script, "eth0")
	w.must(client.Start())
	w.waitForGuestIPv6(g, 2)
	w.must(client.Process.Kill())
	_ = client.Wait()                    // it was killed
	leased := w.guestAddrs6(g)[0].Addr() // the lowest: the server's range begins at ::100
	w.waitForPing(g.Netns, "-I", leased.String(), router.String())
}

// waitForDHCPv6Messages waits until each of the pods has sent a DHCPv6 message to the site's server after something has
// happened.
func (w *world) waitForDHCPv6Messages(message string, happen func(), pods ...*dualPod) {
	w.t.Helper()
	asked := func(p *dualPod) int {
		return strings.Count(w.Lab.DHCP.Log(), "DHCP"+message+"(br0) 00:03:00:01:"+p.mac.String())
	}
	before := map[*dualPod]int{}
	for _, p := range pods {
		before[p] = asked(p)
	}
	happen()
	for _, p := range pods {
		w.eventually(func() string {
			if asked(p) == before[p] {
				return fmt.Sprintf("%s has sent no %s", p.pod.Name, message)
			}
			return ""
		})
	}
}

// enableIPv6 gives the world's network IPv6, and further settings.
func (w *world) enableIPv6(changes map[string]any) {
	w.t.Helper()
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto}})
	w.lan = w.lanWith(changes)
	w.must(w.PutNetwork(w.lan))
	// The router would make an address from its own advertisement, and send from that.
	w.must(w.Lab.InPhys(w.t.Context(), "sh", "-c", "echo 0 >/proc/sys/net/ipv6/conf/"+w.Lab.Phys.Bridge+"/autoconf").Run())
	w.changePhysAddr("add", routerPrefix6)
}
