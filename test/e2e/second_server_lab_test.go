//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestSecondDHCPServer plugs home routers with dnsmasq into a VLAN whose ISC dhcpd pings an address before it offers it.
func TestSecondDHCPServer(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{NodeArgs: metricsArgs})
	w.serveExec(0)
	w.createDaemonPod("ovn-dhcp-ipam", "node", true, true)
	w.createDaemonPod("ovn-dhcp-ipam", "controller", true, true)
	_, err := w.Lab.StartSiteServer(t.Context(), lab.SiteConfig{Kind: lab.ServerDhcpd})
	w.must(err)
	calls := w.preparePods(2)
	w.callCNI(0, calls[0])
	w.waitForHealthy()

	foreign, named := w.plugInHomeRouter("foreign", netip.MustParsePrefix("192.168.1.1/24"), "02:00:5e:10:00:01")
	w.waitForReport(0, w.traceLANArgs(), "DHCPServersDiffer", named)
	w.waitForHealthy()
	_, addr := resultAddresses(t, w.callCNI(0, calls[1]))
	if w.Lab.Phys.Subnet.Contains(addr.Addr()) {
		t.Fatalf("the pod has got %s from the site's server", addr)
	}
	w.waitForWrongLease(addr.Addr(), named, 1)
	w.must(foreign.Stop())

	// The lab's server is its gateway too, so a router in the same subnet is wrong only if it is new. The node must have heard
	// three searches without it, of which the first pod's was one.
	w.searchForServers()
	w.searchForServers()
	_, named = w.plugInHomeRouter("inside", w.hostPrefix(9), "02:00:5e:10:00:02")
	db := w.newVM("db", 0)
	w.bootGuestOnline(db)
	w.waitForWrongLease(db.addr.Addr(), named, 2)
}

// searchForServers repeats a trace until the node counts another search, which it does at most once in five seconds.
func (w kubeWorld) searchForServers() {
	w.t.Helper()
	due := time.Now().Add(5 * time.Second)
	for isLast := false; !isLast; {
		isLast = time.Now().After(due)
		w.waitForReport(0, w.traceLANArgs(), "DHCPServersDiffer")
	}
}

// plugInHomeRouter starts a dnsmasq that names itself as the gateway. It returns the words with which findings name it.
func (w *world) plugInHomeRouter(netns string, own netip.Prefix, mac string) (server *lab.DHCPServer, named string) {
	w.t.Helper()
	w.must(w.Lab.JoinPhys(w.t.Context(), w.addNetns(netns), "eth0"))
	w.runIn(netns, "ip", "link", "set", "eth0", "address", mac, "up")
	w.runIn(netns, "ethtool", "-K", "eth0", "tx", w.Lab.TxOffload())
	w.runIn(netns, "ip", "address", "add", own.String(), "dev", "eth0")
	b := own.Addr().As4()
	pool := fmt.Sprintf("--dhcp-range=%d.%d.%d.210,%[1]d.%[2]d.%[3]d.220,1h", b[0], b[1], b[2])
	server, err := w.Lab.StartDnsmasqIn(w.t.Context(), netns, "eth0", pool)
	w.must(err)
	return server, fmt.Sprintf("%s (MAC address %s", own.Addr(), mac)
}

// waitForWrongLease waits until all outputs blame a server for the lease of an address, and count some risks in all.
func (w kubeWorld) waitForWrongLease(addr netip.Addr, server string, risks int) {
	w.t.Helper()
	const reason = "DHCPServersDiffer"
	seen := "the lease is from DHCP server " + server
	w.waitForFailure("health --full", "AT RISK: "+reason, seen, finding.SecondServer.Text, fmt.Sprintf("(%d at risk)", risks))
	w.waitForAdminReport([]string{"status", addr.String(), "-o", "json"}, reason, seen, finding.SecondServer.Name)
	w.waitForAdminReport(append([]string{"trace", addr.String()}, w.socketArgs(0)...), "AT RISK: "+reason, seen)
	w.waitForReport(0, w.traceLANArgs(), "AT RISK: "+reason, "the lease is from DHCP server")
	series := regexp.MustCompile(fmt.Sprintf(`(?m)^ovn_dhcp_ipam_findings\{.*impact="at-risk".*reason="%s".*\} %d$`, reason, risks))
	if metrics := w.getFromNodeDaemon("/metrics"); !series.MatchString(metrics) {
		w.t.Errorf("no metric matches %s:\n%s", series, metrics)
	}
}
