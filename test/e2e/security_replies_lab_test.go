// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestOpenPortRepliesOnlyFromItsAddresses has an outside host that knows a guest's MAC address for addresses that are not the
// guest's. The policy allows no egress, so whatever the host gets has passed as a tracked reply.
func TestOpenPortRepliesOnlyFromItsAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.apply(policyYAML("p", "{podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{}]}"))
	v := w.startVM(kubevirt.New("default", "vm", "lan"), 0)
	ofOtherVM := w.startVM(kubevirt.New("default", "other", "lan"), 0).addr
	unleased := w.hostPrefix(10)
	guest := w.addGuest(v).Netns
	var outside *net.Interface
	w.must(ns.WithNetNSPath(w.Lab.PhysNetns(), func(ns.NetNS) (err error) {
		outside, err = net.InterfaceByName(w.Lab.Phys.Bridge)
		return err
	}))
	w.runIn(guest, "ip", "link", "set", "eth0", "arp", "off", "up") // without DHCP and ARP, the port stays open
	w.runIn(guest, "ip", "neigh", "replace", w.Lab.Phys.Gateway.String(), "lladdr", outside.HardwareAddr.String(), "dev", "eth0")
	for _, addr := range []netip.Prefix{unleased, ofOtherVM, v.addr} {
		w.runIn(guest, "ip", "addr", "add", addr.String(), "dev", "eth0")
		w.runIP(w.Lab.PhysNetns(), "neigh replace %s lladdr %s dev %s", addr.Addr(), v.mac, outside.Name)
	}
	w.nbctl("--wait=hv", "sync")

	w.waitForPing(physicalNetwork, v.addr.Addr().String())
	for _, addr := range []netip.Prefix{unleased, ofOtherVM} {
		if err := w.checkNoPingReply(physicalNetwork, addr.Addr().String()); err != nil {
			t.Error(err)
		}
	}

	w.eventually(func() string {
		if err := w.askClosedPort(v.addr.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
			return "no ICMP error arrives from the guest's own address"
		}
		return ""
	})
	// The guest now rejects the datagram as a router would, from its first address.
	w.runIn(guest, "sysctl", "-qw", "net.ipv4.conf.eth0.forwarding=1", "net.ipv4.icmp_ratemask=0")
	w.runIP(w.Lab.NetnsPath(guest), "address del %s dev eth0\nroute add prohibit %s", v.addr, v.addr.Addr())
	if err := w.askClosedPort(v.addr.Addr()); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("with ICMP errors from %s, got %v, want a timeout", unleased.Addr(), err)
	}
}

// TestConnectionSurvivesExpiredLease has the server send while its client, a guest, has no lease. If OVN tracked the guest's
// acknowledgment, dropping it would block the server's segments for good.
func TestConnectionSurvivesExpiredLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), time.Hour)
	w.must(err)
	w.apply(policyYAML("p", "{podSelector: {}, policyTypes: [Ingress]}"))
	v := w.startVM(kubevirt.New("default", "vm", "lan"), 0)
	g := w.bootGuestOnline(v)
	guest, outside := socketHost{w, "guest", w.Lab.NetnsPath(g.Netns), v.addr.Addr()}, w.outsideSockets()
	outside.waitForIsolation(guest, true)
	fromServer := guest.connect(outside, peerPort).reversed()
	w.runIP(guest.netnsPath, "neigh change %s dev eth0 nud permanent", outside.addr)
	w.runIP(outside.netnsPath, "neigh change %s dev %s nud permanent", guest.addr, w.Lab.Phys.Bridge)
	leaseFor := func(duration time.Duration) { // the guest's own client doesn't notice, and keeps the address
		w.must(kea.SetLeaseTime(t.Context(), duration))
		w.runIn(g.Netns, "busybox", "udhcpc", "-fqn", "-t", "120", "-T", "1", "-r", guest.addr.String(), "-s", "/bin/true")
	}

	leaseFor(5 * time.Second)
	w.must(kea.Stop()) // Otherwise the node would renew the lease.
	// The guest keeps its address beyond the lease until another host has it.
	rival := w.addSiteHost("rival", "02:72:00:00:00:01", v.addr)
	w.waitForPodEvent(v.pod, podevent.DHCPLeaseLost, "another host has the address")
	w.runIn(rival, "ip", "link", "set", "eth0", "down")
	guest.waitForIsolation(outside, true)
	w.waitForFlows(0)
	_, err = fromServer.first.Write([]byte("hello"))
	w.must(err)
	w.must(w.checkNoPingReply(g.Netns, outside.addr.String()))

	leaseFor(time.Hour)
	w.must(fromServer.exchange(waitTimeout))
}

// askClosedPort sends a datagram from the physical network, and returns the error of waiting for an answer.
func (w *world) askClosedPort(addr netip.Addr) error {
	return ns.WithNetNSPath(w.Lab.PhysNetns(), func(ns.NetNS) error {
		conn, err := net.Dial("udp", netip.AddrPortFrom(addr, 9).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := conn.Write([]byte("hello")); err != nil {
			return err
		}
		if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 1))
		return err
	})
}
