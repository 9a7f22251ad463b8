// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestPodsAnnounceAddresses gives quiet pods addresses of each source, which a neighbor knows under another MAC address.
func TestPodsAnnounceAddresses(t *testing.T) {
	t.Parallel()
	const withoutGateway = "\n- {network: lan, range: 10.1.192.60, subnet: 10.1.192.0/24, namespaces: [default]}"
	hosts := filepath.Join(t.TempDir(), "hosts")
	server := []string{"--dhcp-hostsfile=" + hosts, "--enable-ra", "--dhcp-range=::100,::100,constructor:br0,64,10m", "--ra-param=br0,4,1800"}
	w := newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: append(server, quickRenewalArgs...)},
		ControllerArgs: []string{"--static-ranges", lanRanges + withoutGateway},
	})
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:1::1/64"))
	w.setIPAM(podnet.IPAM{IPv6: podnet.IPv6DHCP})
	host := w.startCachingHost()

	host.rememberEarlierHolder("10.1.192.120", "2001:db8:1::100", "10.1.192.77")
	mac, _ := resultAddresses(t, w.callCNI(0, w.prepareAdd(w.podSelecting("leased", `"ips":["10.1.192.120/24"]`), w.lan)))
	host.waitForHolder(mac, "10.1.192.120", "2001:db8:1::100")

	mac, _ = resultAddresses(t, w.callCNI(0, w.prepareAdd(w.podWithStaticAddresses("default", "renumbered", 0, "", ""), w.lan)))
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, []byte(mac.String()+",10.1.192.77\n"), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	host.waitForHolder(mac, "10.1.192.77")

	for i, static := range []string{"10.1.192.20 2001:db8:1::20", "10.1.192.60"} {
		host.rememberEarlierHolder(strings.Fields(static)...)
		for node := range 2 { // a pod on the other node replaces the first
			call := w.prepareAdd(w.podWithStaticAddresses("default", fmt.Sprintf("static%d-%d", i, node), node, static, ""), w.lan)
			mac, err := net.ParseMAC(w.callCNI(node, call).Interfaces[1].Mac)
			w.must(err)
			host.waitForHolder(mac, strings.Fields(static)...)
			call.Command = "DEL"
			w.callCNI(node, call)
		}
	}
}

// TestNeighborMissesAnnouncement has a neighbor lose the first announcement of a quiet pod.
func TestNeighborMissesAnnouncement(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	host := w.startCachingHost()
	host.rememberEarlierHolder("10.1.192.120")
	w.runIn(host.netns, "nft", `table arp lossy { chain input {
		type filter hook input priority 0
		arp daddr ip 10.1.192.1 drop
		arp saddr ip 10.1.192.120 arp daddr ip 10.1.192.120 limit rate 1/day burst 1 packets drop
	}; }`)
	mac, _ := resultAddresses(t, w.callCNI(0, w.prepareAdd(w.podSelecting("leased", `"ips":["10.1.192.120/24"]`), w.lan)))
	host.waitForHolder(mac, "10.1.192.120")
}

// TestAnnouncementsSurviveRestart renumbers 40 quiet pods while the controller is down, so that port security drops their
// announcements. The node daemon restarts before the controller returns.
func TestAnnouncementsSurviveRestart(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	server := []string{"--dhcp-hostsfile=" + hosts, "--dhcp-option=option:T1,20", "--dhcp-option=option:T2,30"}
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: server}})
	host := w.startCachingHost()
	host.ignoreOrdinaryARP()
	nextAddr := func(pod int) string { return w.hostPrefix(byte(20 + pod)).Addr().String() }
	var macs []net.HardwareAddr
	var reservations []byte
	for i, call := range w.preparePods(40) {
		mac, _ := resultAddresses(t, w.callCNI(0, call))
		macs = append(macs, mac)
		reservations = fmt.Appendf(reservations, "%s,%s\n", mac, nextAddr(i))
	}

	w.must(w.StopController(0, syscall.SIGTERM))
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, reservations, 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	for i := range macs {
		w.eventually(func() string {
			if addrs := w.runIn(fmt.Sprint("sandbox-web", i), "ip", "-4", "address"); !strings.Contains(addrs, nextAddr(i)+"/") {
				return fmt.Sprintf("pod %d lacks %s: %s", i, nextAddr(i), addrs)
			}
			return ""
		})
	}
	for i := range macs {
		host.rememberEarlierHolder(nextAddr(i))
	}

	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	w.must(w.StartController())
	for i, mac := range macs {
		host.waitForHolder(mac, nextAddr(i))
	}
}

// TestGuestsAnnounceAddresses gives guests addresses of each source, which a neighbor knows under another MAC address, and then
// migrates them. No guest announces anything itself.
func TestGuestsAnnounceAddresses(t *testing.T) {
	t.Parallel()
	w := newLifecycleSite(t)
	host := w.startCachingHost()
	host.ignoreOrdinaryARP()
	addrs := []string{"2001:db8:1::10", "2001:db8:1::50"}
	for i := byte(10); i < 255; i++ {
		addrs = append(addrs, w.hostPrefix(i).Addr().String())
	}
	host.rememberEarlierHolder(addrs...)
	w.startGuests()
	host.waitForGuests(w.guests)
	w.migrateGuests(func() { host.rememberEarlierHolder(addrs...) })
	host.waitForGuests(w.guests)
}

// TestCNIDHCPAnnouncesAddresses checks that the daemon for the CNI dhcp plugin announces a pod's first and next address.
func TestCNIDHCPAnnouncesAddresses(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	h.start()
	host := h.startCachingHost()
	host.ignoreOrdinaryARP()
	host.rememberEarlierHolder("10.1.192.50", "10.1.192.51")
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	reserve := func(addr string) {
		h.must(h.Lab.DHCP.Stop())
		h.must(os.WriteFile(h.reserved, []byte(mac.String()+","+addr+"\n"), 0o644))
		h.must(h.Lab.DHCP.Start(t.Context()))
	}
	reserve("10.1.192.50")
	conf := h.conf("macvlan", "eth0", nil)
	conf["mac"] = mac.String()
	h.attach(conf, "web")
	host.waitForHolder(mac, "10.1.192.50")
	reserve("10.1.192.51")
	host.waitForHolder(mac, "10.1.192.51")
}

// TestJobsReuseSmallPool has 48 short-lived pods share four addresses. A neighbor's first ping after each ADD must be
// answered.
func TestJobsReuseSmallPool(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	host := w.startCachingHost()
	for job := range 48 {
		addr := w.hostPrefix(120 + byte(job%4))
		pod := w.podSelecting(fmt.Sprint("job", job), fmt.Sprintf(`"ips":[%q]`, addr))
		call := w.prepareAdd(pod, w.lan)
		w.assertAddGives(0, call, addr)
		w.assertPing(host.netns, addr.Addr().String())
		call.Command = "DEL"
		w.callCNI(0, call)
		w.waitForNoLease(pod)
	}
}
